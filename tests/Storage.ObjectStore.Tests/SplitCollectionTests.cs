using Storage.Cluster;
using Storage.ObjectStore.Disk;
using Storage.ObjectStore.Offline;
using Storage.Reactor;
using Xunit;

namespace Storage.ObjectStore.Tests;

/// <summary>A collection is split in many small steps while it is in use.</summary>
public sealed class SplitCollectionTests
{
    private static readonly CollectionId s_parent = new(new PgId(1, 0));
    private static readonly CollectionId s_child = new(new PgId(1, 1));

    [Fact]
    public void StepsOfAnyFinenessTakeAllOfTheirObjectsSpaceAlong()
    {
        using var kit = new StoreKit();
        DiskObjectStore store = Open(kit);
        uint[] hashes = [0x0_0001, 0x1_0001, 0x2_0001, 0x3_0001];
        Array.ForEach(hashes, hash => Write(kit, store, new ObjectId("o", hash), 5 * StoreLimits.BlockSize));
        kit.Loop.Run(store.CheckpointAsync, TimeSpan.FromMinutes(1));
        SpaceUse all = store.GetUse(s_parent);
        foreach (uint hash in hashes)
        {
            Assert.True(store.TryStat(s_parent, new ObjectId("o", hash), out _));
            Submit(store, transaction => transaction.SplitCollection(s_parent, 20, hash, s_child));
        }

        Assert.Equal((default, all), (store.GetUse(s_parent), store.GetUse(s_child)));
        kit.AssertSound(store, "after the split");
        kit.Close(store);
    }

    [Fact]
    public void AReadOfALargeWriteUnderWayOutlivesASplit()
    {
        using var kit = new StoreKit { AccessTime = TimeSpan.FromMilliseconds(8) };
        DiskObjectStore store = Open(kit);
        var id = new ObjectId("o", 1);
        byte[] bytes = Write(kit, store, id, 256 << 10);
        Task<(ReadStatus Status, BufferSegment Data)> read = store.ReadAsync(s_parent, id, 0, bytes.Length);
        Submit(store, transaction => transaction.SplitCollection(s_parent, 1, 1, s_child));
        (ReadStatus status, BufferSegment data) = kit.Loop.Run(() => read, TimeSpan.FromMinutes(1));
        Assert.Equal(ReadStatus.Ok, status);
        Assert.Equal(bytes, data.Span.ToArray());
        data.Buffer!.Release();
        kit.Close(store);
    }

    private static DiskObjectStore Open(StoreKit kit)
    {
        DiskObjectStore store = kit.Open();
        Submit(store, transaction => transaction.CreateCollection(s_parent));
        Submit(store, transaction => transaction.CreateCollection(s_child));
        return store;
    }

    private static byte[] Write(StoreKit kit, DiskObjectStore store, ObjectId id, int length)
    {
        byte[] bytes = new byte[length];
        new Random(1).NextBytes(bytes);
        BufferSegment data = kit.Data(bytes);
        Submit(store, transaction => transaction.Write(s_parent, id, 0, data));
        data.Buffer!.Release();
        return bytes;
    }

    private static void Submit(DiskObjectStore store, Action<Transaction> fill)
    {
        var transaction = new Transaction();
        fill(transaction);
        store.Submit(transaction, null, 0);
        transaction.Clear();
    }
}
