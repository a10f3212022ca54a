using System.Diagnostics;
using Storage.Cluster;
using Storage.ObjectStore.Device;
using Storage.ObjectStore.Disk;
using Storage.ObjectStore.Offline;
using Storage.Tests.Kit.Tools;
using Storage.Wire;
using Xunit;

namespace Storage.ObjectStore.Tests;

/// <summary>A disk that a released build wrote, and was killed over (tests/released), goes on with this one.</summary>
public sealed class ReleasedStoreTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("released-").FullName;

    [Fact]
    [Trait("Length", "long")]
    public void AStoreOfTheFirstReleaseIsWholeAndTakesWhatIsNew()
    {
        Unpack("v1", "osd.0");
        string store = Path.Combine(_folder, "v1", "osd.0");
        StoreCheckReport before = Check(store, _ => { });
        Assert.True(before.Objects > 50 && before.CompressedBlocks > 50 && before.LogRecords > 50, $"{before}");
        DiskObjectStore.Grow(store, 300 << 20);
        StoreCheckReport after = Check(store, opened =>
        {
            var transaction = new Transaction();
            transaction.CreateCollection(new CollectionId(opened.ListCollections()[^1].Group, 1));
            opened.Submit(transaction, null, 0);
        });
        Assert.Equal(before.Collections + 1, after.Collections);
        Assert.Equal((before.Objects, before.Blocks), (after.Objects, after.Blocks));
    }

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    private static StoreCheckReport Check(string folder, Action<DiskObjectStore> first)
    {
        StoreCheckReport? report = null;
        OfflineTests.RunOnLoop(async loop =>
        {
            DiskObjectStore store = await DiskObjectStore.OpenAsync(
                loop,
                BlockDevices.Open(loop, Path.Combine(folder, "block")),
                Path.Combine(folder, "db")
            );
            Assert.Empty((await store.ScrubAsync(_ => Task.CompletedTask))!.Damaged);
            first(store);
            var problems = new List<string>();
            report = await store.CheckAsync(readData: true, repair: false, problems.Add);
            Assert.Empty(problems);
            await store.CloseAsync();
        });
        return report!;
    }

    private void Unpack(string release, string osd)
    {
        string archive = Checkout.PathOf($"tests/released/{release}.tar.xz");
        using Process tar = Process.Start("tar", ["-C", _folder, "-xJf", archive, $"{release}/{osd}"]);
        tar.WaitForExit();
        Assert.Equal(0, tar.ExitCode);
    }
}
