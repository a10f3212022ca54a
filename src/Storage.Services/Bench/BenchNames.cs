using System.Text.RegularExpressions;
using Storage.Block;

namespace Storage.Services;

/// <summary>The names of a benchmark's scratch data. A run is named after its client, whose id is random. Its S3 user
/// and its bucket have the run's name, and its volumes have a number behind that.</summary>
internal static partial class BenchNames
{
    private const string Prefix = "storage-bench-";

    public static string RunOf(ulong client) => $"{Prefix}{client:x16}";

    public static bool IsRun(string text) => Run().IsMatch(text);

    /// <summary>What the monitors call the client of a run.</summary>
    public static string SessionOf(string run) => "client." + run[Prefix.Length..].TrimStart('0');

    public static VolumeName VolumeOf(string pool, string run, int number) => new(pool, $"{run}-{number}");

    /// <summary>Whether a name is that of a scratch volume. No name in a namespace is, so a tenant cannot use it to
    /// leave its operator's schedules.</summary>
    public static bool IsVolume(VolumeName name) => Volume().IsMatch(name.Name);

    [GeneratedRegex(@"\A" + Prefix + @"[0-9a-f]{16}\z")]
    private static partial Regex Run();

    [GeneratedRegex(@"\A" + Prefix + @"[0-9a-f]{16}-[0-9]{1,2}\z")]
    private static partial Regex Volume();
}
