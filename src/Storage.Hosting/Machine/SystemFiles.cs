namespace Storage.Machine;

/// <summary>Reads <c>/sys</c> and <c>/proc</c>, whose files may vanish at any moment.</summary>
internal static class SystemFiles
{
    /// <summary>A file's text without the white space around it; null if it cannot be read.</summary>
    public static string? Read(string path) =>
        File.Exists(path) ? UnlessGone(() => File.ReadAllText(path).Trim()) : null;

    /// <summary>The paths of a folder's entries; none if the folder is gone.</summary>
    public static string[] List(string folder, string pattern = "*") =>
        Directory.Exists(folder) ? UnlessGone(() => Directory.GetFileSystemEntries(folder, pattern)) ?? [] : [];

    /// <summary>The folders of all processes that this one can see.</summary>
    internal static IEnumerable<string> Processes() =>
        List("/proc").Where(folder => char.IsAsciiDigit(Path.GetFileName(folder)[0]));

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
