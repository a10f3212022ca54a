using Storage.Cluster;
using Storage.Gateway;
using Xunit;
using static Storage.Targets.Tests.Paths.Blocks;

namespace Storage.Targets.Tests.Paths;

public sealed class FailoverTests
{
    private readonly TargetWorld _world = new();

    [Fact]
    public void The_other_path_serves_within_two_seconds_of_a_kill_and_becomes_the_optimized_one() =>
        Run(
            async (a, b) =>
            {
                _world.Kill(_world.A);
                Assert.InRange(await SecondsToWriteAsync(b), 0, 2);
                Assert.Single(_world.Cluster.Monitor.Map.Blocklist);
                await _world.WaitAsync(0.1);
                Assert.Equal(_world.B.PortalId, b.OptimizedPortal);
                Assert.Equal(1, _world.B.Metric("storage_target_failovers_total"));
            }
        );

    [Fact]
    public void An_owner_that_is_restarted_at_once_does_not_slow_the_failover_down() =>
        Run(
            async (a, b) =>
            {
                _world.Kill(_world.A);
                Task<double> seconds = SecondsToWriteAsync(b);
                await _world.WaitAsync(0.3);
                await _world.RestartAsync(_world.A);
                Assert.InRange(await seconds, 0, 2);
            }
        );

    [Fact]
    public void After_a_restart_both_gateways_name_the_same_path_and_nobody_waits_for_the_host() =>
        Run(
            async (a, b) =>
            {
                // The path is announced for the portal that it would not have by itself.
                TestGateway owner =
                    PortalChoice.Choose(_world.A.Targets.Portals.All(a.Target.Protocol), a.Target.Uuid, null)!.Id == 1
                        ? _world.B
                        : _world.A;
                (TargetSession used, TargetSession standby) = owner == _world.A ? (a, b) : (b, a);
                await used.FillAsync(0, 2);
                await _world.WaitAsync(1);
                _world.Kill(owner);
                await _world.RestartAsync(owner);
                await _world.WaitAsync(2);
                Assert.DoesNotContain((await _world.Store.GetAsync(a.Target.Volume)).Openers.All, each =>
                    each.AbsentCount > 0
                );

                TargetSession again = await _world.Gateways[owner.PortalId - 1].OpenAsync(a.Target);
                Assert.Equal(standby.OptimizedPortal, again.OptimizedPortal);
            }
        );

    [Theory]
    [InlineData(0)]
    [InlineData(5)]
    public void Silence_is_counted_from_its_beginning_however_late_the_host_notices(int noticed) =>
        Run(
            async (a, b) =>
            {
                _world.Freeze(_world.A);
                await _world.WaitAsync(noticed);
                Assert.InRange(noticed + await SecondsToWriteAsync(b), 4.5, 7.5);
                Assert.Single(_world.Cluster.Monitor.Map.Blocklist);
            }
        );

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void An_owner_that_comes_back_from_silence_serves_nothing_more_and_its_host_can_connect_again(bool frozen) =>
        Run(
            async (a, b) =>
            {
                bool wasSentAway = false;
                a.ReconnectAsked += () => wasSentAway = true;
                (frozen ? (Action<TestGateway>)_world.Freeze : _world.CutOff)(_world.A);
                Task<TargetStatus> underWay = a.FillAsync(0, 7);
                Assert.InRange(await SecondsToWriteAsync(b), 4.5, 7.5);

                // These lay in its socket, and are read before any of its timers fires.
                Task<TargetStatus> late = a.FillAsync(0, 8);
                ValueTask<TargetOutcome> read = a.ReadAsync(0, Size, new());
                if (frozen)
                {
                    _world.Thaw(_world.A);
                }

                _world.HealNetwork();
                Assert.Equal(TargetStatus.PathError, await underWay);
                Assert.Equal(TargetStatus.PathError, await late);
                Assert.Equal(TargetStatus.PathError, (await read).Status);
                Assert.True(wasSentAway);

                TargetSession again = await _world.A.OpenAsync(a.Target);
                a.Dispose();
                Assert.Equal(2, await again.ValueAtAsync(0));
                Assert.Single(_world.Cluster.Monitor.Map.Blocklist);
            }
        );

    [Fact]
    public void A_write_in_the_socket_of_a_paused_standby_gateway_does_not_overwrite_what_came_later() =>
        Run(
            async (a, b) =>
            {
                _world.Pause(_world.B);
                await _world.WaitAsync(5);
                await a.FillAsync(0, 7);
                await a.FillAsync(0, 8);
                _world.Thaw(_world.B);

                Assert.Equal(TargetStatus.PathError, await b.FillAsync(0, 7));
                Assert.Equal(8, await a.ValueAtAsync(0));
            }
        );

