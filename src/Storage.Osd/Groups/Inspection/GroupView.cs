using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Osd;

/// <summary>
/// One OSD's copy of a PG, for checkers and debuggers to read. Looking changes nothing that the PG does. The view and
/// its collections follow the PG, so use them on the OSD's loop, between events.
/// </summary>
public sealed class GroupView
{
    private readonly PlacementGroup _group;

    internal GroupView(PlacementGroup group) => _group = group;

    /// <summary>The PG.</summary>
    public PgId Id => _group.Id;

    /// <summary>The pool's number of PGs, by the newest map that this copy took account of.</summary>
    public int PgCount => _group.PgCount;

    /// <summary>The pool's min_size, by the same map.</summary>
    public int MinSize => _group.MinSize;

    /// <summary>First epoch of the interval that this copy is in.</summary>
    public Epoch Interval => _group.Interval;

    /// <summary>The OSDs on which the map places the PG.</summary>
    public ReadOnlySpan<OsdId> Up => _group.Up;

    /// <summary>The OSDs that serve it, the primary first.</summary>
    public ReadOnlySpan<OsdId> Acting => _group.Acting;

    /// <summary>Its primary, or none.</summary>
    public OsdId Primary => _group.Primary;

    /// <summary>This OSD is the primary.</summary>
    public bool IsPrimary => _group.IsPrimary;

    /// <summary>How far peering has come.</summary>
    public GroupPhase Phase => _group.Phase;

    /// <summary>The state as operators see it, such as <c>active+clean</c>.</summary>
    public string StateWords => _group.Report.StateWords;

    /// <summary>This OSD is the primary, and all acting OSDs have started the interval.</summary>
    public bool IsActive => _group.IsActive;

    /// <summary>This OSD has started the interval, and is not the primary.</summary>
    public bool IsReplicaActive => _group.IsReplicaActive;

    /// <summary>The acting OSDs are enough to serve.</summary>
    public bool HasEnough => _group.HasEnough;

    /// <summary>This OSD would answer a client now.</summary>
    public bool IsServing => _group.IsServing;

    /// <summary>This OSD is the active primary, and believes all copies complete.</summary>
    public bool IsKnownClean => _group.IsKnownClean;

    /// <summary>Writes that this OSD leads are not durable on all members yet.</summary>
    public bool HasWritesInFlight => _group.HasWritesInFlight;

    /// <summary>This OSD leads a scrub now.</summary>
    public bool IsScrubbing => _group.Scrubber.Current is not null;

    /// <summary>Whom the PG waits for, while it is down.</summary>
    public IReadOnlyList<OsdId> BlockedBy => _group.BlockedBy;

    /// <summary>When an active primary's lease ends, by this OSD's clock.</summary>
    public TimeSpan LeaseUntil => _group.LeaseUntil;

    /// <summary>Until when this OSD has promised to help no other primary, by its own clock.</summary>
    public TimeSpan LeasePromisedUntil => _group.LeasePromisedUntil;

    /// <summary>This OSD may answer reads though it is not the primary.</summary>
    public bool HasLeaseShare => _group.HasLeaseShare;

    /// <summary>On an active primary: writes up to here are durable on all members.</summary>
    public PgVersion CommittedTo => _group.CommittedTo;

    /// <summary>What this copy holds now.</summary>
    public CopyInfo Info => CopyInfo.Of(_group.Info);

    /// <summary>What this copy knows of earlier intervals.</summary>
    public HistoryView History => new(_group.History);

    /// <summary>This copy's log.</summary>
    public LogView Log => new(_group.Log);

    /// <summary>Objects that this copy lacks, with the versions that it needs.</summary>
    public IReadOnlyDictionary<ObjectId, PgVersion> Missing => _group.Missing;

    /// <summary>Objects that the primary lacks, and that nobody whom it could ask has.</summary>
    public IReadOnlySet<ObjectId> Unfound => _group.Unfound;

    /// <summary>The receipts that this copy keeps, oldest first.</summary>
    public IReadOnlyList<Receipt> Receipts => _group.Receipts.All;

    /// <summary>What the receipts prove of the copies as they are now.</summary>
    public PgProof Proof => _group.Receipts.Proof;

    /// <summary>What this copy has begun as a primary.</summary>
    public Beginnings Begun => _group.Begun;

    /// <summary>An opaque number that changes when the primary learns something from the others.</summary>
    public long Heard => _group.Heard;

    /// <summary>What the primary knows of another OSD's copy in this interval; null if it has not asked.</summary>
    public PeerView? PeerOf(OsdId osd) => _group.PeerOf(osd) is { } peer ? new PeerView(peer) : null;

    /// <summary>The version of this copy of an object; Zero if there is none.</summary>
    public PgVersion VersionOf(ObjectId id) => _group.VersionOf(id);

    /// <summary>This copy of an object was found damaged, and is not repaired yet.</summary>
    public bool IsDamaged(ObjectId id) => _group.IsDamaged(id);

    /// <summary>Lists all objects of this copy, without their snapshots, in order.</summary>
    /// <param name="heads">Emptied and filled.</param>
    public void ListHeads(List<ObjectId> heads) => _group.ListHeads(heads);

    /// <summary>Whether this copy is in the middle of something.</summary>
    /// <param name="activity">Of what.</param>
    /// <param name="other">The OSD that has a part in it; none if it concerns no particular one.</param>
    public bool IsUnderWay(GroupActivity activity, out OsdId other) => _group.IsUnderWay(activity, out other);

    /// <summary>Compares the copy's memory with its disk, its objects with its log, and its usage counters with its
    /// objects. This reads the metadata of every object.</summary>
    /// <returns>The first contradiction, or null.</returns>
    public string? FindContradiction() => _group.FindContradiction() ?? _group.Usage.FindWrongCount();

    /// <summary>Looks for something that the copy knows, and would not know after a restart.</summary>
    /// <param name="oldestMap">The OSD's <see cref="OsdDaemon.OldestMap"/>.</param>
    /// <returns>The first such thing, or null.</returns>
    public string? FindForgotten(Epoch oldestMap) => _group.FindForgotten(oldestMap);
}
