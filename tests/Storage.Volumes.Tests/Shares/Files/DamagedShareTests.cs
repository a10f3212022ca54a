using Xunit;
using static Storage.Files.Tests.ShareCalls;

namespace Storage.Files.Tests;

public sealed class DamagedShareTests
{
    private const int BlockBytes = FileLimits.BlockBytes;

    [Theory]
    [InlineData("first superblock", true)]
    [InlineData("second superblock", true)]
    [InlineData("first branch", true)]
    [InlineData("second branch", true)]
    [InlineData("old log", true)]
    [InlineData("unused log", true)]
    [InlineData("first superblock,second superblock", false)]
    [InlineData("first branch,second branch", false)]
    [InlineData("first batch", false)]
    [InlineData("middle batch", false)]
    public void DamageIsSurvivedWhereThereIsACopyAndRefusedElsewhere(string places, bool survives) =>
        ShareBench.Run(1, async bench =>
        {
            CrashableVolume sound = await SampleShare.MakeAsync(bench);
            List<string> expected = await SampleShare.DescribeAsync(await bench.MountAsync(sound.Crash()));
            foreach (bool loses in (bool[])[true, false])
            {
                CrashableVolume volume = sound.Crash();
                Array.ForEach(places.Split(','), place => Damage(volume, BlockOf(sound, place), loses));
                if (survives)
                {
                    Assert.Equal(
                        places.EndsWith("log", StringComparison.Ordinal) ? 0 : 1,
                        (await bench.CheckAsync(volume)).ProblemCount
                    );
                    ShareFileSystem share = await bench.MountAsync(volume);
                    Assert.Equal(expected, await SampleShare.DescribeAsync(share));
                    await bench.ExpectNoLeakAsync(share, volume);
                }
                else
                {
                    await Assert.ThrowsAsync<ShareDamagedException>(() => bench.MountAsync(volume));
                    Assert.NotEmpty((await bench.CheckAsync(volume)).Problems);
                    Assert.Equal(0, volume.Writes);
                }
            }
        });

    [Fact]
    public void ALastBatchThatIsTornIsTheLogsEndButOneThatIsLostIsDamage() => ShareBench.Run(1, async bench =>
        {
            CrashableVolume torn = await SampleShare.MakeAsync(bench);
            CrashableVolume lost = torn.Crash();
            Damage(lost, BlockOf(lost, "last batch"), loses: true);
            await Assert.ThrowsAsync<ShareDamagedException>(() => bench.MountAsync(lost));
            Damage(torn, BlockOf(torn, "last batch"), loses: false);
            await (await bench.MountAsync(torn)).FindAsync(Top, "late");
            await bench.ExpectSoundAsync(torn);
        });

    [Fact]
    public void AVolumeThatHoldsSomethingElseIsNotOverwritten() => ShareBench.Run(1, async bench =>
        {
            CrashableVolume volume = bench.NewVolume();
            volume.Poke(1 << 20, bench.Bytes(512));
            await Assert.ThrowsAsync<ShareDamagedException>(() => bench.MountAsync(volume));
            Assert.Equal(0, volume.Writes);
        });

    [Fact]
    public void ASalvageOfASoundShareIsEqualToIt() => ShareBench.Run(1, async bench =>
        {
            CrashableVolume volume = await SampleShare.MakeAsync(bench);
            (ShareSalvageReport report, ShareFileSystem copy) = await SalvageAsync(bench, volume);
            Assert.Empty(report.Losses);
            Assert.Equal(
                await SampleShare.DescribeAsync(await bench.MountAsync(volume)),
                await SampleShare.DescribeAsync(copy)
            );
            Assert.Equal(
                await copy.FindAsync(Top, "second name"),
                await copy.FindAsync(await copy.FindAsync(Top, "folder"), "large")
            );
        });

