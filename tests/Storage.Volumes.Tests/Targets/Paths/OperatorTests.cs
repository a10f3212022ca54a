using Storage.Block;
using Storage.Gateway;
using Storage.Volumes;
using Xunit;
using static Storage.Targets.Tests.Paths.Blocks;

namespace Storage.Targets.Tests.Paths;

/// <summary>What connected hosts see of an operator's commands.</summary>
public sealed class OperatorTests
{
    private readonly TargetWorld _world = new();

    private VolumeName Disk => _world.NameOf("disk");

    [Fact]
    public void Hosts_hear_of_a_new_size_within_a_second_and_are_never_asked_to_reconnect_for_it() =>
        Run(
            async (a, b) =>
            {
                var sizes = new List<long>();
                Array.ForEach([a, b], path => path.Resized += sizes.Add);
                Assert.Equal(TargetStatus.OutOfRange, await b.FillAsync(64 << 20, 2));
                await _world.Store.ResizeAsync(Disk, (128 << 20) + 100);
                await _world.WaitAsync(1);
                Assert.Equal([128 << 20, 128 << 20], sizes);

                await _world.Store.Openers.ReconnectAsync(Disk);
                Assert.Equal(TargetStatus.Ok, await b.FillAsync(64 << 20, 2));
                Assert.False(a.HasEnded);
            }
        );

    [Theory]
    [InlineData(TargetProtocol.Iscsi, ClientKinds.Iscsi)]
    [InlineData(TargetProtocol.Nvme, ClientKinds.Nvme)]
    public void The_header_tells_by_which_protocol_hosts_use_a_volume(TargetProtocol protocol, ClientKinds kind) =>
        _world.Run(async () =>
        {
            await _world.Store.CreateAsync(Disk, 1 << 20);
            await _world.A.OpenAsync(await _world.ExportAsync("disk", protocol, Hosts));
            Assert.Equal(kind, Assert.Single((await _world.Store.GetAsync(Disk)).Openers.All).Kinds);
        });

    // A tenant may change the header, but may not call the gateways.
    [Fact]
    public void A_reconnect_shows_hosts_a_size_of_which_their_gateways_were_not_told() =>
        Run(
            async (a, b) =>
            {
                await _world.WaitAsync(1); // until the gateways have learnt of each other
                var sizes = new List<long>();
                a.Resized += sizes.Add; // its gateway would otherwise look only after half a minute
                await _world.Store.Headers.ChangeHeaderAsync(Disk, header => header with { Size = 128 << 20 }, default);
                await _world.WaitAsync(1);
                Assert.Empty(sizes);

                await _world.Store.Openers.ReconnectAsync(Disk);
                await _world.WaitAsync(1);
                Assert.Equal([128 << 20], sizes);
                Assert.Equal(TargetStatus.Ok, await b.FillAsync(64 << 20, 2));
            }
        );

    [Fact]
    public void Snapshots_leave_the_paths_alone() =>
        Run(
            async (a, b) =>
            {
                await _world.Store.CreateSnapshotAsync(_world.NameOf("disk@one"));
                await b.FillAsync(0, 2);
                await _world.Store.Groups.CreateGroupAsync(_world.NameOf("group"), [Disk]);
                await _world.Store.Groups.CreateGroupSnapshotAsync(_world.NameOf("group@two"));
                Assert.Equal(TargetStatus.Ok, await a.SwapAsync(0, 2, 3));

                Target past = await _world.ExportAsync("disk@one", TargetProtocol.Iscsi, Hosts);
                TargetSession reader = await _world.B.OpenAsync(past);
                Assert.Equal(1, await reader.ValueAtAsync(0));
                Assert.Equal(TargetStatus.ReadOnly, await reader.FillAsync(0, 4));
            }
        );

    [Fact]
    public void A_host_never_gets_the_volume_that_has_taken_its_disks_name() =>
        _world.Run(async () =>
        {
            Target target = await _world.AddDiskAsync();
            await _world.Store.RenameAsync(Disk, _world.NameOf("new"));
            await _world.Store.CreateAsync(Disk, 1 << 20);
            await Assert.ThrowsAsync<VolumeException>(() => _world.A.OpenAsync(target));
        });

    [Fact]
    public void A_move_costs_hosts_their_paths_for_a_moment_and_they_find_their_data_again() =>
        Run(
            async (a, b) =>
            {
                _world.Cluster.Monitor.ChangeNow(increment =>
                    increment.Pools.Add(
                        _world.Cluster.Monitor.Map.FindPool(1)! with
                        {
                            Id = 2,
                            Name = "other",
                            Created = increment.Epoch,
                        }
                    )
                );
                await _world.WaitAsync(1);
                Array.ForEach([a, b], path => path.ReconnectAsked += () => _ = CloseAsync(path));
                TimeSpan began = _world.Now;
                VolumeInfo before = await _world.Store.GetAsync(Disk);
                VolumeInfo moved = await _world.Store.Mover.RelocateAsync(before, new("other", "disk"), default);
                Assert.InRange((_world.Now - began).TotalSeconds, 0, 3);
                Assert.True(a.HasEnded && b.HasEnded);

                // By the old name, as a directory gives it that has not heard of the move yet.
                TargetSession again = await _world.B.OpenAsync(a.Target);
                Assert.Equal(TargetStatus.Ok, await again.SwapAsync(0, 1, 2));
                Assert.Equal(moved.Place, again.Info.Place);
                Assert.InRange((_world.Now - began).TotalSeconds, 0, 3);

                await _world.Store.Flattener.FlattenAsync(moved, null, default);
                Assert.Equal(2, await again.ValueAtAsync(0));
                Assert.InRange((_world.Now - began).TotalSeconds, 0, 5);
            }
        );

