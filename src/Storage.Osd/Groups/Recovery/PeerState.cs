using Storage.Cluster;

namespace Storage.Osd;

/// <summary>What the primary knows of another OSD's copy in this interval.</summary>
internal sealed class PeerState(OsdId osd, Epoch upFrom)
{
    public OsdId Osd { get; } = osd;

    /// <summary>The life of the OSD that was asked; what it said holds for no other, which may have another
    /// disk.</summary>
    public Epoch UpFrom { get; } = upFrom;

    /// <summary>It answered in this interval, and so knows of it.</summary>
    public bool HasInfo;

    /// <summary>It holds a copy at all.</summary>
    public bool Exists;

    public PgInfo Info = new();

    /// <summary>It lacked objects when it answered, which others may have to give it.</summary>
    public bool LacksObjects;

    /// <summary>See <see cref="ObjectFaults.NewestLacking"/>; as it was when it answered.</summary>
    public PgVersion NewestLacking;

    /// <summary>The epoch from which on it was first up with its disk; none if it never was.</summary>
    public Epoch DiskSince;

    /// <summary>For which intervals its disk cannot vouch.</summary>
    public DiskTrust DiskTrust;

    /// <summary>When its promises to earlier primaries have run out, by our clock.</summary>
    public TimeSpan PromisedUntil;

    /// <summary>A stray: the version after which it was asked to undo its entries.</summary>
    public PgVersion? RewoundTo;

    /// <summary>It has made the start of this interval durable.</summary>
    public bool IsActivated;

    /// <summary>Objects that it lacks; complete once <see cref="IsActivated"/>.</summary>
    public Dictionary<ObjectId, PgVersion> Missing = [];

    /// <summary>In which version it has objects that it lacks, where it has them at all: only what changed since need
    /// be copied.</summary>
    public Dictionary<ObjectId, PgVersion> Held = [];

    /// <summary>Those of the missing objects whose shard a read has found damaged; it does not know that
    /// yet.</summary>
    public HashSet<ObjectId> Damaged { get; } = [];

    /// <summary>By our clock: when we sent the newest lease request that it agreed to.</summary>
    public TimeSpan LeaseAgreedAt = TimeSpan.FromDays(-10_000);

    /// <summary>Newest version that it has made durable in this interval.</summary>
    public PgVersion Durable;

    /// <summary>Its own clock in its last answer about the lease; and what that was when the lease was last asked
    /// for. Null if it wants no share of the lease.</summary>
    public (long? Last, long? BeforeRenewal) Clock;

    /// <summary>It is an up member that is being filled.</summary>
    public Backfill? Backfill;
}
