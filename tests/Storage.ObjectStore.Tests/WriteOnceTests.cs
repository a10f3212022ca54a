using Storage.ObjectStore.Disk;
using Xunit;

namespace Storage.ObjectStore.Tests;

public sealed class WriteOnceTests
{
    private const int BlockBytes = ScatteredObject.BlockBytes;
    private static readonly DiskStoreOptions s_always = StoreKit.Small with { WritesOnceAtAnyLoad = true };

    [Theory]
    [InlineData("busy flash", true)]
    [InlineData("quiet flash", false)]
    [InlineData("hard disk", false)]
    [InlineData("journal elsewhere", false)]
    [InlineData("nearly full", false)]
    [InlineData("not allowed", false)]
    public void OnlyBusyFlashWithRoomWritesOnce(string circumstance, bool expected)
    {
        DiskStoreOptions options = StoreKit.Small with
        {
            SeparateJournal = circumstance == "journal elsewhere",
            CheckpointBytes = 768 << 10,
        };
        using var kit = new StoreKit(options, inMemory: true)
        {
            AccessTime = TimeSpan.FromMilliseconds(circumstance == "hard disk" ? 5 : 0.2),
        };
        ScatteredObject target = Open(kit);
        target.Store.MayWriteOnce = circumstance != "not allowed";
        target.Store.WithholdSpace(circumstance == "nearly full" ? target.Store.Usage.TotalBytes * 9 / 10 : 0);
        for (int write = 0; write < 1200; write++)
        {
            target.Write(write % 16);
            kit.Loop.RunFor(TimeSpan.FromMilliseconds(circumstance == "quiet flash" ? 5 : 0.5));
        }

        Assert.Equal(expected, target.Store.WrittenOnceBytes > 0);
        target.VerifyAndClose();
    }

    [Theory]
    [InlineData(false, 2, true)]
    [InlineData(true, 4, false)]
    [InlineData(true, 12, true)]
    public void FlashThatFlushesForEachCommitKeepsTheSmallestCommitsInTheJournal(
        bool flushes,
        int blocksAtOnce,
        bool expected
    )
    {
        DiskStoreOptions options = StoreKit.Small with { FlushesForEachCommit = flushes, CheckpointBytes = 768 << 10 };
        using var kit = new StoreKit(options, inMemory: true) { AccessTime = TimeSpan.FromMilliseconds(0.2) };
        ScatteredObject target = Open(kit);
        for (int commit = 0; commit < 400; commit++)
        {
            for (int write = 0; write < blocksAtOnce; write++)
            {
                target.Write((commit + write) % 16);
            }

            kit.Loop.RunFor(TimeSpan.FromMilliseconds(1.5));
        }

        Assert.Equal(expected, target.Store.WrittenOnceBytes > 0);
        target.VerifyAndClose();
    }

    [Fact]
    public void TheBlocksOfACommitTakeOneWriteBesideOnePageOfTheJournal()
    {
        using var kit = new StoreKit(s_always);
        ScatteredObject target = Open(kit);
        target.WriteEvery(2);
        Assert.Equal(
            [(8 * BlockBytes, 0), (BlockBytes, 0)],
            kit.Device!.Log.Select(write => (write.Data!.Length, write.Issued))
        );
        target.VerifyAndClose();
    }

    [Fact]
    public void OnADiskThatFlushesTheyShareOneFlushThatBeginsAfterBoth()
    {
        using var kit = new StoreKit(s_always with { FlushesForEachCommit = true });
        ScatteredObject target = Open(kit);
        ulong before = target.Store.DurableTransactions;
        target.Write(3);
        Assert.True(kit.RunUntil(() => target.Store.DurableTransactions > before));
        Assert.Equal(
            [(BlockBytes, false, 0), (BlockBytes, false, 0), (0, false, 2)],
            kit.Device!.Log.Select(one => (one.Data?.Length ?? 0, one.Durable, one.Issued))
        );
        target.VerifyAndClose();
    }

    [Fact]
    public void ACommitWaitsForASideWriteThatEndsAfterTheJournals()
    {
        using var kit = new StoreKit(s_always with { SeparateJournal = true }) { AccessTime = TimeSpan.FromSeconds(1) };
        ScatteredObject target = Open(kit);
        ulong before = target.Store.DurableTransactions;
        for (int block = 0; block < 2; block++)
        {
            target.Write(block);
            kit.Loop.RunFor(TimeSpan.FromMilliseconds(100));
        }

        Assert.Same(kit.JournalImage, Assert.Single(kit.Device!.Log).Image);
        Assert.Equal(before, target.Store.DurableTransactions);
        kit.Settle();
        Assert.Equal(before + 2, target.Store.DurableTransactions);
        target.VerifyAndClose();
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void ALastCommitWhoseSideWriteIsTornOrUnreadableLeavesTheOldBlock(bool isUnreadable)
    {
        using var kit = new StoreKit(s_always);
        ScatteredObject target = Open(kit);
        byte[] old = [.. target.Content];
        target.Write(3);
        kit.Settle();
        int sector = (int)kit.Device!.Log[0].Offset + 512;
        kit.Unreadable.AddRange(isUnreadable ? [sector] : []);
        kit.Image.AsSpan(sector, isUnreadable ? 0 : 512).Clear();
        Restart(kit, target);
        Assert.NotEqual(0ul, target.Store.JournalDamage.TornAt);
        old.CopyTo(target.Content, 0);
        target.VerifyAndClose();
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void ARottenSideWriteOfAnEarlierCommitIsADamagedBlock(bool isNextTorn)
    {
        using var kit = new StoreKit(s_always);
        ScatteredObject target = Open(kit);
        for (int block = 0; block < 2; block++)
        {
            target.Write(block);
            kit.Settle();
        }

        kit.Image[kit.Device!.Log[0].Offset] ^= 1;
        kit.Image.AsSpan((int)kit.Device.Log[^1].Offset + 64, isNextTorn ? BlockBytes - 64 : 0).Clear();
        Restart(kit, target);
        Assert.Equal(
            ReadStatus.ChecksumMismatch,
            kit.Read(target.Store, ScatteredObject.Collection, ScatteredObject.Id, 0, BlockBytes).Status
        );
        target.Write(0, 2);
        target.VerifyAndClose();
    }

    [Fact]
    public void WriteBackLeavesTheSideWritesOfTheLastCommitAlone()
    {
        using var kit = new StoreKit(s_always, WriteBackPlace.InPlace) { AccessTime = TimeSpan.FromMilliseconds(1) };
        ScatteredObject target = Open(kit);
        target.Write(3);
        target.Store.MayWriteOnce = false;
        target.Write(3);
        kit.Settle();
        target.Store.RequestCheckpoint();
        Assert.True(kit.RunUntil(() => kit.Device!.Log.Exists(write => !write.Durable)));
        Restart(kit, target);
        Assert.Equal(default, target.Store.JournalDamage);
        target.VerifyAndClose();
    }

    private static ScatteredObject Open(StoreKit kit)
    {
        var target = new ScatteredObject(kit, kit.Open(record: true), 16);
        target.Store.MayWriteOnce = true;
        kit.Device!.Log.Clear();
        return target;
    }

    private static void Restart(StoreKit kit, ScatteredObject target)
    {
        target.Store.Abandon();
        kit.Settle();
        target.Store = kit.Open();
    }
}
