using Storage.Block;
using Storage.Client;
using Storage.Messaging;
using Storage.Nodes.Benchmark;
using Storage.Reactor;
using Storage.Tests.Kit.Block;
using Storage.Volumes;
using Xunit;

namespace Storage.Services.Tests;

/// <summary>The scratch volumes of a benchmark, on real OSDs in virtual time.</summary>
public sealed class BenchScratchTests
{
    private const int VolumeBytes = 1 << 20;
    private static readonly BenchPlan s_plan = new(Jobs: 2, VolumeBytes, [], []);

    private readonly VolumeWorld _world = new();

    [Fact]
    public void WhereverARunIsKilledTheNextOneRemovesAllOfIt() =>
        _world.Run(async () =>
        {
            bool hasEnded = false;
            for (int steps = 0; !hasEnded; steps++)
            {
                hasEnded = await _world.EndsWithinAsync(steps, async store =>
                {
                    BenchScratch scratch = ServiceWorld.On(store).Bench.NewScratch(Assert.Fail);
                    IReadOnlyList<VolumeName> names = await scratch.CreateVolumesAsync("fast", s_plan, default);
                    Volume volume = await store.OpenAsync(names[0]);
                    Assert.Equal(ResultCode.Ok, await volume.ZeroAsync(0, 4096, keepAllocated: true));
                    await scratch.RemoveAsync();
                });

                BenchSweep sweep = await SweepAsync();

                Assert.Empty(sweep.Problems.Concat(sweep.Running));
                Assert.False(hasEnded && sweep.Removed.Count > 0);
                Assert.Empty((await ObjectsAsync()).Except(VolumeWorld.DirectoryObjects));
                _world.EndProcesses();
            }
        });

    [Fact]
    public void ARunThatNoMonitorListsIsSparedWhileItBeats() =>
        _world.Run(async () =>
        {
            BenchScratch scratch = _world.NewServices().Bench.NewScratch(Assert.Fail);
            IReadOnlyList<VolumeName> names = await scratch.CreateVolumesAsync("fast", s_plan, default);

            Assert.Equal([scratch.Name], (await SweepAsync()).Running);

            Assert.Equal(names, await _world.Store.ListAsync("fast"));
            Assert.Contains(new("mirror", "off"), await _world.Store.Metadata.ListMetadataAsync(names[1], default));
            await scratch.RemoveAsync();
        });

    [Fact]
    public void ARunThatDoesNotBeatIsSparedWhileItIsConnectedAndUsersVolumesAlwaysAre() =>
        _world.Run(async () =>
        {
            string run = BenchNames.RunOf(0xabc);
            string[] users = [$"{run}-0-copy", $"{BenchNames.RunOf(0xdef)}-0"];
            await new BenchLedger(_world.Store.Client, 2).BeatAsync(run, 5, default);
            foreach (string name in users.Append($"{run}-0"))
            {
                await _world.CreateAsync($"fast/{name}", 1);
            }

            Assert.Equal([run], (await SweepAsync("client.abc")).Running);
            Assert.Equal(3, (await _world.Store.ListAsync("fast")).Count);

            Assert.Equal([run], (await SweepAsync("client.abcd")).Removed);
            Assert.Equal(users, (await _world.Store.ListAsync("fast")).Select(name => name.Name));
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AWriteThatWasAcknowledgedAndLostIsFound(bool losesOne) =>
        _world.Run(async () =>
        {
            VolumeInfo made = await _world.Store.CreateAsync(VolumeWorld.Name("fast/scratch"), VolumeBytes);
            var tally = new LoadTally(1);
            var volume = new LossyVolume(await _world.Store.OpenAsync(made.Name), losesOne ? 20 : -1, tally.Stop);
            var workload = new VolumeWorkload(volume, 0, new BenchData(new Random(1)), new Random(2));
            await workload.FillAsync(new LoadTally(0));
            await workload.RunAsync(new BenchLoad("randwrite", 4096, 0, 1, 8), tally);

            tally = new LoadTally(1);
            Task reading = workload.RunAsync(new BenchLoad("read", VolumeBytes, 100, 1, 1), tally);
            tally.Stop();

            Exception? failure = await Record.ExceptionAsync(() => reading);
            Assert.Equal<ErrorCode?>(
                losesOne ? ErrorCode.Damaged : null,
                failure is null ? null : ServiceException.CodeOf(failure)
            );
        });

    private Task<BenchSweep> SweepAsync(params string[] connected) =>
        _world.NewServices().Bench.Leftovers.SweepAsync(() => Task.FromResult(connected.AsEnumerable()), default);

    private async Task<List<string>> ObjectsAsync()
    {
        List<string> names = [];
        await foreach (var one in _world.Store.Client.EnumerateObjectsAsync(2))
        {
            names.Add(one.Name);
        }

        return names;
    }

    /// <summary>Drops one write, and ends the load after 30.</summary>
    private sealed class LossyVolume(IVolume below, int lost, Action enough) : VolumeLayer(below)
    {
        private int _writes;

        public override ValueTask<ResultCode> ReadAsync(
            long offset,
            int length,
            VolumeRead into,
            CancellationToken cancellation = default
        ) => Below.ReadAsync(offset, length, into, cancellation);

        public override ValueTask<ResultCode> WriteAsync(
            long offset,
            BufferSegment data,
            CancellationToken cancellation = default
        )
        {
            if (++_writes == 30)
            {
                enough();
            }

            return _writes == lost ? new(ResultCode.Ok) : Below.WriteAsync(offset, data, cancellation);
        }

        public override ValueTask<ResultCode> ZeroAsync(
            long offset,
            long length,
            bool keepAllocated = false,
            CancellationToken cancellation = default
        ) => throw new NotSupportedException();

        public override ValueTask<ResultCode> DiscardAsync(
            long offset,
            long length,
            CancellationToken cancellation = default
        ) => throw new NotSupportedException();
    }
}
