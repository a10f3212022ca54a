using Xunit;
using static Storage.Files.Tests.ShareCalls;

namespace Storage.Files.Tests;

/// <summary>What a salvage gets out of a share that has lost whole objects.</summary>
public sealed class LostObjectTests
{
    private const int BlockBytes = FileLimits.BlockBytes;
    private const int Order = 18;
    private const int ObjectBlocks = (1 << Order) / BlockBytes;

    private static readonly long[] s_superblocks = [0, ShareLayout.SecondSuperblock >> Order];

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void EachObjectCostsOnlyWhatLayInIt(bool losesSuperblocks) => ShareBench.Run(1, async bench =>
        {
            (CrashableVolume sound, Dictionary<string, byte[]> files) = await PopulateAsync(bench, Order);
            ShareSuperblock superblock = SampleShare.SuperblockOf(sound);
            foreach (long lost in sound.Blocks.Keys.Select(block => block / ObjectBlocks).Distinct().Order())
            {
                CrashableVolume volume = Lose(sound, losesSuperblocks ? [lost, .. s_superblocks] : [lost]);
                (ShareSalvageReport report, Dictionary<string, byte[]> saved) = await SalvageAsync(bench, volume);
                string said = string.Join('\n', report.Losses);
                byte[] gone = sound.Peek(lost << Order, 1 << Order);

                // The log holds every change of this share, so only its data has no second place.
                foreach ((string name, byte[] data) in files)
                {
                    Assert.True(
                        saved.GetValueOrDefault(name)?.SequenceEqual(data) == true
                            || (
                                gone.AsSpan().IndexOf(data.AsSpan(^500..)) >= 0
                                || gone.AsSpan().IndexOf(data.AsSpan(..500)) >= 0
                            ) && (said.Contains($"of /{name},", StringComparison.Ordinal) || IsLiveLog(lost))
                            || (name.StartsWith("late", StringComparison.Ordinal) && IsLiveLog(lost))
                            || (losesSuperblocks && HasPages(lost) && said.Contains("older", StringComparison.Ordinal)),
                        $"object {lost} costs {name}: {said}"
                    );
                }

                Assert.True(saved.Keys.All(files.ContainsKey) || said.Contains("older"), $"object {lost}: {said}");
                Assert.True(!IsLiveLog(lost) || said.Contains(TreeRebuild.MissingChanges), $"object {lost}: {said}");
            }

            bool IsLiveLog(long index) =>
                index >= (ShareLayout.Ring + superblock.Log.Position) >> Order && index < superblock.Layout.FirstZone;

            bool HasPages(long index) =>
                SampleShare.LeavesOf(sound).Append(superblock.Root).Any(page => page.Block / ObjectBlocks == index);
        });