    [Fact]
    public void A_volume_with_connected_hosts_is_not_removed_renamed_or_rolled_back() =>
        Run(
            async (a, b) =>
            {
                await Assert.ThrowsAsync<VolumeException>(() => _world.Store.RemoveAsync(Disk).AsTask());
                await Assert.ThrowsAsync<VolumeException>(() =>
                    _world.Store.RenameAsync(Disk, _world.NameOf("new")).AsTask()
                );
                await _world.Store.CreateSnapshotAsync(_world.NameOf("disk@one"));
                await a.FillAsync(0, 2);
                await Assert.ThrowsAsync<VolumeException>(() =>
                    _world.Store.RollBackAsync(_world.NameOf("disk@one")).AsTask()
                );
                Assert.Equal(2, await b.ValueAtAsync(0));
            }
        );

    [Fact]
    public void Removing_a_host_ends_its_sessions_only_and_removing_the_target_leaves_nothing_open() =>
        Run(
            async (a, b) =>
            {
                TargetSession other = await _world.B.OpenAsync(a.Target, host: 1);
                Assert.Equal(2, _world.B.Metric("storage_target_sessions{protocol=\"iscsi\"}"));
                Array.ForEach([a, b, other], path => path.Revoked += reason => _ = CloseAsync(path));
                Task<TargetStatus> waiting = b.FillAsync(0, 2);
                _world.Directory.Put(a.Target with { Hosts = [Hosts[1]] });
                Assert.Equal(TargetStatus.PathError, await waiting);
                Assert.Equal(1, await other.ValueAtAsync(0));
                await Assert.ThrowsAsync<VolumeException>(() => _world.A.OpenAsync(a.Target));

                _world.Directory.Remove(a.Target);
                await _world.WaitAsync(0.5);
                Assert.Empty((await _world.Store.GetAsync(Disk)).Openers.All);
                Assert.Equal(0, _world.Directory.Watches);
            }
        );

    [Fact]
    public void Attachments_know_a_host_by_its_name_and_a_forced_detach_ends_its_paths() =>
        Run(
            async (a, b) =>
            {
                await _world.Store.Attacher.AttachAsync(Disk, Hosts[0].Name);
                await Assert.ThrowsAsync<VolumeException>(() => _world.A.OpenAsync(a.Target, host: 1));
                Assert.Equal(TargetStatus.Ok, await b.FillAsync(0, 2));

                await _world.Store.Attacher.DetachByForceAsync(Disk, Hosts[0].Name);
                Assert.Equal(TargetStatus.PathError, await b.FillAsync(0, 3));
                Assert.Equal(TargetStatus.PathError, await a.FillAsync(0, 3));
                Assert.True(a.HasEnded && b.HasEnded);
            }
        );

    [Fact]
    public void An_exported_volume_uses_no_cache_not_even_for_the_NBD_client_that_had_one() =>
        _world.Run(async () =>
        {
            Target target = await _world.AddDiskAsync();
            await _world.Store.Settings.SetCacheAsync(Disk, 32 << 20);
            VolumeSession guest = await _world.A.OpenPlainAsync(Disk);
            await guest.FlushAsync();
            for (int write = 0; write < 3; write++)
            {
                await _world.WaitAsync(0.1);
                await guest.WriteAsync(0, Filled(1));
            }

            Assert.True(guest.HasUnflushedWrites);
            TargetSession host = await _world.A.OpenAsync(target);
            await host.FlushAsync();
            await host.FillAsync(0, 2);
            await guest.WriteAsync(Size, Filled(2));
            Assert.False(guest.HasUnflushedWrites);

            // Every read goes to the cluster, so none can be older than another gateway's write.
            int reads = 0;
            _world.Gate = (name, _) => Task.FromResult(reads += IsData(name) ? 1 : 0);
            for (int block = 0; block < 32; block++)
            {
                await host.ReadAsync(block << 16, 1 << 16);
            }

            Assert.Equal(32, reads);
        });

    [Fact]
    public void A_host_logs_in_while_another_hosts_write_is_stuck() =>
        Run(
            async (a, b) =>
            {
                var stuck = new TaskCompletionSource();
                _world.Gate = (name, _) => IsData(name) ? stuck.Task : Task.CompletedTask;
                Task<TargetStatus> write = a.FillAsync(0, 2);
                Task<TargetSession> login = _world.A.OpenAsync(a.Target, host: 1);
                await _world.WaitAsync(1);
                Assert.True(login.IsCompletedSuccessfully);
                stuck.SetResult();
                Assert.Equal(TargetStatus.Ok, await write);
            }
        );

    [Fact]
    public void A_hosts_paths_do_not_count_as_several_writers_but_an_NBD_client_beside_them_does() =>
        Run(
            async (a, b) =>
            {
                await b.FillAsync(0, 2);
                await _world.WaitAsync(1);
                Assert.False((await _world.Store.GetAsync(a.Target.Volume)).Openers.HaveSeveralWriters);
                await _world.A.OpenPlainAsync(a.Target.Volume);
                Assert.True((await _world.Store.GetAsync(a.Target.Volume)).Openers.HaveSeveralWriters);
            }
        );

    // As a protocol does, after the event has returned.
    private static async Task CloseAsync(TargetSession path)
    {
        path.HangUp();
        path.WasCutOff = true;
        await Task.Yield();
        path.Dispose();
    }

    private void Run(Func<TargetSession, TargetSession, Task> test) =>
        _world.Run(async () =>
        {
            (TargetSession a, TargetSession b) = await _world.OpenBothAsync();
            await a.FillAsync(0, 1);
            await test(a, b);
        });
}
