using System.Collections.Immutable;
using Storage.Tests.Kit.Tools;
using Xunit;
using static Storage.Files.Tests.ShareCalls;

namespace Storage.Files.Tests;

public sealed class FileCrashTests
{
    [Theory]
    [InlineData(16)]
    [InlineData(22)]
    public void ACrashAtAnyWriteOfAShortRunLosesNothingAcknowledged(int order) =>
        ShareBench.RunInBothFormats(order, bench =>
            CrashAsync(bench, bench.NewVolume(order), users: 1, steps: 30, oneIn: 1)
        );

    [Fact]
    [Sweep]
    public void CrashesAtRandomPointsOfLongRunsLoseNothingAcknowledgedOrSeen()
    {
        bool hasGoneRound = false;
        ShareBench.RunInBothFormats(Effort.Seeds(1, 20), async (bench, seed) =>
        {
            CrashableVolume volume = bench.NewVolume(seed % 2 == 0 ? 22 : 16);
            volume.IgnoresDiscards = seed % 3 != 0;
            await CrashAsync(bench, volume, users: 3, steps: 300, oneIn: 100);
            ShareSuperblock last = SampleShare.SuperblockOf(volume);
            hasGoneRound |= last.Log.Position > last.Layout.RingBytes;
        });
        Assert.True(hasGoneRound, "no run has filled the log's ring");
    }