    // Nobody fences a gateway that does not hold the lock, so it has to drop such a write by itself.
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_write_that_was_stuck_on_a_silent_standby_path_does_not_overwrite_what_came_later(bool frozen) =>
        Run(
            async (a, b) =>
            {
                (frozen ? (Action<TestGateway>)_world.Freeze : _world.CutOff)(_world.B);
                Task<TargetStatus> stuck = b.FillAsync(0, 7);
                await _world.WaitAsync(5);
                await a.FillAsync(0, 7);
                await a.FillAsync(0, 8);
                if (frozen)
                {
                    _world.Thaw(_world.B);
                }

                _world.HealNetwork();
                Assert.Equal(TargetStatus.PathError, await stuck);
                await _world.WaitAsync(1);
                Assert.Equal(8, await a.ValueAtAsync(0));
            }
        );

    [Fact]
    public void A_write_is_dropped_by_a_gateway_that_fell_silent_while_it_handed_the_lock_over() =>
        Run(
            async (a, b) =>
            {
                // The header's first change asks for the lock, and its second gives it up. The answer to that is late.
                int changes = 0;
                Task<TargetStatus>? stuck = null;
                _world.Gate = (name, operation) =>
                {
                    if (name == a.Info.HeaderObject && operation.IsWrite && ++changes == 2)
                    {
                        _world.Deafen(_world.A);
                        stuck = a.FillAsync(0, 7);
                    }

                    return Task.CompletedTask;
                };
                await b.FillAsync(Size, 1);
                await _world.WaitAsync(5);
                await b.FillAsync(0, 8);
                _world.HealNetwork();
                Assert.Equal(TargetStatus.PathError, await stuck!);
                Assert.Equal(8, await b.ValueAtAsync(0));
                Assert.Empty(_world.Cluster.Monitor.Map.Blocklist);
            }
        );

    [Fact]
    public void A_short_pause_of_the_owner_costs_neither_a_fence_nor_a_path() =>
        Run(
            async (a, b) =>
            {
                _world.Freeze(_world.A);
                Task<TargetStatus> write = b.FillAsync(0, 2);
                await _world.WaitAsync(3);
                _world.Thaw(_world.A);
                Assert.Equal(TargetStatus.Ok, await write);
                Assert.Equal(2, await a.ValueAtAsync(0));
                Assert.Empty(_world.Cluster.Monitor.Map.Blocklist);
            }
        );

    [Fact]
    public void An_OSD_that_holds_up_the_owners_signs_of_life_gets_nobody_fenced() =>
        Run(
            async (a, b) =>
            {
                // Reads of that object go on, as they do when a replica hangs. The owner is busy all the while.
                Task hang = _world.WaitAsync(12);
                string signs = VolumeObjects.GatewayPrefix + _world.A.Core.Options.Name;
                _world.Gate = (name, operation) =>
                    operation.IsWrite && (name == signs || IsData(name)) ? hang : Task.CompletedTask;
                Task<TargetStatus>[] writes = [a.FillAsync(0, 2), b.FillAsync(Size, 3)];
                Assert.Equal([TargetStatus.Ok, TargetStatus.Ok], await Task.WhenAll(writes));
                Assert.Empty(_world.Cluster.Monitor.Map.Blocklist);
            }
        );

    [Fact]
    public void A_silent_owner_of_a_volume_without_a_target_is_waited_for_as_long_as_ever() =>
        _world.Run(async () =>
        {
            await _world.Store.CreateAsync(_world.NameOf("plain"), 1 << 20);
            VolumeSession a = await _world.A.OpenPlainAsync(_world.NameOf("plain"));
            VolumeSession b = await _world.B.OpenPlainAsync(_world.NameOf("plain"));
            await a.WriteAsync(0, Filled(1));
            _world.Freeze(_world.A);
            TimeSpan began = _world.Now;
            await b.WriteAsync(0, Filled(2));
            Assert.InRange((_world.Now - began).TotalSeconds, 15, 17);
        });

    private async Task<double> SecondsToWriteAsync(TargetSession path)
    {
        TimeSpan began = _world.Now;
        Assert.Equal(TargetStatus.Ok, await path.FillAsync(0, 2));
        return (_world.Now - began).TotalSeconds;
    }

    // The second path is opened first, so that it learns of the owner only by being told.
    private void Run(Func<TargetSession, TargetSession, Task> test) =>
        _world.Run(async () =>
        {
            Target target = await _world.AddDiskAsync();
            TargetSession b = await _world.B.OpenAsync(target);
            TargetSession a = await _world.A.OpenAsync(target);
            await a.FillAsync(0, 1);
            await _world.WaitAsync(2.2);
            await test(a, b);
        });
}
