using Storage.ObjectStore.Disk;
using Xunit;

namespace Storage.ObjectStore.Tests;

public sealed class WriteBackPaceTests
{
    private const int Blocks = 1024;

    private static readonly DiskStoreOptions s_options = StoreKit.Small with
    {
        SeparateJournal = true,
        JournalBytes = 16 << 20,
        CheckpointBytes = 4 << 20,
        CheckpointInterval = TimeSpan.FromSeconds(1),
        Defragmentation = DefragmentationMode.Off,
    };

    [Theory]
    [InlineData(8000, 20, true)]
    [InlineData(8000, 500, false)]
    [InlineData(100, 500, true)]
    public void BlocksReturnToTheirPlacesAsFarAsTheMeasuredDiskKeepsUp(int microseconds, int perSecond, bool inPlace)
    {
        using var kit = new StoreKit(s_options) { AccessTime = TimeSpan.FromMicroseconds(microseconds) };
        var target = new ScatteredObject(kit, kit.Open(), Blocks);
        for (int i = 0; i < 4 * perSecond; i++)
        {
            target.Write(i * 37 % Blocks);
            kit.Loop.RunFor(TimeSpan.FromSeconds(1.0 / perSecond));
        }

        kit.Settle();
        Assert.InRange(target.Store.ScatteredWritesPerSecond * microseconds / 1e6, 0.5, 1.1);
        Assert.Equal(inPlace, target.Runs == 1);
        target.VerifyAndClose();
    }

    [Fact]
    public void BlocksReturnInTheOrderOfTheirPlaces()
    {
        using var kit = new StoreKit(s_options) { AccessTime = TimeSpan.FromMilliseconds(8) };
        var target = new ScatteredObject(kit, kit.Open(record: true), Blocks);
        kit.Device!.Log.Clear();
        for (int i = 0; i < 600; i++)
        {
            target.Write(i * 389 % Blocks);
        }

        kit.Loop.RunFor(TimeSpan.FromSeconds(20));
        long[] places =
        [
            .. from write in kit.Device.Log
            where write.Image == kit.Image && write.Data is not null
            select write.Offset,
        ];
        Assert.Equal(1, target.Runs);
        Assert.InRange(places.Length, 150, 600);
        Assert.Equal(places.Order(), places);
        target.VerifyAndClose();
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AwaitedCheckpointLeavesTheDiskToLargeWrites(bool besideLargeWrite)
    {
        using var kit = new StoreKit(s_options) { AccessTime = TimeSpan.FromMicroseconds(100) };
        var target = new ScatteredObject(kit, kit.Open(record: true), Blocks);
        target.WriteEvery(64); // measures the disk
        for (int block = 0; block < 900; block += 2)
        {
            target.Write(block);
        }

        kit.Loop.RunFor(TimeSpan.FromMilliseconds(100));
        kit.Device!.Log.Clear();
        if (besideLargeWrite)
        {
            target.Write(960, 64);
        }

        target.Checkpoint();
        int writes = kit.Device.Log.Count(write => write.Image == kit.Image && write.Data is not null);
        Assert.InRange(writes, besideLargeWrite ? 1 : 450, besideLargeWrite ? 220 : 450);
        target.VerifyAndClose();
    }

    [Fact]
    public void AwaitedCheckpointDoesNotSeekForEveryBlockOfAHardDisk()
    {
        using var kit = new StoreKit(s_options) { AccessTime = TimeSpan.FromMilliseconds(8) };
        var target = new ScatteredObject(kit, kit.Open(), Blocks);
        TimeSpan before = kit.Loop.Now;
        target.WriteEvery(2); // 512 seeks would take 4 s
        Assert.InRange(kit.Loop.Now - before, TimeSpan.Zero, TimeSpan.FromSeconds(1.5));
        target.VerifyAndClose();
    }
}
