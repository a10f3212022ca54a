using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>The OSD as its placement groups see it: every request of theirs goes to whose duty it is.</summary>
internal sealed class GroupHost(
    OsdState state,
    MapStore maps,
    HostedGroups groups,
    PendingSplits splits,
    LogLengths logs,
    PeerTable peers,
    InboundPeers inbound,
    ClientGate clients,
    BackgroundWork work,
    RecoverySlots slots,
    ScrubTurns scrubs,
    DiskSpace space,
    MonitorRequests monitors,
    StatisticsReports reports,
    ITierServices tiers
) : IPlacementGroupHost
{
    private readonly WireWriter _scratch = new(1024);

    public OsdId Self => state.Id;

    public OsdOptions Options => state.Options;

    public bool IsScrubTime =>
        Options.ScrubWindow == default
        || Options.ScrubWindow.Contains(
            TimeZoneInfo.ConvertTime(state.Loop.TimeProvider.GetUtcNow(), Options.TimeZone)
        );

    public int LogEntries => logs.Entries;

    public TimeSpan Now => state.Now;

    public TimeSpan StartedAt => state.StartedAt;

    public long UnixMilliseconds => scrubs.UnixMilliseconds;

    public Epoch DiskSince => maps.DiskSince;

    public DiskTrust DiskTrust => maps.Losses.Trust;

    public IObjectStore Store => splits.Store;

    public PendingSplits Splits => splits;

    public ITierServices Tiers => tiers;

    // By the newest map: an OSD that was away splits its copies by maps of an older level.
    public bool SplitsInBackground => state.Map!.Level >= FormatLevel.BackgroundSplits;

    public OsdCounters Counters => state.Counters;

    public GroupPools Pools { get; } = new();

    public bool ClientsActive => work.ClientsActive;

    public BacklogPace Backlogs => state.Backlogs;

    public long BackgroundRoomOf(OsdId osd) => space.BackgroundRoomOf(osd);

    public void Reached(RarePath path) => state.RarePaths.Reached(path);

    public WireWriter Scratch()
    {
        _scratch.Clear();
        return _scratch;
    }

    public void StateChanged() => reports.OnChange();

    // ---- The disk and the groups on it.

    public bool Submit(IStoreCompletion? completion, Transaction transaction, ulong token)
    {
        if (!state.IsRunning)
        {
            return true; // the process is as good as dead: nothing it does counts, and nobody is told
        }

        try
        {
            Store.Submit(transaction, completion, token);
            return true;
        }
        catch (StoreFullException)
        {
            return false;
        }
    }

    public void Wake(PlacementGroup group, TimeSpan delay) =>
        state.Loop.Schedule(
            delay,
            group =>
            {
                if (state.IsUp)
                {
                    ((PlacementGroup)group!).Tick();
                }
            },
            group
        );

    public bool Hosts(PgId id) => groups.Find(id) is not null;

    public void Added(PlacementGroup group) => groups.Add(group);

    public void Removed(PlacementGroup group) => groups.Remove(group);

    // ---- Other OSDs, monitors and clients.

    public void Send(OsdId target, MessageType type, WireWriter body, ReadOnlySpan<BufferSegment> data)
    {
        if (state.IsUp)
        {
            peers.Send(target, type, body.WrittenSpan, data);
        }
    }

    public void Answer(OsdId target, MessageType type, WireWriter body, ReadOnlySpan<BufferSegment> data)
    {
        if (state.IsUp)
        {
            inbound.Answer(target, type, body.WrittenSpan, data);
        }
    }

    public void RequestUpThru(Epoch want) => monitors.RequestUpThru(want);

    public void RequestPgTemp(PgId group, OsdId[] acting) => monitors.RequestPgTemp(group, acting);

    public void Warn(string text) => monitors.Warn(text);

    public bool IsKnownDead(OsdId osd, Epoch upFrom) => monitors.IsKnownDead(osd, upFrom);

    public DiskRoom RoomOf(OsdId osd) => space.RoomOf(osd);

    public void Spend(OsdId osd, long bytes) => space.Spend(osd, bytes);

    public void Complete(
        ClientOperation operation,
        ResultCode result,
        PgVersion version,
        int stepCount,
        ReadOnlySpan<byte> steps,
        ReadOnlySpan<BufferSegment> data
    ) => clients.Complete(operation, result, version, stepCount, steps, data);

    public void Drop(ClientOperation operation) => clients.Drop(operation);

    public void Reroute(ClientOperation operation) => clients.Reroute(operation);

    // ---- Turns and places, of which there are few.

    public void AccountClient(int bytes) => work.AccountClient(bytes);

    public void Schedule(WorkOwner group, WorkItem item, WorkClass workClass, int bytes) =>
        work.Schedule(group, item, workClass, bytes);

    public void Finish(WorkItem item) => work.Finish(item);

    public void Cancel(WorkItem item) => work.Cancel(item);

    public void CancelWork(WorkOwner group) => work.CancelWork(group);

    public void RequestSlot(PgId group, SlotKind kind, bool remote, int priority) =>
        slots.Request(group, kind, remote, priority);

    public bool HoldsSlot(PgId group, SlotKind kind, bool remote) => slots.Holds(group, kind, remote);

    public bool IsSlotWantedAbove(SlotKind kind, int priority) => slots.IsWantedAbove(kind, priority);

    public void ReleaseSlot(PgId group, SlotKind kind, bool remote) => slots.Release(group, kind, remote);

    public bool TryReserveScrub(PgId group) => scrubs.TryReserve(group);

    public void ReleaseScrub(PgId group) => scrubs.Release(group);
}
