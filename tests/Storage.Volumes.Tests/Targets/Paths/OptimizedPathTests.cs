using Storage.Gateway;
using Storage.Volumes;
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

    [Theory]
    [InlineData(0.3)]
    [InlineData(0.45)]
    [InlineData(0.6)]
    public void A_host_does_not_chase_the_path_on_a_slow_cluster(double secondsOfAWrite) =>
        _world.Run(async () =>
        {
            (TargetSession a, TargetSession b) = await _world.OpenBothAsync();
            await a.FillAsync(0, 1);
            await _world.WaitAsync(5);
            _world.Gate = (_, operation) => operation.IsWrite ? _world.WaitAsync(secondsOfAWrite) : Task.CompletedTask;
            await b.FillAsync(0, 2); // one stray request
            var used = new List<ushort>();
            while (used.Count < 12)
            {
                used.Add(a.OptimizedPortal);
                await (used[^1] == 1 ? a : b).FillAsync(0, 3);
            }

            Assert.Equal(Enumerable.Repeat(used[0], used.Count), used);
        });

    [Fact]
    public void The_path_follows_a_lock_that_an_outage_has_held_up_within_seconds() =>
        _world.Run(async () =>
        {
            (TargetSession a, TargetSession b) = await _world.OpenBothAsync();
            await a.FillAsync(0, 1);
            await _world.WaitAsync(5);
            Task outage = _world.WaitAsync(120);
            _world.Gate = (name, operation) =>
                operation.IsWrite && name.StartsWith("volume_header.", StringComparison.Ordinal)
                    ? outage
                    : Task.CompletedTask;
            await b.FillAsync(0, 2);
            Assert.True(outage.IsCompleted);
            await _world.WaitAsync(7 + 2); // the owner may see only at its next renewal that the lock is wanted
            Assert.Equal((2, 2), (a.OptimizedPortal, b.OptimizedPortal));
        });

    // Each text names a host's gateways. The first host loses its path to A, which is optimized. Hosts spread their
    // requests over all paths that are not optimized, as dm-multipath does, or use only the first, as NVMe does.
    [Theory]
    [InlineData("ABC", "ABC", "", true, "B")]
    [InlineData("ABC", "AC", "", false, "C")]
    [InlineData("ABC", "AC", "AB", false, "C")] // the third host is idle
    [InlineData("ABC", "ABC", "AC", true, "C")]
    public void When_a_host_loses_the_optimized_path_all_busy_hosts_gather_at_a_gateway_that_they_reach(
        string first,
        string second,
        string idle,
        bool spreads,
        string expected
    )
    {
        var world = new TargetWorld(gateways: 3);
        world.Run(async () =>
        {
            List<TargetSession>[] hosts = await BreakFirstPathAsync(world, first, second, idle);
            Task load = LoadAsync(world, hosts[..2], spreads, seconds: 8, pause: 0.02);
            await world.WaitAsync(6.5);
            int taken = LocksTaken();
            await load;
            Assert.Equal(taken, LocksTaken());
            Assert.All(hosts.SelectMany(paths => paths), path =>
                Assert.Equal(expected[0] - 'A' + 1, path.OptimizedPortal)
            );
        });

        int LocksTaken() => world.Gateways.Sum(gateway => gateway.Metric("storage_target_locks_taken_total"));
    }

    [Fact]
    [Trait("Length", "long")]
    public void Hosts_that_reach_no_gateway_together_are_reported_for_as_long_as_both_are_busy() =>
        _world.Run(async () =>
        {
            List<TargetSession>[] hosts = await BreakFirstPathAsync(_world, "AB", "A");
            Task load = LoadAsync(_world, hosts, spreads: true, seconds: 34, pause: 0.1);
            await _world.WaitAsync(25);
            Assert.Equal("", _world.A.Targets.Contended.Summary);
            await load;
            Assert.All(_world.Gateways, gateway => Assert.Equal("pool/disk", gateway.Targets.Contended.Summary));
            Assert.Equal(1, _world.A.Metric("storage_target_contended_volumes"));

            hosts[0][0].Dispose();
            Assert.Equal("", _world.B.Targets.Contended.Summary);
            await LoadAsync(_world, hosts[1..], spreads: true, seconds: 7, pause: 0.1);
            Assert.Equal("", _world.A.Targets.Contended.Summary);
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

    private static async Task<List<TargetSession>[]> BreakFirstPathAsync(TargetWorld world, params string[] gateways)
    {
        TargetHost[] names = [.. Hosts, new("iqn.2026-01.test:three")];
        Target target = await world.AddTargetAsync("disk", TargetProtocol.Iscsi, names);
        List<TargetSession>[] hosts = [.. gateways.Select(_ => new List<TargetSession>())];
        for (int host = 0; host < hosts.Length; host++)
        {
            foreach (char gateway in gateways[host])
            {
                hosts[host].Add(await world.Gateways[gateway - 'A'].OpenAsync(target, host));
            }
        }

        TargetSession broken = hosts[0][0];
        await broken.FillAsync(0, 1);
        await world.WaitAsync(1);
        Assert.Equal(1, hosts[1][0].OptimizedPortal);
        broken.WasCutOff = true;
        broken.HangUp();
        broken.Dispose();
        hosts[0].Remove(broken);
        return hosts;
    }

    private static Task LoadAsync(
        TargetWorld world,
        List<TargetSession>[] hosts,
        bool spreads,
        double seconds,
        double pause
    )
    {
        TimeSpan end = world.Now + TimeSpan.FromSeconds(seconds);
        return Task.WhenAll(hosts.Select(UseAsync));

        async Task UseAsync(List<TargetSession> paths)
        {
            while (world.Now < end)
            {
                ushort told = paths[0].OptimizedPortal;
                List<TargetSession> optimized = paths.FindAll(path => path.Nexus.Port == told);
                List<TargetSession> used =
                    optimized.Count > 0 ? optimized
                    : spreads ? paths
                    : paths[..1];
                await Task.WhenAll(used.Select(path => path.ValueAtAsync(0)));
                await world.WaitAsync(pause);
            }
        }
    }
}
