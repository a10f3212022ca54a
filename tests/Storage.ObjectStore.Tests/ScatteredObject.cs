using Storage.Cluster;
using Storage.ObjectStore.Disk;
using Storage.Reactor;
using Xunit;

namespace Storage.ObjectStore.Tests;

/// <summary>One object in a store, with the bytes that it should have, for tests that overwrite single
/// blocks.</summary>
internal sealed class ScatteredObject
{
    public const int BlockBytes = 4096;
    public static readonly CollectionId Collection = new(new PgId(1, 0));
    public static readonly ObjectId Id = new("object", 42);
    private readonly StoreKit _kit;
    private readonly Random _random = new(7);

    /// <summary>Writes it in one piece, and makes a checkpoint.</summary>
    public ScatteredObject(StoreKit kit, DiskObjectStore store, int blocks)
    {
        (_kit, Store, Content) = (kit, store, new byte[blocks * BlockBytes]);
        Submit(transaction => transaction.CreateCollection(Collection));
        Write(0, blocks);
        Checkpoint();
    }

    public DiskObjectStore Store { get; set; }

    public byte[] Content { get; }

    public long Runs => Store.CountRuns(Collection, [Id]);

    /// <summary>Submits new bytes for some blocks, and does not run the loop.</summary>
    public void Write(int block, int blocks = 1)
    {
        byte[] bytes = new byte[blocks * BlockBytes];
        _random.NextBytes(bytes);
        bytes.CopyTo(Content, block * BlockBytes);
        BufferSegment data = _kit.Data(bytes);
        Submit(transaction => transaction.Write(Collection, Id, block * BlockBytes, data));
        data.Buffer!.Release();
    }

    /// <summary>Overwrites every so manyth block, and makes a checkpoint.</summary>
    public void WriteEvery(int step)
    {
        for (int block = 0; block < Content.Length / BlockBytes; block += step)
        {
            Write(block);
        }

        _kit.Loop.RunFor(TimeSpan.FromMilliseconds(100));
        Checkpoint();
    }

    public void Submit(Action<Transaction> fill)
    {
        var transaction = new Transaction();
        fill(transaction);
        Store.Submit(transaction, null, 0);
        transaction.Clear();
    }

    public void Checkpoint() => _kit.Loop.Run(Store.CheckpointAsync, TimeSpan.FromMinutes(10));

    /// <summary>Compares the bytes, checks the whole store and closes it.</summary>
    public void VerifyAndClose()
    {
        Assert.Equal(Content, _kit.Read(Store, Collection, Id, 0, Content.Length).Data);
        Assert.Equal(0, Store.UnitsInNoBook);
        _kit.Loop.Run(
            () => Store.CheckAsync(readData: true, repair: false, problem => Assert.Fail(problem)),
            TimeSpan.FromMinutes(10)
        );
        _kit.Close(Store);
        _kit.Settle();
        _kit.AssertNoLeaks();
    }
}
