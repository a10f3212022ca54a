using Storage.Tests.Kit.Tools;
using Xunit;
using static Storage.Files.Tests.ShareCalls;

namespace Storage.Files.Tests;

public sealed class FileScaleTests
{
    [Fact]
    [Sweep]
    public void MemoryAndReplayDoNotGrowWithTheNumberOfFiles()
    {
        int files = Effort.IsFull ? 1_000_000 : 20_000;
        ShareBench.Run(1, async bench =>
        {
            const int CachedPages = 32;
            CrashableVolume volume = bench.NewVolume(22, Math.Max(FileLimits.SmallestShare, files * 512L));
            var cache = new PageCache(CachedPages, CachedPages);
            ShareFileSystem share = await bench.MountAsync(volume, bench.Options(cache));

            // Writers wait at twice the pages at which a checkpoint begins, and as many may be on their way.
            long dirtyPages = 2 * Math.Max(48, volume.Size / 64 / TreePage.Bytes);
            long most = 0;
            volume.Changing += () => most = Math.Max(most, cache.Bytes / TreePage.Bytes);
            await share.MakeManyAsync(Top, Enumerable.Range(0, files).Select(i => $"file{i}"));
            Assert.Equal(files, (await share.ListAsync(Top)).Count);
            Assert.InRange(Math.Max(most, cache.Bytes / TreePage.Bytes), CachedPages, CachedPages + dirtyPages + 8);

            CrashableVolume image = volume.Crash();
            ShareFileSystem again = await bench.MountAsync(image);
            Assert.InRange(image.Reads, 4, 40 + dirtyPages);
            int reads = image.Reads;
            await again.FindAsync(Top, "file777");
            Assert.InRange(image.Reads - reads, 1, 6);
            share.Dispose();
            Assert.Equal(0, cache.Bytes);
            await bench.ExpectSoundAsync(image);
        });
    }

    [Fact]
    public void FilesOfOneBlockFillTheirPagesAndAListingDoesNotReadThem() => ShareBench.Run(1, async bench =>
        {
            const int Files = 600;
            CrashableVolume volume = bench.NewVolume();
            ShareFileSystem share = await bench.MountAsync(volume);
            for (int i = 0; i < Files; i++)
            {
                await share.MakeAsync(Top, $"{i}", bench.Bytes(4096));
            }

            await share.UnmountAsync();
            Assert.InRange(SampleShare.LeavesOf(volume).Count, Files / 3, (Files / 3) + 12);
            share = await bench.MountAsync(volume);
            int before = volume.Reads;
            Assert.Equal(Files, (await share.ListAsync(Top)).Count);
            Assert.InRange(volume.Reads - before, 1, 10);
        });

    [Theory]
    [InlineData(1)]
    [InlineData(-1)]
    public void KeysThatComeInOrderBehindAFullPageFillTheirPages(int direction)
    {
        const int Keys = 4000;
        var tree = new PageTree(new PageCache(), new TreeNode(new TreePage(), 0));
        var value = new byte[100];
        for (ulong i = 0; tree.Root.Page.HasRoomFor(17, value.Length); i++)
        {
            tree.Put(TreeKeys.Of(1, KeyKind.Extent, i), value, record: 0);
        }

        for (int i = 0; i < Keys; i++)
        {
            tree.Put(TreeKeys.Of(2, KeyKind.Extent, (ulong)(Keys + (direction * i))), value, record: 0);
        }

        Assert.InRange(tree.DirtyPages, 1, 3 * Keys * 121 / TreePage.Bytes);
    }

    [Fact]
    public void ALargeFileThatIsWrittenInRandomOrderEndsWithOneExtentForEachZone() => ShareBench.Run(1, async bench =>
        {
            const int Zones = 3;
            const int Piece = 16 << 10;
            ShareFileSystem share = await bench.MountAsync(bench.NewVolume(22, 64 << 20));
            ulong file = await share.MakeAsync(Top, "image");
            int[] pieces = [.. Enumerable.Range((4 << 20) / Piece, Zones * (4 << 20) / Piece)];
            bench.Random.Shuffle(pieces);
            byte[] data = bench.Bytes(Piece);
            foreach (int[] some in pieces.Chunk(16))
            {
                await Task.WhenAll(some.Select(async i => (await share.WriteAsync(file, (long)i * Piece, data)).Ok()));
            }

            Assert.Equal(Zones, await share.Parts.Store.ScanAsync(TreeKeys.Of(file, KeyKind.Extent)).CountAsync());
        });

    [Fact]
    public void ASmallFileCostsTwoWritesAndParallelCreationsShareBatches() => ShareBench.Run(1, async bench =>
        {
            CrashableVolume volume = bench.NewVolume();
            ShareFileSystem share = await bench.MountAsync(volume);
            int before = volume.Writes;
            await share.MakeAsync(Top, "blocks", bench.Bytes(4097));
            Assert.Equal(before + 3, volume.Writes);
            await share.MakeAsync(Top, "inline", bench.Bytes(4096));
            Assert.Equal(before + 5, volume.Writes);
            await share.MakeManyAsync(Top, Enumerable.Range(0, 64).Select(i => $"{i}"));
            Assert.InRange(volume.Writes, before + 6, before + 9);
        });
}