    [Theory]
    [InlineData(22, 32 << 20)]
    [InlineData(16, 32 << 20)]
    [InlineData(22, 2L << 30)]
    public void TheNewestTreeIsFoundWithoutSuperblocksAndLog(int orderOfCopy, long sizeOfCopy) =>
        ShareBench.Run([1, 2, 3], async (bench, seed) =>
        {
            (CrashableVolume sound, Dictionary<string, byte[]> files) = await PopulateAsync(bench, 22);
            ShareFileSystem share = await bench.MountAsync(sound);
            await share.Parts.Store.CheckpointAsync();
            (await share.WriteAsync(await share.FindAsync(Top, "1"), 0, files["1"] = bench.Bytes(2000))).Ok();
            if (seed > 1)
            {
                await share.Parts.Store.CheckpointAsync();
                Assert.Equal(FileError.None, await share.RemoveAsync(Top, "2"));
                files.Remove("2");
            }

            await share.UnmountAsync();
            CrashableVolume copy = bench.NewVolume(orderOfCopy, sizeOfCopy);
            sound.Blocks.ToList().ForEach(block => copy.Blocks.Add(block.Key, block.Value));
            copy.Lost.UnionWith(Enumerable.Sequence(0L, ((8 << 20) / BlockBytes) - 1, 1));

            (ShareSalvageReport report, Dictionary<string, byte[]> saved) = await SalvageAsync(bench, copy);

            Assert.StartsWith("both superblocks", Assert.Single(report.Losses));
            Assert.Equal(files, saved);
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void TheLogIsReplayedWithoutSuperblocksOnlyIfItIsNewerThanTheTree(bool losesItsEnd) =>
        ShareBench.Run(1, async bench =>
        {
            (CrashableVolume volume, Dictionary<string, byte[]> files) = await PopulateAsync(bench, Order);
            long end = SampleShare.SuperblockOf(volume).Log.Position;
            ShareFileSystem share = await bench.MountAsync(volume);
            (await share.WriteAsync(await share.FindAsync(Top, "1"), 0, files["1"] = bench.Bytes(2000))).Ok();
            await (losesItsEnd ? share.UnmountAsync() : Task.CompletedTask);
            volume = Lose(volume, s_superblocks);
            volume.Lost.UnionWith(losesItsEnd ? BlocksOfRing(volume, end, long.MaxValue) : []);

            Assert.Equal(files, (await SalvageAsync(bench, volume)).Files);
        });

    [Fact]
    public void LeavesAreFoundWithoutTheirRootAndTheOldLog() => ShareBench.Run(1, async bench =>
        {
            (CrashableVolume volume, Dictionary<string, byte[]> files) = await PopulateAsync(bench, Order);
            ShareSuperblock superblock = SampleShare.SuperblockOf(volume);
            volume.Lost.UnionWith([superblock.Root.Block, superblock.Root.Copy]);
            volume.Lost.UnionWith(BlocksOfRing(volume, 0, superblock.Log.Position));

            (ShareSalvageReport report, Dictionary<string, byte[]> saved) = await SalvageAsync(bench, volume);

            Assert.Contains(report.Losses, loss => loss.Contains("may be older", StringComparison.Ordinal));
            Assert.All(files, file => Assert.Equal(file.Value, saved[file.Key]));
        });

    [Fact]
    public void ChangesBehindALostBatchAreSaved() => ShareBench.Run(1, async bench =>
        {
            (CrashableVolume volume, Dictionary<string, byte[]> files) = await PopulateAsync(bench, Order);
            volume.Lost.Add((ShareLayout.Ring + SampleShare.SuperblockOf(volume).Log.Position) / BlockBytes);

            (ShareSalvageReport report, Dictionary<string, byte[]> saved) = await SalvageAsync(bench, volume);

            Assert.EndsWith(TreeRebuild.MissingChanges, report.Losses[0]);
            Assert.Equal(files["late 2"], saved["late 2"]);
        });

    private static long[] BlocksOfRing(CrashableVolume volume, long from, long to) =>
        [
            .. volume.Blocks.Keys.Where(block =>
                (block * BlockBytes) - ShareLayout.Ring is var at
                && at >= from
                && at < Math.Min(to, ShareLayout.ShortestRing)
            ),
        ];

    // It leaves several checkpoints, and three files that only the log knows.
    private static async Task<(CrashableVolume, Dictionary<string, byte[]>)> PopulateAsync(ShareBench bench, int order)
    {
        CrashableVolume volume = bench.NewVolume(order);
        using ShareFileSystem share = await bench.MountAsync(volume);
        var files = new Dictionary<string, byte[]>();
        for (int i = 0; i < 90; i++)
        {
            await share.MakeAsync(Top, $"{i}", files[$"{i}"] = bench.Bytes(i % 10 == 0 ? 60_000 : 2000));
            if (i % 30 == 29)
            {
                (await share.WriteAsync(await share.FindAsync(Top, "1"), 0, files["1"] = bench.Bytes(2000))).Ok();
                Assert.Equal(FileError.None, await share.RemoveAsync(Top, $"{i - 25}"));
                files.Remove($"{i - 25}");
                await bench.SettleAsync(share);
            }
        }

        for (int i = 0; i < 3; i++)
        {
            await share.MakeAsync(Top, $"late {i}", files[$"late {i}"] = bench.Bytes(2000));
        }

        return (volume, files);
    }

    private static CrashableVolume Lose(CrashableVolume sound, long[] objects)
    {
        CrashableVolume volume = sound.Crash();
        volume.Lost.UnionWith(
            objects.SelectMany(index => Enumerable.Range(0, ObjectBlocks).Select(i => (index * ObjectBlocks) + i))
        );
        return volume;
    }

    // Returns the regular files of the root directory.
    private static async Task<(ShareSalvageReport Report, Dictionary<string, byte[]> Files)> SalvageAsync(
        ShareBench bench,
        CrashableVolume from
    )
    {
        CrashableVolume to = bench.NewVolume();
        ShareSalvageReport report = await ShareSalvage.RunAsync(new(from), new(to), bench.Time, bench.Random);
        await bench.ExpectSoundAsync(to);
        using ShareFileSystem copy = await bench.MountAsync(to);
        var files = new Dictionary<string, byte[]>();
        foreach (ListedFile entry in (await copy.ListAsync(Top)).Where(entry => !entry.File.IsDirectory))
        {
            files[Text(entry.Name)] = (await copy.ReadAsync(entry.File.Number)).Ok();
        }

        return (report, files);
    }
}
