using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>What a placement group needs of the OSD that hosts it. Every call returns at once; what comes of it arrives
/// as an event.</summary>
internal interface IPlacementGroupHost
    : IGroupMessages,
        IClientAnswers,
        IBackgroundTurns,
        IGroupSlots,
        IDiskRoom,
        IMonitorRequests
{
    /// <summary>For PGs of tiered pools.</summary>
    ITierServices Tiers { get; }

    /// <summary>How far disks are behind their commits.</summary>
    BacklogPace Backlogs { get; }

    /// <summary>What splits have left to do on this disk.</summary>
    PendingSplits Splits { get; }

    /// <summary>Whether a split may leave the children's objects in the parent's collection for a while.</summary>
    bool SplitsInBackground { get; }

    /// <summary>Hands a transaction to the store; <see cref="IStoreCompletion.OnCommitted"/> follows when it is
    /// durable.</summary>
    /// <returns>False if the disk is full; nothing was applied.</returns>
    bool Submit(IStoreCompletion? completion, Transaction transaction, ulong token);

    /// <summary>Calls <see cref="PlacementGroup.Tick"/> after a delay, besides the regular ticks.</summary>
    void Wake(PlacementGroup group, TimeSpan delay);

    /// <summary>Whether this OSD holds a copy of a PG.</summary>
    bool Hosts(PgId id);

    /// <summary>A PG came out of another one in a split.</summary>
    void Added(PlacementGroup group);

    /// <summary>The PG's data is gone by the primary's order; forget the group.</summary>
    void Removed(PlacementGroup group);
}
