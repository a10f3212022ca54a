using Storage.Gateway;
using Xunit;
using static Storage.Targets.Tests.Paths.Blocks;

namespace Storage.Targets.Tests.Paths;

public sealed class OptimizedPathTests
{
    private readonly TargetWorld _world = new();

    [Fact]
    public void The_path_follows_the_lock_and_both_gateways_say_so_within_a_second() =>
        _world.Run(async () =>
        {
            (TargetSession a, TargetSession b) = await _world.OpenBothAsync();
            await a.FillAsync(0, 1);
            await _world.WaitAsync(1);
            Assert.Equal((1, 1), (a.OptimizedPortal, b.OptimizedPortal));

            var told = new List<TargetSession>();
            Array.ForEach([a, b], path => path.PathsChanged += () => told.Add(path));
            await b.ValueAtAsync(0);
            await _world.WaitAsync(1);
            Assert.Equal((2, 2), (a.OptimizedPortal, b.OptimizedPortal));
            Assert.Equal([b, a], told);
        });

    [Fact]
    public void No_host_is_sent_to_a_portal_that_is_down() =>
        _world.Run(async () =>
        {
            (TargetSession a, TargetSession b) = await _world.OpenBothAsync();
            await a.FillAsync(0, 1);
            await _world.WaitAsync(1);
            int notices = 0;
            b.PathsChanged += () => notices++;
            _world.Portals.Edit(1, portal => portal with { IsUp = false });
            Assert.Equal((2, 1), (b.OptimizedPortal, notices));
        });

    [Theory]
    [InlineData(0.04, 0.1)]
    [InlineData(0.04, 1)]
    [InlineData(0.35, 1)]
    public void Hosts_that_begin_on_different_paths_and_follow_the_notices_settle_on_one(double pause, double lag) =>
        _world.Run(async () =>
        {
            Target target = await _world.AddDiskAsync();
            bool hasEnded = false;
            Task<int>[] hosts = [UseAsync(0), UseAsync(1)];
            await _world.WaitAsync(4);
            int taken = LocksTaken();
            await _world.WaitAsync(3);
            hasEnded = true;
            Assert.Equal(await hosts[0], await hosts[1]);
            Assert.Equal(taken, LocksTaken());

            int LocksTaken() => _world.Gateways.Sum(gateway => gateway.Metric("storage_target_locks_taken_total"));

            async Task<int> UseAsync(int host)
            {
                TargetSession[] paths =
                [
                    await _world.A.OpenAsync(target, host),
                    await _world.B.OpenAsync(target, host),
                ];
                int used = host;
                Array.ForEach(paths, path => path.PathsChanged += () => _ = FollowAsync(path.OptimizedPortal));
                _ = FollowAsync(paths[0].OptimizedPortal);
                while (!hasEnded)
                {
                    await _world.WaitAsync(pause * (1 + host * 0.7));
                    await paths[used].ValueAtAsync(0);
                }

                return used;

                async Task FollowAsync(ushort portal)
                {
                    await _world.WaitAsync(lag);
                    used = portal - 1;
                }
            }
        });

    [Fact]
    public void Disks_without_an_owner_are_spread_over_the_portals_and_cost_next_to_nothing_to_watch() =>
        _world.Run(async () =>
        {
            const int Disks = 24;
            var portals = new List<ushort>();
            for (int disk = 0; disk < Disks; disk++)
            {
                Target target = await _world.AddDiskAsync($"disk{disk}");
                portals.Add((await _world.A.OpenAsync(target)).OptimizedPortal);
                Assert.Equal(portals[^1], (await _world.B.OpenAsync(target)).OptimizedPortal);
            }

            Assert.InRange(portals.Count(portal => portal == 1), Disks / 4, Disks * 3 / 4);
            await _world.WaitAsync(1);
            long before = _world.OperationsOf(_world.B);
            await _world.WaitAsync(10);

            // Its own signs of life and its looks at the other gateway's are four a second.
            Assert.InRange(_world.OperationsOf(_world.B) - before, 0, 50);
        });
}
