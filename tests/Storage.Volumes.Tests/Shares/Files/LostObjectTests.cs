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
    public void ALogThatHasWrappedIsReplayedWithoutSuperblocksInAShareThatHasGrown() => ShareBench.Run(1, async bench =>
        {
            CrashableVolume volume = bench.NewVolume(Order);
            ShareFileSystem share = await bench.MountAsync(volume);
            var files = new Dictionary<string, byte[]>();
            for (int i = 0; SampleShare.SuperblockOf(volume)?.Log.Position is not > ShareLayout.ShortestRing; i++)
            {
                await share.MakeAsync(Top, $"{i}", files[$"{i}"] = bench.Bytes(4096));
                if (volume.Blocks.ContainsKey((ShareLayout.Ring + ShareLayout.ShortestRing - 1) / BlockBytes))
                {
                    await ExpectSavedAsync();
                    await (i % 4 == 0 ? share.Parts.Store.CheckpointAsync() : Task.CompletedTask);
                }
            }

            await share.MakeAsync(Top, "last", files["last"] = bench.Bytes(4096));
            await ExpectSavedAsync();

            async Task ExpectSavedAsync()
            {
                CrashableVolume grown = volume.Crash();
                grown.Lost.UnionWith([0, ShareLayout.SecondSuperblock / BlockBytes]);
                grown.Size = 1 << 30;
                Assert.Equal(files, (await SalvageAsync(bench, grown)).Files);
            }
        });

    [Fact]
    public void ALostBranchBelowTheRootCostsNoFile() => ShareBench.Run(1, async bench =>
        {
            CrashableVolume volume = bench.NewVolume(22, 64 << 20);
            ShareFileSystem share = await bench.MountAsync(volume);
            string[] names = [.. Enumerable.Range(0, 3000).Select(i => $"{i}".PadLeft(250, 'n'))];
            await share.MakeManyAsync(Top, names);
            await share.UnmountAsync();
            ShareSuperblock superblock = SampleShare.SuperblockOf(volume);
            var root = new TreePage();
            volume.Peek(superblock.Root.Block * BlockBytes, TreePage.Bytes).CopyTo(root.Memory, 0);
            Assert.True(root.TryParse(level: 2));
            var branch = PagePointer.Read(root.ValueAt(root.Count - 1));
            volume.Lost.UnionWith([branch.Block, branch.Copy]);
            long ringEnd = ShareLayout.Ring + superblock.Layout.RingBytes;
            volume.Poke(ShareLayout.Ring, new byte[ringEnd - ShareLayout.Ring]);

            (ShareSalvageReport report, Dictionary<string, byte[]> saved) = await SalvageAsync(bench, volume);

            Assert.Contains(report.Losses, loss => loss.Contains("may be older", StringComparison.Ordinal));
            Assert.Equal(names.Order(), saved.Keys.Order());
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

    [Fact]
    public void ARepairDiscardsAllThatIsUnusedAndNothingElse() => ShareBench.Run(1, async bench =>
        {
            (CrashableVolume volume, Dictionary<string, byte[]> files) = await PopulateAsync(bench, Order);
            ShareSuperblock superblock = SampleShare.SuperblockOf(volume);
            long[] old = BlocksOfRing(volume, 0, superblock.Log.Position);
            volume.Size += 1 << 20;
            volume.Lost.UnionWith([0, 1, .. old, FileLimits.SmallestShare / BlockBytes]);
            volume.Lost.UnionWith(
                Enumerable
                    .Sequence(superblock.Layout.FirstZone * ObjectBlocks, volume.Blocks.Keys.Max() + 100, 1)
                    .Where(block => !volume.Blocks.ContainsKey(block))
            );

            await UnusedSpace.RepairAsync(new(volume), bench.Time, [(0, volume.Size)]);

            Assert.Empty(volume.Lost);
            await bench.ExpectSoundAsync(volume);
            (ShareSalvageReport report, Dictionary<string, byte[]> saved) = await SalvageAsync(bench, volume);
            Assert.Empty(report.Losses);
            Assert.Equal(files, saved);
        });

    [Fact]
    public void ARepairChangesNothingIfTheLiveLogIsLost() => ShareBench.Run(1, async bench =>
        {
            (CrashableVolume volume, _) = await PopulateAsync(bench, Order);
            volume.Lost.UnionWith([1, (ShareLayout.Ring + SampleShare.SuperblockOf(volume).Log.Position) / BlockBytes]);
            await Assert.ThrowsAsync<ShareDamagedException>(() =>
                UnusedSpace.RepairAsync(new(volume), bench.Time, [(0, volume.Size)])
            );
            Assert.Equal(2, volume.Lost.Count);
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
