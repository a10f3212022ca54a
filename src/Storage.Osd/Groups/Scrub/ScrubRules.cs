using Storage.Cluster;

namespace Storage.Osd;

/// <summary>What a scrub does differently for whole copies and for shards.</summary>
internal abstract class ScrubRules
{
    /// <summary>Whether the maps of a deep scrub have <see cref="ScrubEntry.ShardData"/>.</summary>
    public abstract bool HasShardDigests { get; }

    /// <summary>Whether recovery can put together an object that is damaged on all members, even in a cluster whose
    /// OSDs cannot salvage.</summary>
    public abstract bool MendsWithoutSalvage { get; }

    /// <summary>The rules for a PG's kind of pool.</summary>
    public static ScrubRules For(GroupState state) =>
        state.Layout is { } layout ? new ShardScrubRules(state, layout) : new CopyScrubRules(state);

    /// <summary>Begins to digest what this OSD stores of an object.</summary>
    /// <param name="id">The object.</param>
    /// <param name="storedBytes">Its length in the store.</param>
    public abstract ObjectScan BeginScan(ObjectId id, long storedBytes);

    /// <summary>Prepares the primary to judge the objects of one range.</summary>
    /// <param name="maps">Each member's map of the range, in order of OSD.</param>
    /// <param name="deep">Whether data and omap were read.</param>
    public abstract IObjectComparison BeginComparison(IReadOnlyList<(OsdId Osd, ScrubMap Map)> maps, bool deep);
}
