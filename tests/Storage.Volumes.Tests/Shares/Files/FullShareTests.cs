using Storage.Tests.Kit.Tools;
using Xunit;
using static Storage.Files.Tests.ShareCalls;

namespace Storage.Files.Tests;

public sealed class FullShareTests
{
    [Theory]
    [InlineData(16, 1 << 20)]
    [InlineData(22, 1 << 20)]
    [InlineData(22, 2000)]
    [InlineData(16, 9000)]
    public void AFullShareRefusesCleanlyAndGetsItsSpaceBack(int order, int fileBytes) =>
        ShareBench.RunInBothFormats(order, async bench =>
        {
            CrashableVolume volume = bench.NewVolume(order);
            ShareFileSystem share = await bench.MountAsync(volume);
            byte[] data = bench.Bytes(fileBytes);
            List<string> names = await FillAsync(share, "first", data);
            ShareUsage usage = (await share.GetUsageAsync()).Ok();
            Assert.InRange(usage.FreeBytes, 0, 2 << 20);
            Assert.InRange((long)names.Count * fileBytes, usage.TotalBytes / 2, usage.TotalBytes);
            await bench.ExpectSoundAsync(volume);

            // Every other file goes after a crash, so what is free then lies in small gaps.
            volume = volume.Crash();
            share = await bench.MountAsync(volume);
            Assert.Equal(data, (await share.ReadAsync(await share.FindAsync(Top, names[^1]))).Ok());
            Assert.Equal(FileError.None, await share.ResizeAsync(await share.FindAsync(Top, names[1]), 1));
            foreach (string[] some in names.Where((_, i) => i % 2 == 0).Chunk(32))
            {
                FileError[] errors = await Task.WhenAll(some.Select(name => share.RemoveAsync(Top, name)));
                Assert.All(errors, error => Assert.Equal(FileError.None, error));
            }

            List<string> more = await FillAsync(share, "second", bench.Bytes(100_000));
            Assert.True(fileBytes < FileLimits.BlockBytes || more.Count > 50, $"only {more.Count} files fit");
            await bench.ExpectNoLeakAsync(share, volume);
            await ShareBench.ExpectDiscardedAsync(share, volume);
            Assert.InRange((await share.GetUsageAsync()).Ok().FreeBytes, usage.TotalBytes / 2, usage.TotalBytes);
        });

    [Fact]
    [Sweep]
    public void ScatteredFilesCanBeRemovedFromAFullShareWithADeepTreeAlsoAfterACrash() =>
        ShareBench.RunInBothFormats(Effort.Seeds(1, 12), async (bench, seed) =>
        {
            CrashableVolume volume = bench.NewVolume(seed % 2 == 0 ? 22 : 16);
            ShareFileSystem share = await bench.MountAsync(volume, bench.Options(new PageCache(64, 64)));
            string[] names = [.. Enumerable.Range(0, 3000).Select(_ => $"{bench.Random.NextInt64(), 255}")];
            await share.MakeManyAsync(Top, names);
            Assert.Equal(2, share.Parts.Store.Tree.Root.Level);
            ulong[] files = await Task.WhenAll(names[..16].Select(name => share.FindAsync(Top, name)));
            byte[] data = bench.Bytes(FileLimits.BlockBytes);
            for (long offset = 0; ; offset += data.Length)
            {
                if (!(await Task.WhenAll(files.Select(file => share.WriteAsync(file, offset, data)))).Any(w => w.IsOk))
                {
                    break;
                }
            }

            await FillAsync(share, "rest", bench.Bytes(2000));
            Assert.Equal(FileError.None, await share.RemoveAsync(Top, names[0]));
            await bench.SettleAsync(share);
            Assert.InRange((await share.GetUsageAsync()).Ok().FreeBytes, 500_000, 4 << 20);
            CrashableVolume? image = null;
            int writes = 0;
            volume.Changing += () => image = bench.Random.Next(++writes) == 0 ? volume.Crash() : image;
            await bench.ExpectNoLeakAsync(share, volume);
            await bench.ExpectNoLeakAsync(await bench.MountAsync(image!), image!);
        });

    [Theory]
    [InlineData(16)]
    [InlineData(22)]
    public void RenamesToLongerNamesLeaveAFullShareTheRoomThatRemovalsNeed(int order) =>
        ShareBench.RunInBothFormats(order, async bench =>
        {
            CrashableVolume volume = bench.NewVolume(order);
            ShareFileSystem share = await bench.MountAsync(volume);
            ulong large = await share.MakeAsync(Top, "large");
            await share.MakeManyAsync(Top, Enumerable.Range(0, 5000).Select(i => $"{i}"));
            long free = (await share.GetUsageAsync()).Ok().FreeBytes;
            Assert.Equal(FileError.None, await share.Space.AllocateAsync(Use(large), 0, free - (1 << 20)));
            await FillAsync(share, "rest", bench.Bytes(2000));
            int refused = 0;
            for (int i = 0; refused < 50; i++)
            {
                byte[] longer = Name($"{i}".PadRight(FileLimits.LongestName, 'n'));
                FileError error = (await share.Names.RenameAsync(Root, (Top, Name($"{i}")), (Top, longer))).Error;
                Assert.True(error is FileError.None or FileError.NoSpace);
                refused = error == FileError.None ? 0 : refused + 1;
            }

            await bench.ExpectNoLeakAsync(share, volume);
        });

