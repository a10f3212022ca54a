using System.Diagnostics;
using System.Globalization;

namespace Storage.Backup;

/// <summary>How a session shows that it is alive.</summary>
/// <param name="Renewal">Between two signs of life.</param>
/// <param name="Patience">Who shows none for so long is taken for dead. Each observer measures it with his own
/// clock.</param>
/// <param name="Machine">Whoever has the same one can see whether a session's process still runs.</param>
public sealed record SessionOptions(TimeSpan Renewal, TimeSpan Patience, string Machine)
{
    /// <summary>The usual times, for this machine.</summary>
    public SessionOptions()
        : this(TimeSpan.FromSeconds(20), TimeSpan.FromSeconds(90), FindMachine()) { }

    /// <summary>The process may run long after its sessions have ended.</summary>
    public bool IsDaemon { get; init; }

    /// <summary>Whether a process of this machine runs. One that was killed keeps its number until its parent has
    /// asked for its exit code, which may take long.</summary>
    internal static bool IsRunning(int process)
    {
        try
        {
            string status = File.ReadAllText(string.Create(CultureInfo.InvariantCulture, $"/proc/{process}/stat"));
            return status[status.LastIndexOf(')') + 2] is not ('Z' or 'X');
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // It has gone, or /proc hides the processes of other users.
            try
            {
                using var found = Process.GetProcessById(process);
                return true;
            }
            catch (ArgumentException)
            {
                return false;
            }
        }
    }

    // This boot of the kernel, and the processes that are seen there: containers see their own.
    private static string FindMachine() =>
        File.ReadAllText("/proc/sys/kernel/random/boot_id").Trim() + " " + new FileInfo("/proc/self/ns/pid").LinkTarget;
}

/// <summary>Who writes backups: the object <c>sessions/SESSION</c>, in JSON, written again as a sign of life.</summary>
internal sealed record SessionMark
{
    public required string VolumeId { get; init; }

    public required string Volume { get; init; }

    /// <summary>The machine's name.</summary>
    public required string Host { get; init; }

    /// <summary>As in <see cref="SessionOptions"/>.</summary>
    public required string Machine { get; init; }

    public required int Process { get; init; }

    /// <summary>True if a running <see cref="Process"/> does not prove that the session lives; else absent.</summary>
    public bool? OutlivesSession { get; init; }

    public required DateTimeOffset Began { get; init; }
}

/// <summary>The sessions that a bucket knows.</summary>
/// <param name="Open">Those that began and have not said that they are done: <c>sessions/SESSION</c>.</param>
/// <param name="Ended">Those that failed, or were taken for dead: <c>sessions/SESSION.ended</c>. What they write from
/// then on does not count.</param>
/// <param name="Finishing">Those that may have written their backup, and have not confirmed that they were not taken
/// for dead before: <c>sessions/SESSION.finishing</c>.</param>
internal sealed record SessionList(IReadOnlySet<uint> Open, IReadOnlySet<uint> Ended, IReadOnlySet<uint> Finishing)
{
    private const string Folder = "sessions/";
    private const string EndedSuffix = ".ended";
    private const string FinishingSuffix = ".finishing";

    /// <summary>Whether a session's backup does not count, at least for now. Its chunks may be missing.</summary>
    public bool IsInDoubt(uint session) => Ended.Contains(session) || Finishing.Contains(session);

    public static string Key(uint session) => string.Create(CultureInfo.InvariantCulture, $"{Folder}{session:x8}");

    public static string EndedKey(uint session) => Key(session) + EndedSuffix;

    public static string FinishingKey(uint session) => Key(session) + FinishingSuffix;

    public static async Task<SessionList> ReadAsync(IBucket bucket, CancellationToken cancellation)
    {
        var open = new HashSet<uint>();
        var ended = new HashSet<uint>();
        var finishing = new HashSet<uint>();
        await foreach (string key in bucket.ListAsync(Folder, cancellation))
        {
            (HashSet<uint> kind, string suffix) =
                key.EndsWith(EndedSuffix, StringComparison.Ordinal) ? (ended, EndedSuffix)
                : key.EndsWith(FinishingSuffix, StringComparison.Ordinal) ? (finishing, FinishingSuffix)
                : (open, "");
            if (
                uint.TryParse(
                    key.AsSpan(Folder.Length, key.Length - Folder.Length - suffix.Length),
                    NumberStyles.AllowHexSpecifier,
                    CultureInfo.InvariantCulture,
                    out uint session
                )
            )
            {
                kind.Add(session);
            }
        }

        open.ExceptWith(ended);
        return new SessionList(open, ended, finishing);
    }
}