    [Fact]
    public void ALostBlockOfDataFailsOnlyItsReadsAndIsNamedByCheckAndSalvage() => ShareBench.Run(1, async bench =>
        {
            CrashableVolume volume = await SampleShare.MakeAsync(bench);
            byte[] data = SampleShare.Pattern(70_000, 1);
            volume.Lost.Add(
                volume.Blocks.Single(pair => pair.Value.AsSpan().SequenceEqual(data.AsSpan(8192, 4096))).Key
            );
            ShareFileSystem share = await bench.MountAsync(volume.Crash());
            ulong file = await share.FindAsync(Top, "second name");
            Assert.Equal(FileError.Io, (await share.ReadAsync(file)).Error);
            Assert.Equal(data[..8192], (await share.ReadAsync(file, 0, 8192)).Ok());
            Assert.StartsWith(
                $"file {file} (/second name) has lost data",
                Assert.Single((await bench.CheckAsync(volume, true)).Problems)
            );

            (ShareSalvageReport report, ShareFileSystem copy) = await SalvageAsync(bench, volume);
            Assert.Equal("4096 bytes of /second name, which read as zeroes", Assert.Single(report.Losses));
            data.AsSpan(8192, 4096).Clear();
            Assert.Equal(data, (await copy.ReadAsync(await copy.FindAsync(Top, "second name"), 0, 70_000)).Ok());
        });

    [Fact]
    public void ASalvageSavesAllFilesThatLieOutsideALostLeaf() => ShareBench.Run(1, async bench =>
        {
            CrashableVolume sound = await SampleShare.MakeAsync(bench);
            await (await bench.MountAsync(sound)).UnmountAsync();
            Damage(sound, BlockOf(sound, "old log"), loses: true); // or the log would bring the leaf's entries back
            foreach (PagePointer leaf in SampleShare.LeavesOf(sound))
            {
                CrashableVolume volume = sound.Crash();
                byte[] page = volume.Peek(leaf.Block * BlockBytes, TreePage.Bytes);
                Damage(volume, leaf.Block, loses: leaf.Checksum % 2 == 0);
                Assert.Contains(
                    $"the page at block {leaf.Block} is lost or damaged",
                    (await bench.CheckAsync(volume)).Problems
                );
                await ForgedShareTests.UseAsync(bench, volume.Crash());

                (ShareSalvageReport report, ShareFileSystem copy) = await SalvageAsync(bench, volume);
                Assert.True(report.LossCount > 1);
                ModelFile[] saved = [.. (await ModelFile.LoadTreeAsync(copy, Top)).Values];
                int missing = Enumerable
                    .Range(0, 30)
                    .Select(i => SampleShare.Pattern(2000, i))
                    .Count(data =>
                        page.AsSpan().IndexOf(data) < 0
                        && !saved.Any(file => file.Read(0, 2000).AsSpan().SequenceEqual(data))
                    );
                Assert.Equal(0, missing);
            }
        });

    [Theory]
    [InlineData("counters", "files, and has")]
    [InlineData("free blocks", "free blocks, and has")]
    [InlineData("next number", "was not given out yet")]
    [InlineData("links", "lacks 1 of its names")]
    [InlineData("record", "names too many, or no record")]
    [InlineData("blocks", "miscounts its blocks")]
    [InlineData("size", "has data beyond its end")]
    [InlineData("attributes", "miscounts its extended attributes")]
    [InlineData("inline", "has wrong inline data")]
    [InlineData("inline apart", "has wrong inline data")]
    [InlineData("unclaimed data", "without their records")]
    [InlineData("cut", "is missing from the orphan list")]
    [InlineData("orphan", "has nothing to be freed")]
    [InlineData("cookie", "has lost entries")]
    [InlineData("next cookie", "has a wrong cookie")]
    [InlineData("parent", "does not know its parent")]
    [InlineData("parent", "cannot be reached from the root")]
    [InlineData("directory links", "miscounts its links")]
    [InlineData("shared blocks", "is used twice")]
    [InlineData("overlap", "has extents that overlap")]
    [InlineData("leak", "does not say which blocks are used")]
    [InlineData("used and free", "is both used and free")]
    [InlineData("page run", "lies in no run of pages")]
    [InlineData("unknown kind", "is malformed")]
    public void TheCheckReportsAPlantedInconsistency(string fault, string problem) => ShareBench.Run(1, async bench =>
        {
            CrashableVolume volume = await SampleShare.MakeAsync(bench);
            ShareFileSystem share = await bench.MountAsync(volume);
            (ulong file, ulong folder) = (
                await share.FindAsync(Top, "second name"),
                await share.FindAsync(Top, "folder")
            );
            (await share.Parts.Store.RunAsync<bool>(tree => Plant(share.Parts, tree, fault, file, folder))).Ok();
            Assert.Contains(problem, string.Join("\n", (await bench.CheckAsync(volume)).Problems));
        });

