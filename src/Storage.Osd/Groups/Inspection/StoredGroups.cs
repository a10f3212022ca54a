using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>What an object of an erasure-coded PG says of itself.</summary>
/// <param name="Shard">The shard that it is, from 0.</param>
/// <param name="ObjectSize">The length that clients know, in bytes.</param>
public readonly record struct StoredShard(int Shard, long ObjectSize);

/// <summary>What one tier has of an object.</summary>
/// <param name="Record">Its record.</param>
/// <param name="IsLive">Whether it has the live object.</param>
/// <param name="Snapshots">One snapshot for each clone, oldest first.</param>
public sealed record StoredStay(TierRecord Record, bool IsLive, IReadOnlyList<ulong> Snapshots);

/// <summary>Reads what PGs keep in an object store, with or without a running OSD. Bytes that no OSD wrote cause a
/// <see cref="MalformedDataException"/>.</summary>
public static class StoredGroups
{
    /// <summary>What a collection's PG last wrote down of itself; its log records may be newer.</summary>
    /// <returns>Null if the collection holds no PG.</returns>
    public static CopyInfo? ReadInfo(IObjectStore store, CollectionId collection) =>
        store.TryGetAttribute(
            collection,
            GroupStore.MetaObject,
            GroupStore.InfoAttribute,
            out ReadOnlyMemory<byte> info
        )
            ? DecodeInfo(info.Span)
            : null;

    /// <summary>What a step of a transaction writes down of its PG; null for any other step.</summary>
    public static CopyInfo? InfoSetBy(in TransactionStep step) =>
        step is { Code: TransactionCode.SetAttribute, Name: GroupStore.InfoAttribute }
        && step.Object == GroupStore.MetaObject
            ? DecodeInfo(step.Value.Span)
            : null;

    /// <summary>Whether a step of a transaction gives its object a version.</summary>
    public static bool SetsVersion(in TransactionStep step) =>
        step is { Code: TransactionCode.SetAttribute, Name: GroupStore.VersionAttribute };

    /// <summary>The newest entry in a record of a collection's log.</summary>
    public static PgVersion NewestIn(ReadOnlySpan<byte> logRecord) => PgLogRecord.NewestOf(logRecord);

    /// <summary>The version of an object; Zero if the collection has no such object.</summary>
    public static PgVersion VersionOf(IObjectStore store, CollectionId collection, ObjectId id)
    {
        if (!store.TryGetAttribute(collection, id, GroupStore.VersionAttribute, out ReadOnlyMemory<byte> value))
        {
            return PgVersion.Zero;
        }

        var reader = new WireReader(value.Span);
        reader.ReadByte(); // the format
        return reader.ReadPgVersion();
    }

    /// <summary>Whether an id is a client's object or a clone of one, and nothing that the PG keeps for
    /// itself.</summary>
    public static bool IsContent(ObjectId id) => StoredIds.IsContent(id);

    /// <summary>The bytes of an object that were given up, in order.</summary>
    public static DataExtent[] LostRangesOf(IObjectStore store, CollectionId collection, ObjectId id) =>
        [.. LostRanges.Of(store, collection, id).ExtentsWithin(0, long.MaxValue)];

    /// <summary>The bytes that a step names as lost in its object; none for most steps.</summary>
    public static DataExtent[] LostRangesSetBy(in TransactionStep step) =>
        step is { Code: TransactionCode.SetAttribute, Name: LostRanges.Attribute }
            ? [.. LostRanges.Decode(step.Value.Span).ExtentsWithin(0, long.MaxValue)]
            : [];

    /// <summary>Where a member of an erasure-coded PG keeps an object that an entry has removed, until all members have
    /// that entry.</summary>
    public static ObjectId UndoOf(ObjectId id, PgVersion entry) => StoredIds.UndoOf(id, entry);

    /// <summary>Which shard an object of an erasure-coded PG says that it is.</summary>
    /// <returns>Null for a whole copy, and for an object without bytes.</returns>
    public static StoredShard? ShardOf(IObjectStore store, CollectionId collection, ObjectId id) =>
        BlockMap.Of(store, collection, id) is { Shard: not PgInfo.NoShard } map
            ? new StoredShard(map.Shard, map.Size)
            : null;

    /// <summary>The periods between snapshots in which the data behind one block of a shard was written: one for a
    /// data shard, k for a parity. A hole has 0.</summary>
    public static ulong[] PeriodsOf(
        IObjectStore store,
        CollectionId collection,
        ObjectId id,
        StripeLayout layout,
        int row
    )
    {
        BlockMap map = BlockMap.Of(store, collection, id);
        bool isParity = map.Shard >= layout.DataShards;
        ulong[] tags = new ulong[isParity ? layout.DataShards : 1];
        for (int i = 0; i < tags.Length; i++)
        {
            tags[i] = map.TagOf(layout.BlockAt(isParity ? i : map.Shard, row));
        }

        return tags;
    }

    /// <summary>An attribute's value without the number of the shard: all members of a PG have the same.</summary>
    public static byte[] SharedValueOf(string attribute, ReadOnlySpan<byte> value) =>
        attribute == BlockMap.Attribute
            ? [.. value[..BlockMap.ShardAt], .. value[(BlockMap.ShardAt + 1)..]]
            : [.. value];

    /// <summary>Whether an object is deleted, and stays only for its snapshots.</summary>
    public static bool IsTombstone(IObjectStore store, CollectionId collection, ObjectId id) =>
        store.TryGetAttribute(collection, id, SnapSet.Attribute, out ReadOnlyMemory<byte> packed)
        && SnapSet.Peek(packed).IsTombstone;

    /// <summary>What a tier has of an object.</summary>
    /// <returns>Null if the collection has neither the object nor a tombstone of it.</returns>
    public static StoredStay? StayOf(IObjectStore store, CollectionId collection, ObjectId head)
    {
        if (!store.TryStat(collection, head, out _))
        {
            return null;
        }

        store.TryGetAttribute(collection, head, SnapSet.Attribute, out ReadOnlyMemory<byte> packed);
        SnapSet set = SnapSet.Peek(packed).ToSet();
        TierRecord record = set.Record == default ? TierRecord.At(ObjectPlace.Original) : set.Record;
        return new StoredStay(record, !set.IsTombstone, Array.ConvertAll(set.Clones, clone => clone.Snapshots[0]));
    }

    private static CopyInfo DecodeInfo(ReadOnlySpan<byte> bytes)
    {
        var reader = new WireReader(bytes);
        return CopyInfo.Of(PgInfo.Decode(ref reader));
    }
}
