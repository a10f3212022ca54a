using System.Globalization;
using Storage.Coding;
using Storage.Messaging.Links;

namespace Storage.Faults;

/// <summary>What can be done to a local cluster's daemons.</summary>
public enum FaultKind
{
    /// <summary>SIGKILL; healed by starting the daemon again.</summary>
    Kill,

    /// <summary>SIGSTOP; healed by SIGCONT.</summary>
    Pause,

    /// <summary>Stopped in order and started again, at once.</summary>
    Restart,

    /// <summary>An OSD's store takes no more data.</summary>
    DiskFull,

    /// <summary>Single bits of blocks in use change in an OSD's block file; healed by the cluster.</summary>
    BitFlip,

    /// <summary>Every operation of an OSD's disk waits.</summary>
    SlowDisk,

    /// <summary>Reads, writes or syncs of an OSD's disk fail. A failed write or sync ends the daemon; healed by
    /// starting it again.</summary>
    DiskError,

    /// <summary>Daemons do not hear each other.</summary>
    Cut,

    /// <summary>An OSD's disk answers no operations, or none of one kind, and reports no error.</summary>
    HungDisk,

    /// <summary>An OSD's disk confirms writes and drops them. In the end the OSD is killed and started again.</summary>
    LostWrites,

    /// <summary>An OSD's disk puts some writes in the wrong place. It ends as <see cref="LostWrites"/> does.</summary>
    MisdirectedWrites,

    /// <summary>An OSD's store is copied. In the end the OSD is killed, and started from that copy.</summary>
    OldState,
}

/// <summary>A fault to inject, its daemons named.</summary>
public sealed record FaultRequest
{
    /// <summary>The most that <see cref="Duration"/> may be.</summary>
    public static readonly TimeSpan LongestDuration = TimeSpan.FromHours(1);

    /// <summary>What is done to the targets; it decides which other fields count.</summary>
    public required FaultKind Kind { get; init; }

    /// <summary>Names of daemons.</summary>
    public required IReadOnlyList<string> Targets { get; init; }

    /// <summary>Cut: names of the other side; empty for everyone.</summary>
    public IReadOnlyList<string> Peers { get; init; } = [];

    /// <summary>Cut: only what the targets send is lost.</summary>
    public bool OneWay { get; init; }

    /// <summary>Cut: what the link suffers instead of carrying nothing; null for a full cut.</summary>
    public LinkDefect? Defect { get; init; }

    /// <summary>When it is healed by itself; zero for what is done in a moment.</summary>
    public TimeSpan Duration { get; init; }

    /// <summary>Slow disk: how long each operation waits.</summary>
    public TimeSpan Delay { get; init; } = TimeSpan.FromMilliseconds(50);

    /// <summary>Disk error: <c>read</c>, <c>write</c> or <c>sync</c>. Hung disk: also <c>all</c>.</summary>
    public string Operation { get; init; } = "write";

    /// <summary>Bit flip: how many.</summary>
    public int Count { get; init; } = 16;

    /// <summary>Bit flip: chooses the places, so that a run can be repeated.</summary>
    public int Seed { get; init; }

    /// <summary>How long a fault lasts where nothing else is said.</summary>
    public static TimeSpan DefaultDuration(FaultKind kind) =>
        kind switch
        {
            FaultKind.Kill or FaultKind.DiskError => TimeSpan.FromSeconds(20),
            FaultKind.LostWrites or FaultKind.MisdirectedWrites => TimeSpan.FromSeconds(5),
            FaultKind.OldState => TimeSpan.FromSeconds(15),
            FaultKind.Pause => TimeSpan.FromSeconds(10),
            FaultKind.Cut => TimeSpan.FromSeconds(15),
            FaultKind.DiskFull or FaultKind.SlowDisk => TimeSpan.FromSeconds(30),
            FaultKind.HungDisk => TimeSpan.FromSeconds(60),
            _ => TimeSpan.Zero,
        };

