using Storage.Cluster;
using Storage.ObjectStore.Disk;
using Storage.Reactor;
using Storage.Wire;
using Xunit;

namespace Storage.ObjectStore.Tests;

public sealed class PlacedWriteTests
{
    private const int Block = 4096;
    private static readonly CollectionId C = new(new PgId(1, 0));
    private static readonly ObjectId O = new("object", 42);

    [Fact]
    public void ScatteredBlocksGoOutInOneWriteAndAreSharedWithACloneAlsoAfterAReplay()
    {
        using var kit = new StoreKit();
        DiskObjectStore store = kit.Open(record: true);
        var t = new Transaction();
        t.CreateCollection(C);
        byte[] expected = new byte[(40 * Block) + 100];
        for (int at = 0; at < expected.Length; at += 2 * Block)
        {
            Write(kit, t, expected, at, Math.Min(Block, expected.Length - at));
        }

        t.PlaceWritesAtOnce();
        t.Clone(C, O, O.WithSnapshot(1));
        kit.Device!.Log.Clear();
        store.Submit(t, null, 0);
        t.Clear();
        kit.Settle();
        Assert.Equal(2, kit.Device.Log.Count); // the data, and the journal
        for (int mount = 0; mount < 2; mount++, store = kit.Open())
        {
            Assert.Equal(new StoredSize(21 * Block, 0), store.Measure(C, O.WithSnapshot(1), O));
            Assert.Equal(21 * Block, store.Usage.UsedBytes);
            Assert.Equal(expected, kit.Read(store, C, O.WithSnapshot(1), 0, 1 << 20).Data);
            store.Abandon();
        }

        kit.Close(store);
        kit.AssertNoLeaks();
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AWriteThatEndsBeforeTheObjectDoesKeepsTheRestOfItsLastBlock(bool inOneTransaction)
    {
        using var kit = new StoreKit();
        DiskObjectStore store = kit.Open();
        var t = new Transaction();
        t.CreateCollection(C);
        byte[] expected = new byte[Block + 200];
        foreach (int length in (int[])[Block + 200, Block + 100])
        {
            Write(kit, t, expected, 0, length);
            t.PlaceWritesAtOnce();
            if (!inOneTransaction || length < expected.Length)
            {
                store.Submit(t, null, 0);
                t.Clear();
            }
        }

        Assert.Equal(expected, kit.Read(store, C, O, 0, 1 << 20).Data);
        kit.Close(store);
        kit.AssertNoLeaks();
    }

    [Fact]
    public void TheFlagIsRefusedOnAnyOtherStep()
    {
        var t = new Transaction();
        t.Touch(C, O);
        var writer = new WireWriter();
        t.Encode(writer);
        byte[] bytes = writer.ToArray();
        bytes[5] |= 0x40;
        Assert.Throws<MalformedDataException>(() =>
        {
            var reader = new WireReader(bytes);
            new Transaction().Decode(ref reader, default);
        });
    }

    private static void Write(StoreKit kit, Transaction t, byte[] content, int offset, int length)
    {
        new Random(offset + length).NextBytes(content.AsSpan(offset, length));
        BufferSegment data = kit.Data(content[offset..(offset + length)]);
        t.Write(C, O, offset, data);
        data.Buffer!.Release();
    }
}
