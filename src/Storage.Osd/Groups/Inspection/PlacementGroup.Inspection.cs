using Storage.Cluster;

namespace Storage.Osd;

// What the simulator compares between events: across the OSDs of a cluster, and this copy with its own disk.
internal sealed partial class PlacementGroup
{
    // Made when the simulator asks: it keeps a second log.
    private DiskComparison? _disk;
    private GroupView? _view;

    /// <summary>What other layers may see of it.</summary>
    public GroupView View => _view ??= new GroupView(this);

    private DiskComparison Disk => _disk ??= new DiskComparison(_host, _state, _store, _faults, _receiver);

    /// <summary>Whom this PG waits for, while it is down.</summary>
    public IReadOnlyList<OsdId> BlockedBy => _survivors.BlockedBy;

    /// <inheritdoc cref="DiskComparison.FindContradiction"/>
    public string? FindContradiction() => Disk.FindContradiction();

    /// <summary>What volumes take in this copy.</summary>
    public UsageCounters Usage => _store.Usage;

    /// <summary>Whether this copy has yet to be searched for blocks that it stores twice.</summary>
    public bool IsResharing => _state.IsMember && _state.Pool.SnapshotSequence > 0 && !_store.Unshared.IsEmpty;

    /// <inheritdoc cref="DiskComparison.FindForgotten"/>
    public string? FindForgotten(Epoch oldestMap) => Disk.FindForgotten(oldestMap, _intervalChanged);

    /// <inheritdoc cref="DiskComparison.ListHeads"/>
    public void ListHeads(List<ObjectId> heads) => Disk.ListHeads(heads);

    /// <summary>Primary, everybody in the acting set has started the interval.</summary>
    public bool IsActive => _state.Phase == GroupPhase.Active;

    /// <summary>Would answer a client now.</summary>
    public bool IsServing => _state.CanServe && _lease.IsHeld;

    /// <summary>Until when the members' consent to serve lasts, by this OSD's clock; meaningful while
    /// <see cref="PlacementGroup.IsActive"/>.</summary>
    public TimeSpan LeaseUntil => _lease.Until;

    /// <summary>Until when this OSD has promised to help no other primary, by its own clock.</summary>
    public TimeSpan LeasePromisedUntil => _lease.PromisedUntil;

    /// <summary>The newest interval that this copy knows to have been clean: what was before it is forgotten.</summary>
    public Epoch LastEpochClean => _state.History.LastEpochClean;

    /// <summary>Writes up to here are durable on all members; meaningful while
    /// <see cref="PlacementGroup.IsActive"/>.</summary>
    public PgVersion CommittedTo => _replication.CommittedTo;

    /// <summary>The version of this copy of an object; Zero if there is none.</summary>
    public PgVersion VersionOf(ObjectId id) => _store.VersionOf(id);

    public PgInfo Info => _state.Info;

    /// <summary>Entries of its log.</summary>
    public int LogLength => _state.Log.Count;

    public PgHistory History => _state.History;

    public PgLog Log => _state.Log;

    public IReadOnlyDictionary<ObjectId, PgVersion> Missing => _state.Missing;

    /// <summary>Objects that the primary lacks and that nobody whom it could ask has.</summary>
    public IReadOnlySet<ObjectId> Unfound => _state.Unfound;

    /// <summary>What this copy has begun as a primary.</summary>
    public Beginnings Begun => _state.Begun;

    public bool HasWritesInFlight => _replication.InFlight > 0;

    public int MinSize => _state.Pool.MinSize;

    /// <summary>Whether its members are enough to serve.</summary>
    public bool HasEnough => _state.HasEnough;

    /// <summary>Whether it may read though it is not the primary.</summary>
    public bool HasLeaseShare => _directReads.HasShare;

    /// <summary>pg_num by the newest map that this copy took account of.</summary>
    public int PgCount => _state.Pool.PgCount;

    /// <summary>All copies are complete by this primary's word.</summary>
    public bool IsKnownClean => _state.Phase == GroupPhase.Active && _state.IsClean;

    /// <summary>Has started this interval, as a member that is not the primary.</summary>
    public bool IsReplicaActive => _state.IsReplicaActive;

    /// <summary>This copy of an object was found damaged and is not repaired yet; others need not know.</summary>
    public bool IsDamaged(ObjectId id) => _state.Damaged.Contains(id);

    /// <summary>What the primary knows of another OSD's copy in this interval; null of those that it has not
    /// asked.</summary>
    public PeerState? PeerOf(OsdId osd) => _state.Peers.TryGetValue(osd, out PeerState? peer) ? peer : null;

    /// <summary>A number that stands for what the primary has heard from the others in this interval.</summary>
    public long Heard
    {
        get
        {
            long heard = (long)_state.Phase;
            foreach (PeerState peer in _state.Peers.Values)
            {
                heard =
                    (((heard * 31) + peer.LeaseAgreedAt.Ticks) * 31)
                    + peer.Missing.Count
                    + (peer.HasInfo ? 1 << 20 : 0)
                    + (peer.IsActivated ? 1 << 21 : 0);
            }

            return heard;
        }
    }
}
