using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>What a PG holds under one name.</summary>
/// <param name="Id">The live object's id.</param>
/// <param name="Record">The default if the PG has nothing.</param>
/// <param name="HasContent">Whether there is a live object or a clone.</param>
/// <param name="Bytes">The size of the live object or, if that is removed, of its largest clone.</param>
/// <param name="Wish">Where the object belongs.</param>
internal readonly record struct TieredObject(ObjectId Id, TierRecord Record, bool HasContent, long Bytes, TierWish Wish)
{
    /// <summary>See <see cref="TierChoice.IsMetadata"/>.</summary>
    public bool IsMetadata { get; init; }

    /// <summary>Whether a move of it may begin.</summary>
    public bool IsMovable => Record.IsAtRest && HasContent;

    /// <summary>Whether a move has begun and not ended, or a removed object has left its record.</summary>
    public bool IsUnsettled => Record != default && !Record.IsStub && !IsMovable;
}

/// <summary>A PG of a tiered pool during one interval in which this OSD is its primary.</summary>
/// <param name="group">The PG.</param>
/// <param name="splits">Has the store as PGs see it.</param>
/// <param name="since">The <see cref="HeatClock"/>'s time since which this OSD has been the primary.</param>
internal sealed class LedGroup(PlacementGroup group, PendingSplits splits, uint since)
{
    private readonly Epoch _interval = group.Interval;
    private readonly int _hashBits = group.State.HashBits;

    public GroupState State => group.State;

    public uint Since => since;

    public GroupSweep Sweep { get; } = new();

    /// <summary>Where the next search for cold objects begins; null for the first object.</summary>
    public ObjectId? SampleCursor { get; set; }

    /// <summary>Whether the interval goes on.</summary>
    public bool IsCurrent =>
        !State.IsRemoved && State.IsPrimary && State.Interval == _interval && State.HashBits == _hashBits;

    /// <summary>Whether this copy has all objects of the PG, as clients see them.</summary>
    public bool IsReadable => IsCurrent && State.CanServe && State.Info.IsComplete && State.Missing.Count == 0;

    /// <summary>Whether objects may leave because of a wish or a drain. Recovery goes first.</summary>
    public bool MayMove =>
        IsReadable
        && State.CanWrite
        && !State.HasMissing
        && !State.Pool.Tiering!.IsPaused
        && (State.Map.Flags & PoolTiering.StoppingFlags) == 0;

    /// <summary>Whether objects may leave because of their heat.</summary>
    public bool MayMoveByHeat => MayMove && State.Acting.Length >= State.Pool.Size;

    public ulong KeyOf(ObjectId id) => HeatTable.KeyOf(State.Pool.Id, id.Hash);

    /// <summary>Fetches what <see cref="List"/> and then <see cref="Inspect"/> read; it takes two rounds.</summary>
    public void FetchListing(ObjectId? from, int limit, FetchWait wait)
    {
        splits.Store.Fetcher.FetchListing(State.Collection, from, limit + 1, wait);
        if (!wait.IsPending)
        {
            List(from, limit, out _).ForEach(id => Fetch(id, wait));
        }
    }

    /// <summary>Fetches what <see cref="Inspect"/> reads.</summary>
    public void Fetch(ObjectId id, FetchWait wait)
    {
        splits.Store.Fetcher.FetchObject(State.Collection, id, 0, 0, DataUse.Read, wait);
        if (MayBeMetadataByOmap(id))
        {
            splits.Store.Fetcher.FetchOmap(State.Collection, id, default, 1, wait);
        }
    }

    /// <summary>Lists names; an object with its clones is one.</summary>
    /// <param name="from">The first id to look at; null for the first there is.</param>
    /// <param name="limit">How many ids to look at, those of clones included.</param>
    /// <param name="next">Where to go on; null at the end.</param>
    public List<ObjectId> List(ObjectId? from, int limit, out ObjectId? next)
    {
        var ids = new List<ObjectId>();
        splits.Store.ListObjects(State.Collection, from, limit + 1, ids);
        next = ids.Count > limit ? ids[limit] : null;
        return [.. ids.Take(limit).Where(id => id.Snapshot == ObjectId.NoSnapshot && StoredIds.IsContent(id))];
    }

    public TieredObject Inspect(ObjectId id)
    {
        try
        {
            TierRecord record = group.Clones.RecordOf(id);
            if (record.Generation == 0)
            {
                return new TieredObject(id, record, false, 0, TierWish.Auto);
            }

            SnapHead head = group.Clones.Peek(id);
            SnapClone[] clones = head.IsTombstone ? head.ToSet().Clones : [];
            long size = State.EstimateSize(id);
            long bytes = clones.Length > 0 ? clones.Max(clone => clone.Size) : size;
            bool isMetadata = MayBeMetadataByOmap(id) ? HasOmap(id) : TierChoice.IsMetadata(State, id.Name);
            TierWish wish = isMetadata ? TierWish.Fast : TierChoice.WishOf(State, id.Name);
            return new TieredObject(id, record, !head.IsTombstone || clones.Length > 0, bytes, wish)
            {
                IsMetadata = isMetadata,
            };
        }
        catch (MalformedDataException)
        {
            // Scrub reports and repairs the damage. Until then the object keeps its tier from counting as empty.
            return new TieredObject(id, TierRecord.At(ObjectPlace.Original), true, 0, TierWish.Auto);
        }
    }

    private bool MayBeMetadataByOmap(ObjectId id) =>
        !TierChoice.IsData(State, id.Name) && !TierChoice.IsMetadata(State, id.Name);

    private bool HasOmap(ObjectId id)
    {
        var entries = new List<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>>();
        splits.Store.ListOmap(State.Collection, id, default, 1, entries);
        return entries.Count > 0;
    }
}
