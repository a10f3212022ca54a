using Storage.Cluster;
using Storage.ObjectStore.Disk;
using Storage.Reactor;
using Xunit;

namespace Storage.ObjectStore.Tests;

/// <summary>A mount serves before it has written back, so the journal of one start outlives the next ones.</summary>
public sealed class RemountTests
{
    private const int Length = 256 << 10;
    private static readonly CollectionId s_collection = new(new PgId(1, 0));
    private static readonly ObjectId s_object = new("object", 42);

    [Theory]
    [Trait("Length", "long")]
    [InlineData(1, WriteBackPlace.InPlace, false)]
    [InlineData(2, WriteBackPlace.NewSpace, false)]
    [InlineData(3, WriteBackPlace.Adaptive, true)]
    public void AcknowledgedWritesSurviveOneLossOfPowerAfterAnother(
        int seed,
        WriteBackPlace place,
        bool separateJournal
    )
    {
        var random = new Random(seed);
        using var kit = new StoreKit(StoreKit.Small with { SeparateJournal = separateJournal }, place, inMemory: true);
        byte[] expected = new byte[Length];
        DiskObjectStore store = kit.Open();
        var transaction = new Transaction();
        transaction.CreateCollection(s_collection);
        Write(0, Length);
        kit.Close(store);

        int mountsWithJournal = 0;
        for (int life = 0; life < 25; life++)
        {
            store = kit.Open(record: true);
            mountsWithJournal += store.JournalBytesInUse > 0 ? 1 : 0;
            (byte[] data, byte[] journal) = (kit.Image.ToArray(), kit.JournalImage.ToArray());
            kit.Device!.Log.Clear(); // what the mount wrote is durable
            Assert.Equal(expected, kit.Read(store, s_collection, s_object, 0, Length).Data);
            for (int writes = random.Next(6); writes > 0; writes--)
            {
                Write(random.Next(60) * 4096, random.Next(2) == 0 ? 4096 : random.Next(1, 9000));
            }

            for (int pass = random.Next(30); pass > 0; pass--)
            {
                kit.Loop.Step();
            }

            List<DeviceOperation> log = [.. kit.Device.Log];
            store.Abandon();
            kit.Settle();
            data.CopyTo(kit.Image, 0);
            journal.CopyTo(kit.JournalImage, 0);
            DeviceOperation.Crash(kit.Image, log, log.Count, random);
            DeviceOperation.Crash(kit.JournalImage, log, log.Count, random);
        }

        store = kit.Open();
        Assert.Equal(expected, kit.Read(store, s_collection, s_object, 0, Length).Data);
        Assert.True(kit.RunUntil(() => store.JournalBytesInUse == 0), "nothing wrote back after the mount");
        kit.AssertSound(store, "at the end");
        kit.Close(store);
        Assert.InRange(mountsWithJournal, 10, 25);
        kit.AssertNoLeaks();

        void Write(int offset, int length)
        {
            random.NextBytes(expected.AsSpan(offset, length));
            BufferSegment content = kit.Data(expected[offset..(offset + length)]);
            transaction.Write(s_collection, s_object, offset, content);
            content.Buffer!.Release();
            var commits = new CommitLog();
            store.Submit(transaction, commits, 0);
            transaction.Clear();
            Assert.True(kit.RunUntil(() => commits.Committed.Count == 1));
        }
    }
}
