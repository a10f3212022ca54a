using Storage.Cluster;

namespace Storage.Osd;

/// <summary>One object that is being copied.</summary>
internal sealed class RecoveryOperation(ObjectId id, PgVersion version)
{
    public ObjectId Object { get; } = id;

    public PgVersion Version { get; } = version;

    /// <summary>From whom we fetch, or none while we send; this OSD itself while a damaged copy is
    /// mended.</summary>
    public OsdId Source = OsdId.None;

    /// <summary>The search for blocks of it that a damaged copy lacks, while that goes on.</summary>
    public Mending? Mending;

    public bool MendingTried;

    public readonly List<OsdId> Tried = [];

    /// <summary>To whom we send and who has not confirmed.</summary>
    public readonly List<OsdId> Targets = [];

    /// <summary>Set where this is backfill of one target rather than recovery.</summary>
    public PeerState? Backfilling;

    /// <summary>The lane that it occupies; none if a client wanted it.</summary>
    public Lane? Lane;

    /// <summary>A client waits for it.</summary>
    public bool IsUrgent;

    /// <summary>Fetches an older version that a member has left, for an operator who gives the newest one up. The
    /// object stays missing.</summary>
    public bool IsLeftOver;

    /// <summary>How often what was fetched built on a version that this OSD no longer had.</summary>
    public int RefusedBases;
}
