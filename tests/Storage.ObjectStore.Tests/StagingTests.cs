using Storage.ObjectStore.Disk;
using Xunit;

namespace Storage.ObjectStore.Tests;

/// <summary>Large writes that are committed by a copy in the journal, in front of a data disk that lags.</summary>
public sealed class StagingTests
{
    private const int Blocks = 256;
    private const int Large = 16; // blocks

    private static readonly DiskStoreOptions s_options = StoreKit.Small with
    {
        SeparateJournal = true,
        JournalBytes = 4 << 20,
        CheckpointBytes = 4 << 20,
    };

    [Theory]
    [InlineData(true, true, 8, 0, true)]
    [InlineData(true, true, 7, 0, false)]
    [InlineData(true, true, 8, 5, false)]
    [InlineData(true, false, 8, 0, false)]
    [InlineData(false, true, 8, 0, false)]
    public void OnlyAFastDeviceThatHasSmallWritesIsWorn(bool fast, bool allowed, int small, int pause, bool stages)
    {
        using var kit = new StoreKit(s_options with { SeparateJournal = fast });
        ScatteredObject target = Begin(kit, small);
        target.Store.MayStage = allowed;
        kit.Loop.RunFor(TimeSpan.FromSeconds(pause));
        (long inUse, long held) = (target.Store.JournalBytesInUse, target.Store.HeldCommits);
        target.Write(0, Large);
        target.Write(100);
        kit.Settle();
        Assert.Equal(stages, target.Store.JournalBytesInUse - inUse > Large * ScatteredObject.BlockBytes);
        Assert.Equal(stages ? 0 : 2, target.Store.HeldCommits - held);
        target.VerifyAndClose();
    }

    [Fact]
    public void ACommitThatTheDataDiskNeverGotIsReadAndSurvivesAPowerCut()
    {
        using var kit = new StoreKit(s_options) { DurableLag = 1000 };
        ScatteredObject target = Begin(kit);
        byte[] disk = [.. kit.Image];
        target.Write(0, Large);
        AwaitCommit(kit, target);
        Assert.Equal(target.Content, Read(kit, target));

        // A checkpoint would make the disk the only place of the write.
        long checkpoints = target.Store.Checkpoints;
        target.Store.RequestCheckpoint();
        for (int pass = 0; pass < 500; pass++)
        {
            kit.Loop.Step();
        }

        Assert.Equal(checkpoints, target.Store.Checkpoints);
        target.Store.Abandon();
        kit.Settle();
        disk.CopyTo(kit.Image, 0);
        target.Store = kit.Open();
        target.VerifyAndClose();
    }

    [Fact]
    public void ASmallWriteDoesNotReturnToAPlaceThatAStagedWriteHasYetToReach()
    {
        using var kit = new StoreKit(s_options, WriteBackPlace.InPlace) { DurableLag = 1000 };
        ScatteredObject target = Begin(kit);
        target.Write(0, Large);
        target.Write(3);
        AwaitCommit(kit, target);
        target.Checkpoint();
        target.VerifyAndClose();
    }

    [Fact]
    public void TheBacklogRisesUntilLargeWritesAreNoLongerStaged()
    {
        using var kit = new StoreKit(s_options) { DurableLag = 1000 };
        ScatteredObject target = Begin(kit);
        List<byte> backlogs = [];
        for (int i = 0; i < 16; i++)
        {
            target.Write(i * Large, Large);
            AwaitCommit(kit, target);
            backlogs.Add(target.Store.Backlog);
        }

        Assert.Equal((0, 255), (backlogs[0], backlogs[^1]));
        Assert.Equal(backlogs.Order(), backlogs);
        long held = target.Store.HeldCommits;
        target.Write(0, Large);
        AwaitCommit(kit, target);
        Assert.Equal((1 << 20, held + 2), (target.Store.StagedBytes, target.Store.HeldCommits));
        kit.Settle();
        Assert.Equal(0, target.Store.Backlog);
        target.VerifyAndClose();
    }

    private static ScatteredObject Begin(StoreKit kit, int smallWrites = 8)
    {
        var target = new ScatteredObject(kit, kit.Open(), Blocks);
        target.Store.MayStage = true;
        for (int i = 0; i < smallWrites; i++)
        {
            target.Write(200 + i);
        }

        target.Checkpoint();
        return target;
    }

    private static void AwaitCommit(StoreKit kit, ScatteredObject target)
    {
        var log = new CommitLog();
        target.Store.Submit(new Transaction(), log, 1);
        Assert.True(kit.RunUntil(() => log.Committed.Count > 0));
    }

    private static byte[] Read(StoreKit kit, ScatteredObject target) =>
        kit.Read(target.Store, ScatteredObject.Collection, ScatteredObject.Id, 0, target.Content.Length).Data;
}
