using System.Globalization;
using Storage.Coding;
using Storage.Messaging;
using Storage.Messaging.Tcp;
using Storage.ObjectStore.Device;
using Storage.ObjectStore.Disk;
using Storage.Reactor;

namespace Storage.Hosting.Faults;

/// <summary>
/// Where faults get into a daemon: its messenger, its block device and its store's space. On the daemon's loop. Every
/// fault ends by itself; of those that share a place (a delay, an error) the latest counts.
/// </summary>
public sealed class FaultPoints(IEventLoop loop)
{
    private static readonly TimeSpan s_longest = TimeSpan.FromHours(1);
    private readonly List<Fault> _disk = [];
    private readonly List<FaultPoints> _followers = [];

    internal MessageFilter Filter { get; } = new(loop);

    /// <summary>An OSD's disk; null in other daemons.</summary>
    public FaultyBlockDevice? Device { get; set; }

    /// <summary>The same disk, for the faults that it does not report; null in other daemons.</summary>
    public LyingBlockDevice? LyingDevice { get; set; }

    /// <summary>An OSD's store; null in other daemons.</summary>
    public DiskObjectStore? Store { get; set; }

    /// <summary>Whether the daemon is a monitor, which asks before each write what its disk suffers.</summary>
    public bool IsMonitor { get; init; }

    /// <summary>How long each operation of the disk waits.</summary>
    public TimeSpan DiskDelay => _disk.LastOrDefault(fault => fault.Delay > TimeSpan.Zero)?.Delay ?? TimeSpan.Zero;

    /// <summary>Whether a fault of the disk is in force.</summary>
    public bool Suffers(FaultAction action) => _disk.Exists(fault => fault.Action == action);

    /// <summary>From now on another loop of the daemon is cut off from the same peers as this one.</summary>
    internal void Lead(FaultPoints follower)
    {
        _followers.Add(follower);
        follower.Follow(Filter.Cuts, loop.Now);
    }

    /// <summary>Carries a command out.</summary>
    /// <exception cref="OperatorException">It makes no sense here.</exception>
    internal FaultReply Run(FaultCommand command)
    {
        if (command.Version != FaultCommand.FormatVersion)
        {
            throw new OperatorException(
                $"the command has version {command.Version}; this daemon knows {FaultCommand.FormatVersion}."
            );
        }

        IReadOnlyList<long> blocks = [];
        switch (command.Action)
        {
            case FaultAction.Status:
                break;
            case FaultAction.Heal:
                Heal(command.Name);
                break;
            case FaultAction.Cut:
                Cut(command);
                break;
            case FaultAction.UsedBlocks:
                blocks = NeedStore().PickUsedBlocks(Math.Clamp(command.Count, 0, 100_000), new Random(command.Seed));
                break;
            default:
                Injure(command);
                break;
        }

        if (command.Action is FaultAction.Cut or FaultAction.Heal)
        {
            _followers.ForEach(follower => follower.Follow(Filter.Cuts, loop.Now));
        }

        return new FaultReply { Active = Active(), Blocks = blocks };
    }

    private static string NameOf(FaultCommand command) =>
        command.Name is { Length: > 0 and <= 100 } name ? name : throw new OperatorException("the fault has no name.");

    private static TimeSpan DurationOf(FaultCommand command)
    {
        var duration = TimeSpan.FromMilliseconds(command.DurationMs);
        return duration > TimeSpan.Zero && duration <= s_longest
            ? duration
            : throw new OperatorException($"a fault may last up to {s_longest.TotalHours:0} h, not {duration}.");
    }

    // Called on the leader's loop, by whose clock the cuts end.
    private void Follow(IEnumerable<MessageCut> cuts, TimeSpan now)
    {
        MessageCut[] wanted = [.. cuts.Where(cut => cut.Ends > now)];
        loop.Post(
            _ =>
            {
                Array.ForEach(wanted, cut =>
                    Filter.Cut(cut.Name, cut.Peer, cut.Directions, cut.Ends - now, cut.Defect)
                );
                foreach (
                    string name in Filter.Cuts.Select(cut => cut.Name).Except(wanted.Select(cut => cut.Name)).ToArray()
                )
                {
                    Filter.Heal(name);
                }
            },
            null
        );
    }

    private DiskObjectStore NeedStore() =>
        Store ?? throw new OperatorException("this daemon has no disk; name an OSD.");

    private void Cut(FaultCommand command)
    {
        EntityKind? kind = command.PeerKind switch
        {
            null => null,
            "mon" => EntityKind.Monitor,
            "osd" => EntityKind.Osd,
            "client" => EntityKind.Client,
            _ => throw new OperatorException($"peer kind '{command.PeerKind}' does not exist."),
        };
        CutDirections directions =
            (command.Inbound ? CutDirections.Inbound : 0) | (command.Outbound ? CutDirections.Outbound : 0);
        if (directions == CutDirections.None)
        {
            throw new OperatorException("a cut needs a direction.");
        }

        Filter.Cut(
            NameOf(command),
            new PeerSelector(kind, kind is null ? null : command.PeerId),
            directions,
            DurationOf(command),
            command.Defect
        );
    }

