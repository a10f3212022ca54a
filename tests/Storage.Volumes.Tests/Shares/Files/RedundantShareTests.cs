using Xunit;
using static Storage.Files.Tests.ShareCalls;

namespace Storage.Files.Tests;

/// <summary>One lost block costs a share of the second format at most the files whose data it has.</summary>
public sealed class RedundantShareTests
{
    private const int Block = FileLimits.BlockBytes;

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void NoBlockOfMetadataIsNeededAlone(bool loses) => ShareBench.Run(1, async bench =>
        {
            CrashableVolume sound = await MakeAsync(bench);
            List<string> expected = await SampleShare.DescribeAsync(await bench.MountAsync(sound.Crash()));
            long[] blocks = [.. MetadataOf(sound)];
            Assert.InRange(blocks.Length, 25, 100);
            foreach (long block in blocks)
            {
                CrashableVolume volume = sound.Crash();
                if (loses)
                {
                    volume.Lost.Add(block);
                }
                else
                {
                    volume.Flip((block * Block) + (block % 2 == 0 ? 5 : 40));
                }

                ShareFileSystem share = await bench.MountAsync(volume);
                Assert.Equal(expected, await SampleShare.DescribeAsync(share));
                await share.MakeAsync(Top, "new", bench.Bytes(3000));
                await share.UnmountAsync();

                (long, long)[] lost = [(block * Block, (block + 1) * Block)];
                await UnusedSpace.RepairAsync(new(volume), bench.Time, lost);
                Assert.Empty(volume.Lost);
                await (loses ? bench.ExpectSoundAsync(volume) : Task.CompletedTask);
            }
        });

    [Fact]
    public void ASalvageLosesNothingByALostBlockOfTheLog() => ShareBench.Run(1, async bench =>
        {
            CrashableVolume sound = await MakeAsync(bench);
            List<string> expected = await SampleShare.DescribeAsync(await bench.MountAsync(sound.Crash()));
            foreach (long block in LogOf(sound))
            {
                (CrashableVolume volume, CrashableVolume copy) = (sound.Crash(), bench.NewVolume());
                volume.Lost.Add(block);

                Assert.Empty((await ShareSalvage.RunAsync(new(volume), new(copy), bench.Time, bench.Random)).Losses);

                Assert.Equal(expected, await SampleShare.DescribeAsync(await bench.MountAsync(copy)));
            }
        });

    [Fact]
    public void ABatchThatIsLostWithItsParityIsNotTakenForTheEndOfTheLog() => ShareBench.Run(1, async bench =>
        {
            CrashableVolume volume = await MakeAsync(bench);
            volume.Lost.UnionWith(LogOf(volume).SkipLast(1).TakeLast(2));

            await Assert.ThrowsAsync<ShareDamagedException>(() => bench.MountAsync(volume));
            await Assert.ThrowsAsync<ShareDamagedException>(() => ShareFileSystem.ProbeAsync(new(volume), bench.Time));
        });

