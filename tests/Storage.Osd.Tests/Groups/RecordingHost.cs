using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd.Tests.Groups;

/// <summary>Hosts one duty of a PG: it remembers what the duty asks for, and does none of it.</summary>
internal sealed class RecordingHost(OsdId self) : IGroupMessages, IGroupSlots, IMonitorRequests
{
    private readonly WireWriter _scratch = new();

    public List<(OsdId Target, MessageType Type)> Sent { get; } = [];

    /// <summary>Asked for, and not given back.</summary>
    public List<(SlotKind Kind, bool Remote)> Slots { get; } = [];

    public HashSet<OsdId> KnownDead { get; } = [];

    public OsdId Self => self;

    public OsdOptions Options { get; } =
        new()
        {
            Instance = 1,
            ListenAddress = new NodeAddress("host", 0),
            MonitorAddresses = [],
        };

    public int LogEntries => Options.LogEntries;

    public TimeSpan Now { get; set; } = TimeSpan.FromHours(1);

    public TimeSpan StartedAt => TimeSpan.Zero;

    public long UnixMilliseconds => 0;

    public bool IsScrubTime => true;

    public Epoch DiskSince => new(1);

    public DiskTrust DiskTrust => default;

    public IObjectStore Store => throw new NotSupportedException("this duty has nothing to do with the disk");

    public OsdCounters Counters { get; } = new();

    public GroupPools Pools { get; } = new();

    public void Reached(RarePath path) { }

    public void StateChanged() { }

    public WireWriter Scratch()
    {
        _scratch.Clear();
        return _scratch;
    }

    public void Send(OsdId target, MessageType type, WireWriter body, ReadOnlySpan<BufferSegment> data = default) =>
        Sent.Add((target, type));

    public void Answer(OsdId target, MessageType type, WireWriter body, ReadOnlySpan<BufferSegment> data = default) =>
        Sent.Add((target, type));

    public void RequestSlot(PgId group, SlotKind kind, bool remote, int priority) => Slots.Add((kind, remote));

    public bool HoldsSlot(PgId group, SlotKind kind, bool remote) => Slots.Contains((kind, remote));

    public bool IsSlotWantedAbove(SlotKind kind, int priority) => false;

    public void ReleaseSlot(PgId group, SlotKind kind, bool remote) => Slots.Remove((kind, remote));

    public bool TryReserveScrub(PgId group) => true;

    public void ReleaseScrub(PgId group) { }

    public void RequestUpThru(Epoch want) { }

    public void Warn(string text) { }

    public void RequestPgTemp(PgId group, OsdId[] acting) { }

    public bool IsKnownDead(OsdId osd, Epoch upFrom) => KnownDead.Contains(osd);
}