    [Fact]
    public void AFullShareUsesTheSpaceThatItsVolumeGains() => ShareBench.RunInBothFormats(1, async bench =>
        {
            CrashableVolume volume = bench.NewVolume();
            ShareFileSystem share = await bench.MountAsync(volume);
            ulong file = await share.MakeAsync(Top, "f");
            long free = (await share.GetUsageAsync()).Ok().FreeBytes;
            Assert.Equal(FileError.NoSpace, await share.Space.AllocateAsync(Use(file), 0, free + 1));
            Assert.Equal(FileError.None, await share.Space.AllocateAsync(Use(file), 0, free));
            Assert.Equal(FileError.NoSpace, (await share.WriteAsync(file, free, bench.Bytes(1))).Error);
            (await share.WriteAsync(file, free - 5000, bench.Bytes(5000))).Ok();
            volume.Size += 8 << 20;
            share.Tick();
            await bench.DelayAsync(100);
            Assert.Equal(8 << 20, (await share.GetUsageAsync()).Ok().FreeBytes);
            (await share.WriteAsync(file, free, bench.Bytes(1 << 20))).Ok();
            await bench.ExpectNoLeakAsync(share, volume);
        });

    [Fact]
    public void InAFullPoolFilesAreRemovedFromTheReserveAndNothingGrows() =>
        ShareBench.RunInBothFormats(1, async bench =>
        {
            CrashableVolume volume = bench.NewVolume();
            ShareFileSystem share = await bench.MountAsync(volume);
            byte[] data = bench.Bytes(50_000);
            (ulong cut, _) = (await share.MakeAsync(Top, "cut", data), await share.MakeAsync(Top, "gone", data));
            volume.Room = PoolRoom.OnlyReserve;
            Assert.Equal(FileError.NoSpace, (await share.WriteAsync(cut, 100_000, data)).Error);
            Assert.Equal(FileError.NoSpace, (await share.TryMakeAsync(Top, "new")).Error);
            Assert.Equal(FileError.None, await share.RemoveAsync(Top, "gone"));
            Assert.Equal(FileError.None, await share.ResizeAsync(cut, 10));
            Assert.Equal(data[..10], (await share.ReadAsync(cut)).Ok());
            await bench.ExpectNoLeakAsync(share, volume);
            await ShareBench.ExpectDiscardedAsync(share, volume);

            volume.Room = PoolRoom.Enough;
            await bench.DelayAsync(1000);
            await share.MakeAsync(Top, "new", data);
        });

    [Fact]
    public void WithoutAReserveAShareStopsAndCanBeMountedForReading() => ShareBench.RunInBothFormats(1, async bench =>
        {
            CrashableVolume volume = bench.NewVolume();
            ShareFileSystem share = await bench.MountAsync(volume);
            byte[] data = bench.Bytes(50_000);
            ulong file = await share.MakeAsync(Top, "f", data);
            await share.MakeAsync(Top, "orphan", data);
            Assert.Equal(FileError.None, await share.RemoveAsync(Top, "orphan"));
            volume.Room = PoolRoom.None;
            var stop = await Assert.ThrowsAsync<ShareStoppedException>(() => share.RemoveAsync(Top, "f"));
            Assert.True(stop.IsOutOfRoom);
            await bench.DelayAsync(100);

            int writes = volume.Writes;
            share = await bench.MountAsync(
                volume,
                bench.Options() with
                {
                    RefusesChangesFor = TimeSpan.FromSeconds(30),
                }
            );
            for (int second = 0; second < 20; second++)
            {
                share.Tick();
                await bench.DelayAsync(1000);
            }

            Assert.Equal(FileError.NoSpace, await share.RemoveAsync(Top, "f"));
            volume.Room = PoolRoom.Enough;
            Assert.Equal(FileError.NoSpace, (await share.WriteAsync(file, 0, bench.Bytes(9000))).Error);
            Assert.Equal(data, (await share.ReadAsync(file)).Ok());
            Assert.Equal(writes, volume.Writes);
            await bench.DelayAsync(10_000);
            await bench.ExpectNoLeakAsync(share, volume);
        });

    // Returns the names of the files that were written whole.
    private static async Task<List<string>> FillAsync(ShareFileSystem share, string prefix, byte[] data)
    {
        var names = new List<string>();
        int next = 0;
        await Task.WhenAll(Enumerable.Range(0, data.Length > 10_000 ? 2 : 32).Select(_ => WriteAsync()));
        return names;

        async Task WriteAsync()
        {
            while (true)
            {
                string name = $"{prefix}{next++}";
                FileResult<FoundFile> made = await share.TryMakeAsync(Top, name);
                FileError error = made.IsOk
                    ? (await share.WriteAsync(made.Value.File.Number, 0, data)).Error
                    : made.Error;
                if (error != FileError.None)
                {
                    Assert.Equal(FileError.NoSpace, error);
                    return;
                }

                names.Add(name);
            }
        }
    }
}
