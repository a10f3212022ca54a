using System.Globalization;
using System.Runtime;
using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace Storage.Cli.Commands;

/// <summary>
/// The list of methods that a command needed when it last ran. Most of a command's time goes into loading types and
/// compiling generic code that cannot be translated ahead; with this list the runtime does that on a second core,
/// before the command gets there. The runtime passes over a list that another build has made.
/// </summary>
internal sealed partial class StartupProfile : IDisposable
{
    private const uint CloseOnExecute = 1; // MFD_CLOEXEC
    private const int LongestWord = 20;

    private readonly ProfileCache _cache;
    private readonly string _name;

    // The runtime reads and overwrites its file without any care for other processes, so it gets a copy in memory.
    private readonly SafeFileHandle _copy;

    private StartupProfile(ProfileCache cache, string name, SafeFileHandle copy) =>
        (_cache, _name, _copy) = (cache, name, copy);

    /// <summary>Plays the profile of a command line, if there is one, and begins to record the next.</summary>
    /// <returns>Null if this command can have no profile.</returns>
    public static StartupProfile? Start(string[] line)
    {
        if (Environment.ProcessorCount < 2 || NameOf(line) is not { } name || ProfileCache.OfUser() is not { } cache)
        {
            return null;
        }

        int descriptor = CreateFile("startup-profile\0"u8, CloseOnExecute);
        if (descriptor < 0)
        {
            return null;
        }

        var copy = new SafeFileHandle(descriptor, ownsHandle: true);
        RandomAccess.Write(copy, cache.Read(name), 0);
        ProfileOptimization.SetProfileRoot("/proc/self/fd");
        ProfileOptimization.StartProfile(descriptor.ToString(CultureInfo.InvariantCulture));
        return new StartupProfile(cache, name, copy);
    }

    /// <summary>Names a profile by the first two words of a command, before the line is parsed.</summary>
    /// <returns>Null for a line without a command, and for the verbs that run daemons.</returns>
    public static string? NameOf(string[] line)
    {
        string? name = null;
        for (int i = 0; i < line.Length; i++)
        {
            if (line[i] is "--data")
            {
                i++;
            }
            else if (IsWord(line[i]))
            {
                if (name is not null)
                {
                    return line[i] is "run" or "serve" ? null : name + "." + line[i];
                }

                name = line[i];
            }
            else if (line[i] is not "--json" && !line[i].StartsWith("--data=", StringComparison.Ordinal))
            {
                break;
            }
        }

        return name;
    }

    /// <summary>Ends the recording and keeps it for the next time. Where the cache takes nothing, the next command is
    /// as slow as a first one, which is not worth a message.</summary>
    public void Keep()
    {
        ProfileOptimization.StartProfile(null);
        byte[] profile = new byte[RandomAccess.GetLength(_copy)];
        _ = _cache.TryWrite(_name, profile.AsSpan(0, RandomAccess.Read(_copy, profile, 0)));
    }

    /// <summary>Ends the recording, so that the runtime does not write to the descriptor's next owner.</summary>
    public void Dispose()
    {
        ProfileOptimization.StartProfile(null);
        _copy.Dispose();
    }

    private static bool IsWord(string text)
    {
        foreach (char letter in text)
        {
            if (!char.IsAsciiLetterLower(letter) && !char.IsAsciiDigit(letter) && letter != '-')
            {
                return false;
            }
        }

        return text is [not '-', ..] and { Length: <= LongestWord };
    }

    [LibraryImport("libc", EntryPoint = "memfd_create")]
    private static partial int CreateFile(ReadOnlySpan<byte> name, uint flags);
}
