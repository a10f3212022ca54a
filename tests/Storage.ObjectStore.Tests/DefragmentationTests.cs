using Storage.Cluster;
using Storage.ObjectStore.Disk;
using Xunit;

namespace Storage.ObjectStore.Tests;

public sealed class DefragmentationTests
{
    private const int BlockBytes = ScatteredObject.BlockBytes;
    private static readonly CollectionId C = ScatteredObject.Collection;
    private static readonly ObjectId O = ScatteredObject.Id;
    private static readonly ObjectId s_clone = new("clone", 42);
    private static readonly TimeSpan s_seek = TimeSpan.FromMilliseconds(8);

    private static readonly DiskStoreOptions s_options = StoreKit.Small with
    {
        SeparateJournal = true,
        JournalBytes = 8 << 20,
        CheckpointBytes = 4 << 20,
    };

    private static readonly DiskStoreOptions s_eager = s_options with { Defragmentation = DefragmentationMode.Eager };

    [Fact]
    public void ScatteredObjectOnAHardDiskIsPutInOrderOnceItIsLeftAlone()
    {
        using var kit = new StoreKit(s_options) { AccessTime = s_seek };
        var target = new ScatteredObject(kit, kit.Open(), 1024);
        long used = target.Store.Usage.UsedBytes;
        target.WriteEvery(2);
        long runs = target.Runs;
        Assert.InRange(runs, 500, 1024);
        kit.Loop.RunFor(TimeSpan.FromSeconds(20));
        Assert.Equal(runs, target.Runs);
        Assert.InRange(target.Store.FragmentedBytes, 2 << 20, 4 << 20);

        kit.Loop.RunFor(TimeSpan.FromSeconds(60));
        Assert.InRange(target.Runs, 1, 8);
        Assert.Equal((0, used), (target.Store.FragmentedBytes, target.Store.Usage.UsedBytes));
        Assert.InRange(target.Store.DefragmentedBytes, 2 << 20, 4 << 20);
        target.VerifyAndClose();
    }

    [Fact]
    public void ALongReadFindsTheChunksThatWereScatteredBeforeARestart()
    {
        using var kit = new StoreKit(s_options) { AccessTime = s_seek };
        var target = new ScatteredObject(kit, kit.Open(), 1024);
        target.WriteEvery(2);
        kit.Close(target.Store);
        target.Store = kit.Open();
        kit.Read(target.Store, C, O, 0, BlockBytes);
        kit.Loop.RunFor(TimeSpan.FromMinutes(1));
        Assert.InRange(target.Runs, 500, 1024);

        kit.Read(target.Store, C, O, 0, target.Content.Length);
        kit.Loop.RunFor(TimeSpan.FromMinutes(5)); // the first move waits behind the read, and a long pause follows it

        // No small write has measured the disk since the restart, so it counts as flash: a few runs are left alone.
        Assert.InRange(target.Runs, 1, 32);
        target.VerifyAndClose();
    }

    [Fact]
    public void FewScatteredBlocksOnFlashAreLeftAlone()
    {
        using var kit = new StoreKit(s_options, WriteBackPlace.NewSpace);
        var target = new ScatteredObject(kit, kit.Open(), 256);
        target.WriteEvery(8);
        kit.Loop.RunFor(TimeSpan.FromMinutes(1));
        Assert.Equal((64, 0), (target.Runs, target.Store.DefragmentedBytes));
        target.VerifyAndClose();
    }

    [Fact]
    public void FlashIsPutInOrderOnlyWhereItIsReadAtLength()
    {
        using var kit = new StoreKit(s_options with { SeparateJournal = false }, WriteBackPlace.NewSpace);
        var target = new ScatteredObject(kit, kit.Open(), 256);
        for (int block = 0; block < 256; block += 2)
        {
            target.Write(block);
            kit.Loop.RunFor(TimeSpan.FromMilliseconds(1));
        }

        target.Checkpoint();
        kit.Loop.RunFor(TimeSpan.FromMinutes(5));
        Assert.Equal(0, target.Store.DefragmentedBytes);

        kit.Read(target.Store, C, O, 0, 64 * BlockBytes);
        kit.Loop.RunFor(TimeSpan.FromMinutes(5));
        Assert.Equal(64 * BlockBytes, target.Store.DefragmentedBytes);
        target.VerifyAndClose();
    }

    [Fact]
    public void ClientsKeepNineTenthsOfAHardDisk()
    {
        using var kit = new StoreKit(s_options) { AccessTime = s_seek };
        var target = new ScatteredObject(kit, kit.Open(), 1024);
        target.WriteEvery(2);
        kit.Loop.RunFor(TimeSpan.FromSeconds(29));
        int reads = 0;
        TimeSpan span = TimeSpan.FromSeconds(60);
        for (TimeSpan end = kit.Loop.Now + span; kit.Loop.Now < end; reads++)
        {
            kit.Read(target.Store, C, O, reads % 1024 * BlockBytes, BlockBytes);
        }

        Assert.InRange(target.Store.DefragmentedBytes, 256 << 10, 2 << 20);
        Assert.InRange(reads * s_seek / span, 0.9, 1);
        target.VerifyAndClose();
    }