    private void Injure(FaultCommand command)
    {
        if (!IsMonitor || command.Action is not (FaultAction.SlowDisk or FaultAction.HungDisk or FaultAction.DiskFull))
        {
            _ = NeedStore();
        }

        string name = NameOf(command);
        TimeSpan duration = DurationOf(command);
        bool hangs = command.Action == FaultAction.HungDisk;
        BlockOperations operations =
            command.Action != FaultAction.DiskError && !hangs
                ? BlockOperations.None
                : command.Operation switch
                {
                    "read" => BlockOperations.Reads,
                    "write" => BlockOperations.Writes,
                    "sync" => BlockOperations.Syncs,
                    "all" when hangs => BlockOperations.Reads | BlockOperations.Writes | BlockOperations.Syncs,
                    _ => throw new OperatorException(
                        $"'{command.Operation}' is no disk operation; there are read, write and sync."
                    ),
                };
        var delay = TimeSpan.FromMilliseconds(command.DelayMs);
        if (command.Action == FaultAction.SlowDisk && (delay <= TimeSpan.Zero || delay > TimeSpan.FromMinutes(1)))
        {
            throw new OperatorException("a slow disk's delay is 1 ms to 1 min.");
        }

        string what = command.Action switch
        {
            FaultAction.DiskFull => "disk full",
            FaultAction.HungDisk => $"hung disk, {command.Operation} operations",
            FaultAction.LostWrites => "the disk loses writes",
            FaultAction.MisdirectedWrites => "the disk misdirects writes",
            FaultAction.SlowDisk => string.Create(
                CultureInfo.InvariantCulture,
                $"every disk operation waits {command.DelayMs} ms"
            ),
            _ => $"disk error on every {command.Operation}",
        };
        HealDisk(name);
        _disk.Add(
            new Fault(
                name,
                what,
                loop.Now + duration,
                loop.Schedule(duration, _ => Heal(name), null),
                hangs ? BlockOperations.None : operations,
                hangs ? operations : BlockOperations.None,
                command.Action == FaultAction.SlowDisk ? delay : TimeSpan.Zero,
                command.Action
            )
        );
        ApplyDisk();
    }

    private void Heal(string? name)
    {
        // A cut of several peers has a part for each.
        foreach (
            MessageCut cut in Filter
                .Cuts.Where(cut =>
                    name is null || cut.Name == name || cut.Name.StartsWith(name + ".", StringComparison.Ordinal)
                )
                .ToArray()
        )
        {
            Filter.Heal(cut.Name);
        }

        HealDisk(name);
        ApplyDisk();
    }

    private void HealDisk(string? name)
    {
        foreach (Fault fault in _disk.Where(fault => name is null || fault.Name == name).ToArray())
        {
            fault.Timer.Cancel();
            _disk.Remove(fault);
        }
    }

    private void ApplyDisk()
    {
        if (Store is null)
        {
            return;
        }

        Device!.Delay = DiskDelay;
        Device.Failing = _disk.Aggregate(BlockOperations.None, (all, fault) => all | fault.Failing);
        LyingDevice!.LosesWrites = _disk.Any(fault => fault.Action == FaultAction.LostWrites);
        LyingDevice.MisdirectsWrites = _disk.Any(fault => fault.Action == FaultAction.MisdirectedWrites);
        Device.Hanging = _disk.Aggregate(BlockOperations.None, (all, fault) => all | fault.Hanging);
        Store.WithholdSpace(_disk.Any(fault => fault.Action == FaultAction.DiskFull) ? long.MaxValue : 0);
    }

    private List<FaultInForce> Active() =>
        [
            .. Filter.Cuts.Select(cut => new FaultInForce(
                cut.Name,
                cut.Defect is { } defect
                    ? $"the link to {cut.Peer} {defect}"
                    : $"cut from {cut.Peer}, {cut.Directions.ToString().ToLowerInvariant()}",
                (long)(cut.Ends - loop.Now).TotalMilliseconds
            )),
            .. _disk.Select(fault => new FaultInForce(
                fault.Name,
                fault.What,
                (long)(fault.Ends - loop.Now).TotalMilliseconds
            )),
        ];

    private sealed record Fault(
        string Name,
        string What,
        TimeSpan Ends,
        ILoopTimer Timer,
        BlockOperations Failing,
        BlockOperations Hanging,
        TimeSpan Delay,
        FaultAction Action
    );
}