    private static bool Plant(FileSystemParts parts, TreeTransaction tree, string fault, ulong number, ulong directory)
    {
        (Inode file, Inode folder) = (InodeTable.GetNamed(tree, number), InodeTable.GetNamed(tree, directory));
        ShareTotals totals = ShareTotals.Read(tree);
        FileExtent extent = parts.Extents.Find(tree, number, 0)!.Value;
        Action plant = fault switch
        {
            "counters" => () => (totals with { Files = 3 }).Write(tree),
            "free blocks" => () => (totals with { FreeBlocks = 3 }).Write(tree),
            "next number" => () => (totals with { NextNumber = 20 }).Write(tree),
            "links" => () => InodeTable.Put(tree, file with { Links = 3 }),
            "record" => () => tree.Delete(TreeKeys.Of(number, KeyKind.Inode)),
            "blocks" => () => InodeTable.Put(tree, file with { Blocks = 1 }),
            "size" => () => InodeTable.Put(tree, file with { Size = 1 }),
            "attributes" => () => InodeTable.Put(tree, file with { AttributeCount = 2 }),
            "inline" => () => InodeTable.Put(tree, file with { HasInlineData = true }),
            "inline apart" => () => InodeTable.Put(tree, file with { HasInlineData = true, IsInlineApart = true }),
            "unclaimed data" => () => tree.Put(TreeKeys.Of(TreeKeys.Apart, KeyKind.Inline, number), [1]),
            "cut" => () => InodeTable.Put(tree, file with { IsBeingCut = true }),
            "orphan" => () => tree.Put(InodeTable.OrphanKeyOf(number), []),
            "cookie" => () => tree.Delete(TreeKeys.Of(directory, KeyKind.Cookie, EntryTable.FirstCookie)),
            "next cookie" => () => InodeTable.Put(tree, folder with { NextCookie = EntryTable.FirstCookie }),
            "parent" => () => InodeTable.Put(tree, folder with { Parent = directory }),
            "directory links" => () => InodeTable.Put(tree, folder with { Links = 9 }),
            "shared blocks" => () => extent.Run.Put(tree, KeyKind.Unmapped),
            "overlap" => () => tree.Put(TreeKeys.Of(number, KeyKind.Extent, 1), extent.Within(0, 1).Encode()),
            "leak" => () => parts.Allocator.Take(tree, 1, 0, -1),
            "used and free" => () => parts.Allocator.Free(tree, extent.Run),
            "page run" => () =>
                new BlockRun(parts.Store.Layout.FirstZone * parts.Store.Layout.ZoneBlocks, 1).Delete(
                    tree,
                    KeyKind.PageRun
                ),
            _ => () => tree.Put(TreeKeys.Of(number, (KeyKind)99), [1]),
        };
        plant();
        return true;
    }

    private static async Task<(ShareSalvageReport, ShareFileSystem)> SalvageAsync(
        ShareBench bench,
        CrashableVolume from
    )
    {
        (CrashableVolume to, int writes) = (bench.NewVolume(), from.Writes);
        ShareSalvageReport report = await ShareSalvage.RunAsync(new(from), new(to), bench.Time, bench.Random);
        Assert.Equal(writes, from.Writes);
        await bench.ExpectSoundAsync(to);
        return (report, await bench.MountAsync(to));
    }

    private static void Damage(CrashableVolume volume, long block, bool loses)
    {
        if (loses)
        {
            volume.Lost.Add(block);
        }
        else
        {
            volume.Flip((block * BlockBytes) + 40);
        }
    }

    private static long BlockOf(CrashableVolume volume, string place)
    {
        ShareSuperblock superblock = SampleShare.SuperblockOf(volume);
        long log = (ShareLayout.Ring + superblock.Log.Position) / BlockBytes;
        return place switch
        {
            "first superblock" => ShareLayout.FirstSuperblock / BlockBytes,
            "second superblock" => ShareLayout.SecondSuperblock / BlockBytes,
            "first branch" => superblock.Root.Block,
            "second branch" => superblock.Root.Copy,
            "old log" => log - 1,
            "first batch" => log,
            "middle batch" => log + 1,
            "last batch" => log + 2,
            _ => log + 4,
        };
    }
}
