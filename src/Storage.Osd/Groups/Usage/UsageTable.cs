using System.Buffers.Binary;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>
/// Counters of what volumes take in one copy of a PG. They lie in the omap of an object without a name, which is never
/// replicated, and take no memory of their own.
/// <code>volume u64, clone u64 (both big-endian) → objects i64, bytes i64</code>
/// </summary>
/// <param name="store">The store.</param>
/// <param name="collection">The PG's collection.</param>
/// <param name="id"><see cref="Current"/> or <see cref="Next"/>.</param>
internal readonly struct UsageTable(IObjectStore store, CollectionId collection, ObjectId id)
{
    /// <summary>The table that answers; absent in a PG that has no data of volumes.</summary>
    public static readonly ObjectId Current = new("", 0, 2);

    /// <summary>The table that a count under way fills.</summary>
    public static readonly ObjectId Next = new("", 0, 3);

    private const int KeyLength = 16;

    /// <summary>Entries that <see cref="List"/> reads first.</summary>
    public const int FirstBatch = 8;

    public bool Exists => store.TryStat(collection, id, out _);

    /// <summary>Adds a difference to a counter. The store does not see the transaction yet, so a transaction may do
    /// this only once for each counter.</summary>
    public void Add(Transaction transaction, in VolumeSum difference)
    {
        if (difference is { Objects: 0, Bytes: 0 })
        {
            return;
        }

        var entry = new byte[KeyLength + 16];
        WriteKey(entry, difference.Volume, difference.Snapshot);
        ReadOnlyMemory<byte> key = entry.AsMemory(0, KeyLength);
        VolumeSum sum = store.TryGetOmap(collection, id, key.Span, out ReadOnlyMemory<byte> value)
            ? Read(key.Span, value.Span)
            : default;
        if (sum.Objects + difference.Objects <= 0)
        {
            transaction.RemoveOmap(collection, id, key);
            return;
        }

        BinaryPrimitives.WriteInt64LittleEndian(entry.AsSpan(KeyLength), sum.Objects + difference.Objects);
        BinaryPrimitives.WriteInt64LittleEndian(entry.AsSpan(KeyLength + 8), Math.Max(0, sum.Bytes + difference.Bytes));
        transaction.SetOmap(collection, id, key, entry.AsMemory(KeyLength));
    }

    /// <summary>Reads a page.</summary>
    /// <param name="volumes">The volumes of interest.</param>
    /// <param name="limit">The page ends with the volume that brings it to so many sums.</param>
    public VolumeSums List(VolumeRange volumes, int limit)
    {
        var sums = new List<VolumeSum>();
        var entries = new List<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>>();
        var from = new byte[KeyLength];
        WriteKey(from, volumes.First, 0);

        // A question about one volume needs a few entries only, so the batches begin small.
        for (int batch = FirstBatch; ; batch = Math.Min(batch * 4, 512))
        {
            entries.Clear();
            bool hasMore = store.ListOmap(collection, id, from, batch, entries);
            foreach ((ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value) in entries)
            {
                VolumeSum sum = Read(key.Span, value.Span);
                if (sum.Volume > volumes.Last)
                {
                    return new VolumeSums(sums, null);
                }

                if (sums.Count >= limit && sum.Volume != sums[^1].Volume)
                {
                    return new VolumeSums(sums, sum.Volume);
                }

                sums.Add(sum);
            }

            if (!hasMore)
            {
                return new VolumeSums(sums, null);
            }

            from = [.. entries[^1].Key.Span, 0];
        }
    }

    /// <summary>Writes the 16 bytes of a counter's key.</summary>
    public static void WriteKey(Span<byte> key, ulong volume, ulong clone)
    {
        BinaryPrimitives.WriteUInt64BigEndian(key, volume);
        BinaryPrimitives.WriteUInt64BigEndian(key[8..], clone);
    }

    private static VolumeSum Read(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value) =>
        new(
            BinaryPrimitives.ReadUInt64BigEndian(key),
            BinaryPrimitives.ReadUInt64BigEndian(key[8..]),
            BinaryPrimitives.ReadInt64LittleEndian(value),
            BinaryPrimitives.ReadInt64LittleEndian(value[8..])
        );
}
