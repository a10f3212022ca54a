using Storage.Cluster;
using Storage.Invariants;
using Storage.ObjectStore;
using Storage.Reactor.Metrics;

namespace Storage.Osd;

// What operators, tests and the simulator see of it, and order.
public sealed partial class OsdDaemon
{
    /// <summary>The PGs that it holds, in order.</summary>
    public IReadOnlyList<PgId> Groups => [.. _groups.All.Select(group => group.Id).Order()];

    /// <summary>How often each <see cref="RarePath"/> was taken since the start, by the path's number.</summary>
    public IReadOnlyList<long> RarePaths => _state.RarePaths.Counts;

    /// <summary>Its load since the start.</summary>
    public OsdTotals Totals =>
        new(
            _state.Counters.Reads,
            _state.Counters.Writes,
            _state.Counters.CommitLatency.Count,
            _state.Counters.CommitLatency.Sum,
            _state.Counters.ReadErrors,
            _operations.Count
        );

    /// <summary>Whether it has a connection to a monitor.</summary>
    public bool HasMonitor => _monitor.IsOpen;

    /// <summary>Copies of PGs that are being removed.</summary>
    public int RemovalsUnderWay => _removals.Count;

    /// <summary>PGs whose split has left work for the background.</summary>
    public int SplitsUnderWay => _splits.Count;

    /// <summary>Objects that it has begun to move between tiers, or to settle.</summary>
    public int MovesUnderWay => _tiers.BusyCount;

    /// <summary>Background work that had not ended after seconds; counted since the start.</summary>
    public long OverdueWork => _work.Overdue;

    /// <summary>Clients' operations that have arrived and not ended.</summary>
    internal int OperationCount => _operations.Count;

    /// <summary>The oldest map on its disk.</summary>
    public Epoch OldestMap => _maps.OldestStored;

    /// <summary>Since when this OSD has been up with the disk that it has.</summary>
    public Epoch DiskSince => _maps.DiskSince;

    /// <summary>Its disk has certainly lost writes, which may be of any interval before this epoch.</summary>
    public Epoch LostBefore => _maps.Losses.Trust.LostBefore;

    /// <summary>Lives of other OSDs that are proven to be over, by the epoch in which they began.</summary>
    public IReadOnlyDictionary<OsdId, Epoch> KnownDead => _deaths.Latest;

    /// <summary>What its PGs see of it.</summary>
    internal IPlacementGroupHost Host => _host;

    /// <summary>Explains one PG to an operator.</summary>
    /// <param name="group">The PG.</param>
    /// <returns>JSON, or null if this OSD does not hold the PG.</returns>
    public string? QueryJson(PgId group) => FindGroup(group)?.Report.ToJson();

    /// <summary>Lists the objects of a PG that scrub found wrong.</summary>
    /// <param name="group">The PG.</param>
    /// <returns>JSON, or null if this OSD does not hold the PG.</returns>
    public string? ListInconsistentJson(PgId group) => FindGroup(group)?.Report.ListInconsistent();

    /// <summary>State of a PG as this OSD sees it.</summary>
    /// <param name="group">The PG.</param>
    /// <returns>State words, or null if this OSD does not hold the PG.</returns>
    public string? StateOf(PgId group) => FindGroup(group)?.Report.StateWords;

    /// <summary>Asks for a scrub of a PG that this OSD is primary of; it begins once the PG is clean and its members
    /// have a place for it.</summary>
    /// <param name="group">The PG.</param>
    /// <param name="deep">Read all data as well.</param>
    /// <param name="repair">Repair whatever is certain, removals included; implies deep.</param>
    /// <param name="trusted">With repair: an OSD whose copies are right where nothing else tells.</param>
    /// <returns>False if this OSD is not the PG's primary.</returns>
    public bool RequestScrub(PgId group, bool deep, bool repair = false, OsdId? trusted = null) =>
        _scrubs.Request(group, deep, repair, trusted ?? OsdId.None);

    /// <summary>What scrub knows of a PG that this OSD holds.</summary>
    /// <param name="group">The PG.</param>
    /// <returns>Ends of the last scrub and deep scrub in milliseconds since the Unix epoch, objects that are not right,
    /// whether a scrub is under way or asked for; null if this OSD does not hold it.</returns>
    public ScrubStatus? ScrubStatusOf(PgId group) =>
        FindGroup(group) is { } found
            ? new ScrubStatus(
                found.Info.LastScrub,
                found.Info.LastDeepScrub,
                found.Info.ScrubErrors,
                found.Scrubber.Current is not null || found.Scrubber.IsWanted
            )
            : null;

