using System.Diagnostics;
using System.Globalization;
using Storage.Cluster;
using Storage.ObjectStore.Disk;

namespace Storage.ObjectStore.Bench;

/// <summary>A load on a <see cref="LargeStore"/> that goes through a known number of objects and shows how far it
/// is.</summary>
internal abstract class PassLoad(DiskObjectStore store, long count) : FetchingLoad(store, depth: 128)
{
    /// <summary>As long as the version that an OSD keeps with every object.</summary>
    protected static readonly byte[] Version = [.. Enumerable.Range(1, 12).Select(static i => (byte)i)];

    private long _shown = Stopwatch.GetTimestamp();

    protected override long Limit => count;

    protected override void Start(int slot)
    {
        if (Started % 1024 == 0 && Stopwatch.GetElapsedTime(_shown).TotalSeconds >= 15)
        {
            _shown = Stopwatch.GetTimestamp();
            Console.Error.WriteLine(
                string.Create(
                    CultureInfo.InvariantCulture,
                    $"  {Started} of {count} objects, {Environment.WorkingSet >> 20} MiB resident"
                )
            );
        }

        Build(Started - 1, TransactionOf(slot));
        Submit(slot);
    }

    /// <summary>Adds the steps for one object to the transaction.</summary>
    /// <param name="index">From 0 up to the count.</param>
    /// <param name="transaction">An empty transaction.</param>
    protected abstract void Build(long index, Transaction transaction);
}

/// <summary>Writes every object once, whole.</summary>
internal sealed class FillLoad(DiskObjectStore store, LargeStore contents) : PassLoad(store, contents.Objects)
{
    protected override void Build(long index, Transaction transaction)
    {
        ObjectId id = LargeStore.IdOf(index);
        CollectionId collection = LargeStore.CollectionOf(id.Hash);
        transaction.Write(collection, id, 0, MadeUpDevice.Data.Slice(0, contents.ObjectBytes));
        transaction.SetAttribute(collection, id, "v", Version);
    }
}

/// <summary>Does what an OSD does for the first write to objects after a snapshot.</summary>
internal sealed class ShareLoad(DiskObjectStore store, LargeStore contents, long count) : PassLoad(store, count)
{
    private static readonly ObjectId s_snapshotIndex = new("", 0, 1);
    private readonly Random _random = new(contents.Snapshots);

    protected override void Build(long index, Transaction transaction)
    {
        long clone = contents.Clones + index;
        ObjectId id = LargeStore.IdOf(clone % contents.Objects);
        ObjectId cloneId = id.WithSnapshot((ulong)contents.Snapshots + 1);
        CollectionId collection = LargeStore.CollectionOf(id.Hash);
        long offset = _random.Next(contents.ObjectBytes / 4096) * 4096L;
        byte[] snapshotSet = new byte[13 + (28 * ((clone / contents.Objects) + 1))];
        _random.NextBytes(snapshotSet);
        var key = new Wire.WireWriter(64);
        System.Buffers.Binary.BinaryPrimitives.WriteUInt64BigEndian(key.Reserve(8), cloneId.Snapshot);
        id.Encode(key);

        transaction.Clone(collection, id, cloneId);
        transaction.RemoveAttribute(collection, cloneId, "s");
        transaction.Write(collection, id, offset, MadeUpDevice.Data.Slice(0, 4096));
        transaction.SetAttribute(collection, id, "s", snapshotSet);
        transaction.SetAttribute(collection, id, "v", Version);
        transaction.SetOmap(collection, s_snapshotIndex, key.ToArray(), ReadOnlyMemory<byte>.Empty);
    }
}

/// <summary>Reads a block of each of the first objects, up to about as many as the caches hold. Random reads would need
/// many minutes to bring the caches to where they stay.</summary>
internal sealed class TouchLoad(DiskObjectStore store, LargeStore contents, long objects)
    : FetchingLoad(store, depth: 128)
{
    protected override long Limit => Math.Min(objects, 2_500_000);

    protected override void Start(int slot)
    {
        ObjectId id = LargeStore.IdOf(Started - 1);
        Read(slot, LargeStore.CollectionOf(id.Hash), id, Started * 4096 % contents.ObjectBytes);
    }
}

/// <summary>Reads or writes random blocks of the first objects. A write has a version and a log entry beside it, as in
/// an OSD.</summary>
internal sealed class RandomBlockLoad(DiskObjectStore store, LargeStore contents, long objects, int depth, bool writes)
    : FetchingLoad(store, depth)
{
    private const int LogLength = 3000;

    private readonly Random _random = new(); // no seed: a second run must not find its blocks cached by the first
    private readonly byte[] _version = new byte[12];
    private readonly byte[] _logEntry = [.. Enumerable.Range(1, 100).Select(static i => (byte)i)];

    public long Operations { get; init; } = long.MaxValue;

    protected override long Limit => Operations;

    protected override void Start(int slot)
    {
        ObjectId id = LargeStore.IdOf(_random.NextInt64(objects));
        CollectionId collection = LargeStore.CollectionOf(id.Hash);
        long offset = _random.Next(contents.ObjectBytes / 4096) * 4096L;
        if (!writes)
        {
            Read(slot, collection, id, offset);
            return;
        }

        _random.NextBytes(_version);
        Transaction transaction = TransactionOf(slot);
        transaction.Write(collection, id, offset, MadeUpDevice.Data.Slice(0, 4096));
        transaction.SetAttribute(collection, id, "v", _version);
        transaction.AppendLog(collection, _logEntry);
        if (Store.GetLog(collection) is var log && log.Next - log.First > LogLength + 100)
        {
            transaction.TrimLog(collection, log.Next - LogLength);
        }

        Submit(slot);
    }
}
