using System.Text;
using Microsoft.Win32.SafeHandles;
using Storage.Machine;

namespace Storage.MappedVolumes.Host;

/// <summary>The files of <c>/sys</c> and <c>/proc</c>, which may vanish at any moment, and the kernel's modules.
/// </summary>
internal static class KernelFiles
{
    /// <summary>A file's text without its last line break; null if it cannot be read.</summary>
    public static string? TryRead(string path) => UnlessGone(() => File.ReadAllText(path).TrimEnd('\n'));

    /// <summary>Where a link points; null if it is none.</summary>
    public static string? TryReadLink(string path) => UnlessGone(() => new FileInfo(path).LinkTarget);

    /// <summary>The paths of a folder's entries; none if the folder is gone.</summary>
    public static string[] List(string folder, string pattern = "*") =>
        UnlessGone(() => Directory.GetFileSystemEntries(folder, pattern)) ?? [];

    /// <summary>Writes to a file with one system call.</summary>
    /// <exception cref="IOException">The file is missing, or the kernel refuses the text.</exception>
    public static void Write(string path, string text)
    {
        using SafeFileHandle file = SystemCalls.OpenForWriting(path);
        SystemCalls.WriteOnce(file, Encoding.UTF8.GetBytes(text), $"cannot write to {path}");
    }

    /// <summary>Loads a module unless a file shows that its driver is there.</summary>
    /// <returns>Why the driver is not there; null if it is.</returns>
    public static string? WhyNotLoaded(string module, string sign)
    {
        if (Path.Exists(sign))
        {
            return null;
        }

        try
        {
            SystemTool.Run("modprobe", module);
        }
        catch (OperatorException e)
        {
            string reason = e.InnerException is null ? e.Message.Split(": ")[^1] : "modprobe is not installed";
            return $"the kernel has not loaded the module {module} ({reason})";
        }

        return Path.Exists(sign) ? null : $"{sign} is missing though the module {module} is loaded";
    }

    private static T? UnlessGone<T>(Func<T?> read)
        where T : class
    {
        try
        {
            return read();
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }
}