    /// <summary>Gives the objects of a PG up that no copy at hand has.</summary>
    /// <param name="group">The PG; this OSD is its primary.</param>
    /// <param name="revert">Go back to an older version where there is one; else they are gone.</param>
    /// <param name="text">What was done, or why nothing was.</param>
    /// <returns>Whether it was done.</returns>
    public bool TryGiveUpUnfound(PgId group, bool revert, out string text) =>
        _orders.TryCarryOut(
            group,
            revert ? Messaging.PgCommand.RevertUnfound : Messaging.PgCommand.DeleteUnfound,
            0,
            out text
        );

    /// <summary>Ends the inventory that a PG which this OSD leads waits for; false if it waits for none.</summary>
    public bool TryEndInventory(PgId group) =>
        FindGroup(group)?.State.History.LostLog is { AwaitsInventory: true } loss
        && _orders.TryCarryOut(group, Messaging.PgCommand.EndInventory, (int)loss.Before.Value, out _);

    /// <summary>Compares what this OSD keeps of a PG for snapshots with itself: each clone belongs to an object that
    /// knows it, the index says what the objects say, and nothing but the given snapshots is kept. For a PG that is
    /// clean and idle.</summary>
    /// <param name="group">The PG.</param>
    /// <param name="live">The snapshots that are not removed.</param>
    /// <returns>The first thing found wrong, or null.</returns>
    public string? FindSnapshotFault(PgId group, SnapshotIntervals live) =>
        FindGroup(group) is { } found ? found.FindSnapshotFault(live) : $"no copy of pg {group}";

    /// <summary>Asserts the invariants of every PG. May be called between any two events.</summary>
    /// <exception cref="InvariantException">One does not hold.</exception>
    public void CheckInvariants()
    {
        foreach (PlacementGroup group in _groups.All)
        {
            group.CheckInvariants();
        }
    }

    /// <summary>The map of an epoch, or null where it is not kept.</summary>
    public ClusterMap? MapAt(Epoch epoch) => _maps.MapAt(epoch);

    /// <summary>The collection that an object of a PG lies in: after a split, that may be another PG's.</summary>
    public CollectionId Locate(CollectionId group, ObjectId id) => _splits.Locate(group, id);

    /// <summary>A view of this OSD's copy of a PG, or null if it holds none; on its loop.</summary>
    public GroupView? ViewOf(PgId group) => FindGroup(group)?.View;

    /// <summary>A PG that this OSD holds, or null.</summary>
    internal PlacementGroup? FindGroup(PgId group) => _groups.Find(group);

    /// <summary>Lists what has not ended; called when all PGs are clean and no client waits.</summary>
    /// <param name="left">Gets what it is.</param>
    public void ListLeftovers(List<string> left)
    {
        foreach (PlacementGroup group in _groups.All)
        {
            group.ListLeftovers(left);
            if (group.FindWrongCount() is { } wrong)
            {
                left.Add(wrong);
            }

            if (!group.Up.Contains(Id) && !group.Acting.Contains(Id))
            {
                left.Add($"a copy of pg {group.Id} that nobody needs");
            }
        }

        _slots.ListLeftovers(left);
        Add(_state.Counters.StatisticsErrors, "counts of objects and bytes that scrub found wrong");
        Add(_removals.Count, "copies being removed");
        Add(_splits.Count, "PGs whose split is not finished");
        Add(_clients.Held, "operations that wait for a map");
        Add(_inbox.Fetching.Count, "PGs with messages that wait for metadata");
        Add(_inbox.Held, "messages that wait for a map");
        Add(_operations.Count, "operations under way");
        Add(_work.RunningCost, "background work under way");

        void Add(long count, string what)
        {
            if (count > 0)
            {
                left.Add(what);
            }
        }
    }

    /// <summary>Adds what it has counted; on its loop.</summary>
    public void WriteMetrics(MetricPage page) => OsdMetricList.Write(page, _state, _groups, _splits.Count, _operations);
}