    [Fact]
    public void ACrashAtAnyWriteOfTheFirstMountLeavesAnEmptyShare() =>
        ShareBench.RunInBothFormats(Effort.SeedsOfEveryRun(4), async (bench, _) =>
        {
            CrashableVolume volume = bench.NewVolume(16);
            var images = new List<CrashableVolume> { volume.Crash() };
            volume.Changing += () => images.Add(volume.Crash());
            await (await bench.MountAsync(volume)).UnmountAsync();
            foreach (CrashableVolume image in images)
            {
                await bench.ExpectSoundAsync(image);
                ShareFileSystem share = await bench.MountAsync(image);
                await share.MakeAsync(Top, "f", bench.Bytes(5000));
                await bench.ExpectNoLeakAsync(share, image);
            }
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void ALargeTruncationOrRemovalGoesOnAfterACrashAndNeverShowsWhatWasCutOff(bool removes) =>
        ShareBench.Run(1, async bench =>
        {
            const int Length = 200 * FileLimits.BlockBytes;
            CrashableVolume volume = bench.NewVolume(16);
            volume.IgnoresDiscards = true;
            ShareFileSystem share = await bench.MountAsync(volume);
            ulong file = await share.MakeAsync(Top, "f");
            var whole = new byte[Length];
            for (int offset = FileLimits.BlockBytes; offset < Length; offset += 2 * FileLimits.BlockBytes)
            {
                byte[] data = bench.Bytes(FileLimits.BlockBytes);
                data.CopyTo(whole, offset);
                (await share.WriteAsync(file, offset, data)).Ok();
            }

            var images = new List<(CrashableVolume, bool)>();
            bool isAcknowledged = false;
            volume.Changing += () => images.Add((volume.Crash(), isAcknowledged));
            Assert.Equal(default, await (removes ? share.RemoveAsync(Top, "f") : share.ResizeAsync(file, 5000)));
            isAcknowledged = true;
            await bench.SettleAsync(share);
            Assert.InRange(images.Count, 100, 200);
            foreach ((CrashableVolume image, bool wasAcknowledged) in images.Where((_, i) => i % 9 == 0))
            {
                await bench.ExpectSoundAsync(image);
                ShareFileSystem again = await bench.MountAsync(image);
                FileResult<Inode> found = await again.Attributes.GetAsync(file);
                bool isWhole = found.Value.Size == Length;
                Assert.False(isWhole && wasAcknowledged);
                Assert.Equal(isWhole || !removes, found.IsOk);
                if (found.IsOk)
                {
                    Assert.Equal(FileError.None, await again.ResizeAsync(file, Length));
                    byte[] expected = isWhole ? whole : [.. whole[..5000], .. new byte[Length - 5000]];
                    Assert.True((await again.ReadAsync(file)).Ok().AsSpan().SequenceEqual(expected));
                }

                await bench.ExpectNoLeakAsync(again, image);
            }
        });

    [Fact]
    public void ARemovedOpenFileOutlivesACrashUntilNoClientCanClaimIt() => ShareBench.Run(1, async bench =>
        {
            CrashableVolume volume = bench.NewVolume();
            ShareFileSystem share = await bench.MountAsync(volume);
            byte[] data = bench.Bytes(9000);
            ulong file = await share.MakeAsync(Top, "f", data);
            (await share.Attributes.GetAsync(file, holds: true)).Ok();
            Assert.Equal(FileError.None, await share.RemoveAsync(Top, "f"));
            Assert.Equal(FileError.None, await share.Clients.MarkAsync(Name("client"), ClientMarks.Opens));

            volume = volume.Crash();
            using ShareFileSystem again = await ShareFileSystem.MountAsync(new(volume), bench.Options());
            await bench.SettleAsync(again);
            Assert.Equal(data, (await again.ReadAsync(file)).Ok());
            Assert.Single(await again.Clients.ListAsync());
            again.ReleaseUnclaimed();
            await bench.ExpectNoLeakAsync(again, volume);

            ShareFileSystem copy = await bench.MountAsync(volume.Crash(), bench.Options() with { Incarnation = 2 });
            Assert.Empty(await copy.Clients.ListAsync());
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AFencedVolumeStopsTheWholeFileSystemAtTheFirstTransfer(bool writes) => ShareBench.Run(1, async bench =>
        {
            CrashableVolume volume = bench.NewVolume();
            ShareFileSystem share = await bench.MountAsync(volume);
            ulong file = await share.MakeAsync(Top, "f", bench.Bytes(9000));
            int stops = 0;
            share.Stopped += _ => stops++;
            volume.IsFenced = true;
            await Assert.ThrowsAsync<ShareStoppedException>(() =>
                writes ? (Task)share.WriteAsync(file, 0, [1]) : share.ReadAsync(file)
            );
            Assert.Equal(1, stops);
            await Assert.ThrowsAsync<ShareStoppedException>(() => share.FindAsync(Top, "f"));
        });

    [Fact]
    [Sweep]
    public void StoppingAtAnyMomentEndsAllOperationsAndEmptiesTheCache() =>
        ShareBench.Run(Effort.Seeds(6, 200), async (bench, seed) =>
        {
            CrashableVolume volume = bench.NewVolume(16);
            var cache = new PageCache(2, 2);
            ShareFileSystem share = await bench.MountAsync(volume, bench.Options(cache));
            ulong[] tops = await Task.WhenAll(
                "abcd".Select(name => share.MakeAsync(Top, $"{name}", FileType.Directory))
            );
            Task[] users = [.. tops.Select(top => new RandomUser(bench, share, top).RunAsync(10_000))];
            await bench.DelayAsync(bench.Random.Next(300));
            Task checkpoint = share.Parts.Store.CheckpointAsync();
            await bench.DelayAsync(bench.Random.Next(6));
            volume.IsFenced = true;
            (seed % 2 == 0 ? share : null)?.Dispose();
            await Task.WhenAll(users.Select(user => Assert.ThrowsAsync<ShareStoppedException>(() => user)));
            await Task.WhenAll(checkpoint, bench.DelayAsync(100));
            Assert.Equal((0, 0), (cache.Bytes, cache.Users));
            volume.IsFenced = false;
            await bench.ExpectNoLeakAsync(await bench.MountAsync(volume), volume);
        });

    // The run goes on undisturbed, and each moment of a crash is kept as a copy of the volume.
    private static async Task CrashAsync(ShareBench bench, CrashableVolume volume, int users, int steps, int oneIn)
    {
        ShareFileSystem share = await bench.MountAsync(volume, bench.Options(new PageCache(4, 4)));
        var all = new List<RandomUser>();
        for (int i = 0; i < users; i++)
        {
            all.Add(new(bench, share, await share.MakeAsync(Top, $"user{i}", FileType.Directory)));
        }

        ImmutableDictionary<ulong, ulong> seen = [];
        var crashes = new List<(CrashableVolume, int[], ImmutableDictionary<ulong, ulong>)>();
        volume.Changing += () =>
        {
            if (bench.Random.Next(oneIn) == 0 && all.TrueForAll(user => user.States.Count > 0))
            {
                crashes.Add((volume.Crash(), [.. all.Select(user => user.States.Count - 1)], seen));
            }
        };
        Task running = Task.WhenAll(all.Select(user => user.RunAsync(steps)));
        Task checkpoint = Task.CompletedTask;
        while (!running.IsCompleted)
        {
            if (await share.Attributes.GetAsync(all[bench.Random.Next(users)].Busy) is { IsOk: true, Value: var file })
            {
                seen = seen.SetItem(file.Number, file.Change);
            }

            checkpoint =
                checkpoint.IsCompleted && bench.Random.Next(40) == 0 ? share.Parts.Store.CheckpointAsync() : checkpoint;
            await bench.DelayAsync(1);
        }

        await Task.WhenAll(running, checkpoint);
        await share.UnmountAsync();
        Assert.True(crashes.Count > steps / oneIn);
        foreach ((CrashableVolume image, int[] acknowledged, ImmutableDictionary<ulong, ulong> shown) in crashes)
        {
            // The second crash comes while the share recovers from the first, or soon afterwards.
            CrashableVolume second = image.Crash();
            int writes = 0;
            image.Changing += () => second = bench.Random.Next(++writes) == 0 ? image.Crash() : second;
            ShareFileSystem again = await ExpectAsync(image);
            await again.MakeAsync(Top, "later", bench.Bytes(20_000));
            await bench.SettleAsync(again);
            again.Dispose();

            again = await ExpectAsync(second);
            await bench.ExpectNoLeakAsync(again, second);
            again.Dispose();

            async Task<ShareFileSystem> ExpectAsync(CrashableVolume crashed)
            {
                await bench.ExpectSoundAsync(crashed);
                ShareFileSystem mounted = await bench.MountAsync(crashed);
                await Task.WhenAll(all.Select((user, i) => user.ExpectAsync(mounted, acknowledged[i])));
                foreach ((ulong number, ulong change) in shown)
                {
                    FileResult<Inode> now = await mounted.Attributes.GetAsync(number);
                    Assert.True(!now.IsOk || now.Value.Change >= change, $"a change of file {number} was taken back");
                }

                return mounted;
            }
        }
    }
}
