using System.Reflection;
using System.Text;
using Storage.Reactor.Files;

namespace Storage.Hosting;

/// <summary>Which build a daemon runs. It notes that in its folder, where <c>upgrade next</c> looks.</summary>
public static class ProgramBuild
{
    private const string FileName = "build";

    /// <summary>Version and commit of this program, as in <c>1.2.0+1a2b3c4d</c>.</summary>
    public static string Own { get; } =
        typeof(ProgramBuild)
            .Assembly.GetCustomAttribute<AssemblyInformationalVersionAttribute>()!
            .InformationalVersion.Split('+') switch
        {
            [var version, { Length: > 8 } commit] => $"{version}+{commit[..8]}",
            var parts => parts[0],
        };

    internal static void Note(string folder) =>
        WholeFile.Replace(Path.Combine(folder, FileName), Encoding.UTF8.GetBytes(NoteOf(Environment.ProcessId)));

    /// <summary>Whether a daemon's process runs this very build.</summary>
    public static bool IsRunBy(string folder, int pid) =>
        Path.Combine(folder, FileName) is var path && File.Exists(path) && File.ReadAllText(path) == NoteOf(pid);

    private static string NoteOf(int pid) => $"{pid} {Own}\n";

    /// <summary>Whether the last process of a folder ended without <see cref="Forget"/>. Releases before 1.3 always
    /// did.</summary>
    internal static bool WasLeft(string folder) =>
        Path.Combine(folder, FileName) is var path
        && File.Exists(path)
        && !File.ReadAllText(path).Contains(" 1.2.", StringComparison.Ordinal);

    internal static void Forget(string folder) => File.Delete(Path.Combine(folder, FileName));
}