    [Fact]
    public void ALostPageOfSmallFilesCostsOnlyThoseAndEndsWithTheirRemoval() => ShareBench.Run(1, async bench =>
        {
            CrashableVolume sound = await MakeAsync(bench);
            PagePointer[] single = [.. SampleShare.LeavesOf(sound).Where(leaf => leaf.Copy == 0)];
            Assert.InRange(single.Length, 2, 5);
            foreach (PagePointer leaf in single)
            {
                CrashableVolume volume = sound.Crash();
                byte[] page = volume.Peek(leaf.Block * Block, TreePage.Bytes);
                volume.Lost.Add(leaf.Block + 1);
                string[] hit =
                [
                    .. Enumerable
                        .Range(0, 30)
                        .Where(i => page.AsSpan().IndexOf(SampleShare.Pattern(2000, i)) >= 0)
                        .Select(i => $"{i}"),
                ];
                Assert.Superset(
                    hit.Select(name => $"/folder/small/{name}").ToHashSet(),
                    (await bench.CheckAsync(volume)).DamagedPaths.ToHashSet()
                );

                ShareFileSystem share = await bench.MountAsync(volume);
                ulong small = await share.FindAsync(await share.FindAsync(Top, "folder"), "small");
                for (int i = 0; i < 30; i++)
                {
                    FileResult<byte[]> read = await share.ReadAsync(await share.FindAsync(small, $"{i}"));
                    Assert.Equal(hit.Contains($"{i}") ? FileError.Io : FileError.None, read.Error);
                    Assert.Equal(read.IsOk ? SampleShare.Pattern(2000, i) : [], read.Value);
                }

                await share.MakeAsync(Top, "new", bench.Bytes(3000));
                Assert.Equal(FileError.None, await share.ResizeAsync(await share.FindAsync(small, hit[0]), 0));
                foreach (string name in hit[1..])
                {
                    Assert.Equal(FileError.None, await share.RemoveAsync(small, name));
                }

                CrashableVolume crashed = volume.Crash();
                await (await bench.MountAsync(crashed)).UnmountAsync();
                await bench.ExpectSoundAsync(crashed);
                await share.UnmountAsync();
                await UnusedSpace.RepairAsync(new(volume), bench.Time, [(0, volume.Size)]);
                Assert.Empty(volume.Lost);
            }
        });

    [Fact]
    public void AShareOfTheFirstFormatGetsItsCopiesOnceItMayAndSurvivesCrashesMeanwhile() =>
        ShareBench.Run(1, async bench =>
        {
            CrashableVolume volume = await SampleShare.MakeAsync(bench);
            ShareFileSystem share = await bench.MountAsync(volume);
            List<string> expected = await SampleShare.DescribeAsync(share);
            await bench.SettleAsync(share);
            Assert.False(SampleShare.SuperblockOf(volume).IsRedundant);
            Assert.All(SampleShare.LeavesOf(volume), leaf => Assert.Equal(0, leaf.Copy));
            var images = new List<CrashableVolume>();
            volume.Changing += () => images.Add(volume.Crash());

            bench.IsRedundant = true;
            share.Tick();
            await share.Parts.Copies.Work.Ended;
            await share.UnmountAsync();

            Assert.True(SampleShare.SuperblockOf(volume).IsRedundant);
            CrashableVolume damaged = volume.Crash();
            damaged.Lost.Add(SampleShare.LeavesOf(volume)[0].Block);
            foreach (CrashableVolume image in images.Append(damaged))
            {
                Assert.Equal(expected, await SampleShare.DescribeAsync(await bench.MountAsync(image)));
            }
        });

    // The log ends with a batch of several blocks, and one of a single block.
    private static async Task<CrashableVolume> MakeAsync(ShareBench bench)
    {
        bench.IsRedundant = true;
        CrashableVolume volume = await SampleShare.MakeAsync(bench);
        using ShareFileSystem share = await bench.MountAsync(volume);
        (
            await share.Extended.SetAsync(
                Root,
                await share.FindAsync(Top, "folder"),
                Name("a"),
                bench.Bytes(9000),
                null
            )
        ).Ok();
        await share.MakeAsync(Top, "empty");
        return volume;
    }

    // From the checkpoint up to the first block that was never written.
    private static IEnumerable<long> LogOf(CrashableVolume volume)
    {
        long first = (ShareLayout.Ring + SampleShare.SuperblockOf(volume).Log.Position) / Block;
        long end = Enumerable.InfiniteSequence(first, 1).First(block => !volume.Blocks.ContainsKey(block));
        return Enumerable.Sequence(first, end, 1);
    }

    private static IEnumerable<long> MetadataOf(CrashableVolume volume) =>
        SampleShare
            .LeavesOf(volume)
            .Where((leaf, i) => leaf.Copy != 0 || i == 0)
            .Append(SampleShare.SuperblockOf(volume).Root)
            .SelectMany(page => (long[])[page.Block, page.Copy])
            .SelectMany(first => Enumerable.Sequence(first, first + TreePage.Blocks - 1, 1))
            .Concat(LogOf(volume))
            .Concat([ShareLayout.FirstSuperblock / Block, ShareLayout.SecondSuperblock / Block]);
}