    /// <summary>Whether a fault takes confirmed writes from an OSD, which finds that out at its next start.</summary>
    internal static bool LosesWrites(FaultKind kind) =>
        kind is FaultKind.LostWrites or FaultKind.MisdirectedWrites or FaultKind.OldState;

    /// <summary>The <see cref="Defect"/> that a command or a scenario asks for.</summary>
    /// <exception cref="OperatorException">It asks for both kinds, or the loss is out of range.</exception>
    public static LinkDefect? DefectOf(int? lossPercent, bool largeFrames) =>
        (lossPercent, largeFrames) switch
        {
            (null, false) => null,
            (null, true) or (>= 1 and <= 90, false) => new LinkDefect(lossPercent ?? 0, largeFrames),
            _ => throw new OperatorException("a link loses either 1 to 90 percent of its packets, or large frames."),
        };

    /// <summary>Refuses numbers that are out of range.</summary>
    /// <exception cref="OperatorException">The duration or the count is.</exception>
    internal void Validate()
    {
        if (Duration <= TimeSpan.Zero && DefaultDuration(Kind) > TimeSpan.Zero)
        {
            throw new OperatorException("--for 0: a fault lasts some time; write for example --for 5s.");
        }

        if (Duration > LongestDuration)
        {
            throw new OperatorException($"a fault lasts at most {Durations.Exact(LongestDuration)}.");
        }

        if (Count is < 1 or > 100_000)
        {
            throw new OperatorException($"--count {Count}: 1 to 100000 are possible.");
        }
    }

    /// <summary>For people.</summary>
    internal string Describe()
    {
        string targets = string.Join(", ", Targets);
        return Kind switch
        {
            FaultKind.Kill => $"kill {targets}",
            FaultKind.Pause => $"pause {targets}",
            FaultKind.Restart => $"restart {targets}",
            FaultKind.LostWrites => $"lost writes on {targets}",
            FaultKind.MisdirectedWrites => $"misdirected writes on {targets}",
            FaultKind.OldState => $"return of {targets} to an older state",
            FaultKind.DiskFull => $"disk full on {targets}",
            FaultKind.BitFlip => string.Create(CultureInfo.InvariantCulture, $"flip {Count} bits on {targets}"),
            FaultKind.SlowDisk => string.Create(
                CultureInfo.InvariantCulture,
                $"slow disk on {targets}, {Delay.TotalMilliseconds:0} ms"
            ),
            FaultKind.HungDisk => $"hung disk on {targets}, {Operation} operations",
            FaultKind.DiskError => $"disk error on every {Operation} of {targets}",
            FaultKind.Cut when Defect is not null =>
                $"the link from {targets} to {string.Join(", ", Peers.DefaultIfEmpty("everyone"))} {Defect}",
            _ => $"cut {targets} {(OneWay ? "to" : "from")} "
                + $"{(Peers.Count == 0 ? "everyone" : string.Join(", ", Peers))}{(OneWay ? ", one way" : "")}",
        };
    }

    /// <summary>Names as people write them: <c>disk-full</c>.</summary>
    public static string NameOf(FaultKind kind) =>
        kind switch
        {
            FaultKind.DiskFull => "disk-full",
            FaultKind.BitFlip => "bit-flip",
            FaultKind.SlowDisk => "slow-disk",
            FaultKind.HungDisk => "hung-disk",
            FaultKind.DiskError => "disk-error",
            FaultKind.LostWrites => "lost-writes",
            FaultKind.MisdirectedWrites => "misdirected-writes",
            FaultKind.OldState => "old-state",
            _ => kind.ToString().ToLowerInvariant(),
        };

    internal static FaultKind ParseKind(string name) =>
        Enum.GetValues<FaultKind>().Cast<FaultKind?>().FirstOrDefault(kind => NameOf(kind!.Value) == name)
        ?? throw new OperatorException(
            $"no fault '{name}'; there are {string.Join(", ", Enum.GetValues<FaultKind>().Select(NameOf))}."
        );
}