    [Fact]
    public void BlocksThatASnapshotSharesStayShared()
    {
        using var kit = new StoreKit(s_eager, WriteBackPlace.NewSpace) { AccessTime = s_seek };
        var target = new ScatteredObject(kit, kit.Open(), 128);
        target.Submit(transaction => transaction.Clone(C, O, s_clone));
        target.WriteEvery(2);
        long used = target.Store.Usage.UsedBytes;
        kit.Settle();
        Assert.Equal((0, used), (target.Store.DefragmentedBytes, target.Store.Usage.UsedBytes));
        target.VerifyAndClose();
    }

    // The move of eight runs takes nine operations of the disk; something else happens during each of them.
    [Theory]
    [InlineData("clone")]
    [InlineData("write")]
    [InlineData("write and checkpoint")]
    [InlineData("remove")]
    public void WhatHappensDuringAMoveIsKept(string what)
    {
        foreach (int operations in (int[])[0, 4, 8])
        {
            using var kit = new StoreKit(s_eager, WriteBackPlace.NewSpace) { AccessTime = s_seek };
            var target = new ScatteredObject(kit, kit.Open(), 8);
            target.WriteEvery(2);
            kit.Loop.RunFor((s_seek * operations) + (s_seek / 2));
            Assert.Equal(0, target.Store.DefragmentedBytes);
            if (what == "clone")
            {
                target.Submit(transaction => transaction.Clone(C, O, s_clone));
            }
            else if (what == "remove")
            {
                target.Submit(transaction => transaction.Remove(C, O));
                target.Write(0, 8);
            }
            else
            {
                target.Write(3);
            }

            if (what == "write and checkpoint")
            {
                target.Checkpoint();
            }

            kit.Settle();
            target.Checkpoint();
            Assert.Equal(8 * BlockBytes, target.Store.Usage.UsedBytes);
            target.VerifyAndClose();
        }
    }

    [Fact]
    public void DamagedBlockIsNotMovedAndStaysReported()
    {
        using var kit = new StoreKit(s_eager, WriteBackPlace.NewSpace) { AccessTime = s_seek };
        var target = new ScatteredObject(kit, kit.Open(), 8);
        kit.Image[kit.Image.AsSpan().IndexOf(target.Content.AsSpan(BlockBytes, 64))] ^= 1;
        target.WriteEvery(2);
        kit.Settle();
        Assert.Equal((0, 0), (target.Store.DefragmentedBytes, target.Store.FragmentedBytes));
        Assert.Equal(ReadStatus.ChecksumMismatch, kit.Read(target.Store, C, O, BlockBytes, BlockBytes).Status);
        kit.Close(target.Store);
        kit.AssertNoLeaks();
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void CrashAtAnyPointOfAMoveLosesNothing(bool separateJournal)
    {
        using var kit = new StoreKit(
            s_eager with
            {
                SeparateJournal = separateJournal,
            },
            WriteBackPlace.NewSpace,
            discard: true
        );
        var target = new ScatteredObject(kit, kit.Open(record: true), 128);
        target.WriteEvery(2);
        List<DeviceOperation> log = kit.Device!.Log;
        log.Clear();
        byte[] start = kit.Image.ToArray();
        byte[] journal = kit.JournalImage.ToArray();
        string database = Path.Combine(kit.Directory, "db");
        CrashTests.CopyFolder(database, database + "-before");
        Assert.Equal(0, target.Store.DefragmentedBytes);
        kit.Settle();
        Assert.Equal(128 * BlockBytes, target.Store.DefragmentedBytes);
        long checkpoints = target.Store.Checkpoints;
        target.Store.RequestCheckpoint();
        kit.RunUntil(() => target.Store.Checkpoints > checkpoints);
        int checkpointAt = log.Count;
        CrashTests.CopyFolder(database, database + "-after");
        kit.Settle(); // the old units are discarded
        target.Store.Abandon();

        var random = new Random(5);
        for (int point = 0; point <= log.Count; point++)
        {
            start.CopyTo(kit.Image, 0);
            journal.CopyTo(kit.JournalImage, 0);
            DeviceOperation.Crash(kit.Image, log, point, random);
            Directory.Delete(database, recursive: true);
            CrashTests.CopyFolder(database + (point < checkpointAt ? "-before" : "-after"), database);
            target.Store = kit.Open();
            Assert.Equal(point < checkpointAt, target.Runs > 2);
            target.VerifyAndClose();
        }
    }
}
