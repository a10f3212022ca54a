using Storage.Block;
using Storage.Cluster;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Volumes;
using Xunit;
using static Storage.Targets.Tests.Paths.Blocks;

namespace Storage.Targets.Tests.Paths;

/// <summary>A pool with the code 2+2 loses two OSDs, so it serves reads and takes no writes.</summary>
public sealed class ReadOnlyPoolTests
{
    private readonly TargetWorld _world = new(layout: new StripeLayout(2, 2, 4096), keys: new TestDisks());

    private VolumeName Disk => _world.NameOf("disk");

    [Theory]
    [InlineData("plain")]
    [InlineData("clone")]
    [InlineData("encrypted")]
    public void Volume_and_snapshot_open_and_writes_go_on_when_the_pool_returns(string kind) => Run(kind, async first =>
        {
            await LoseOsdsAsync();
            first.Dispose();
            VolumeSession snapshot = await _world.B.OpenPlainAsync(_world.NameOf("disk@s"));
            VolumeSession guest = await _world.A.OpenPlainAsync(Disk);
            Task<ResultCode> write = guest.FillAsync(0, 3);
            Assert.Equal((1, 2), (await snapshot.ValueAtAsync(0), await guest.ValueAtAsync(0)));
            Assert.Equal(ResultCode.NotPermitted, await snapshot.FillAsync(0, 4));
            Assert.False(write.IsCompleted);

            StartOsds();
            Assert.Equal(ResultCode.Ok, await write);
            await snapshot.Listing;
            Assert.Equal((1, 3), (await snapshot.ValueAtAsync(0), await guest.ValueAtAsync(0)));
            Assert.Equal([1, 1], (await _world.Store.GetAsync(Disk)).Openers.All.Select(one => one.ClientCount));
        });

    [Fact]
    public void Clients_that_come_and_go_meanwhile_leave_no_entry_and_no_write() => Run("plain", async first =>
        {
            await first.CloseAsync();
            await LoseOsdsAsync();
            for (int i = 0; i < 4; i++)
            {
                VolumeSession[] both = await Task.WhenAll(_world.B.OpenPlainAsync(Disk), _world.B.OpenPlainAsync(Disk));
                Assert.Equal((2, 2), (await both[0].ValueAtAsync(0), await both[1].ValueAtAsync(0)));
                Task<ResultCode> write = both[0].FillAsync(0, 3);
                both[0].HangUp();
                Assert.Equal(ResultCode.NotPermitted, await write);
                await Task.WhenAll(both.Select(session => session.CloseAsync()));
            }

            StartOsds();
            await _world.B.Core.WhenIdleAsync();
            Assert.Empty((await _world.Store.GetAsync(Disk)).Openers.All);
            Assert.Equal(2, await (await _world.A.OpenPlainAsync(Disk)).ValueAtAsync(0));
        });

    [Fact]
    public void The_waiting_writes_of_a_gateway_keep_none_of_its_clients_from_reading() => Run("plain", async first =>
        {
            await LoseOsdsAsync();
            Reactor.BufferSegment data = Filled(3, 4 << 20);
            Task[] writes = [.. Enumerable.Range(0, 17).Select(i => first.WriteAsync((i % 2) << 22, data).AsTask())];
            Assert.Equal(2, await (await _world.A.OpenPlainAsync(Disk)).ValueAtAsync(0));
            Assert.Equal(1, await (await _world.A.OpenPlainAsync(_world.NameOf("disk@s"))).ValueAtAsync(0));
            Assert.DoesNotContain(writes, write => write.IsCompleted);
        });

    [Fact]
    public void A_gateway_that_restarts_meanwhile_serves_its_guest() => Run("plain", async _ =>
        {
            await LoseOsdsAsync();
            _world.Kill(_world.A);
            Task resuming = _world.RestartAsync(_world.A);
            VolumeSession guest = await _world.A.OpenPlainAsync(Disk);
            Assert.Equal(2, await guest.ValueAtAsync(0));
            StartOsds();
            Assert.Equal(ResultCode.Ok, await guest.FillAsync(0, 3));
            await resuming;
        });

    [Theory]
    [InlineData("rollback", true)]
    [InlineData("rollback", false)]
    [InlineData("attach and detach", false)]
    public void A_client_that_a_command_has_not_seen_is_sent_away(string command, bool reads) =>
        Run("plain", async first =>
        {
            await first.CloseAsync();
            await LoseOsdsAsync();
            TaskCompletionSource slow = HoldEntries();
            VolumeSession guest = await _world.B.OpenPlainAsync(Disk);
            Task<ResultCode> write = guest.FillAsync(0, 3);
            bool endsBeforeAnswer = false;
            guest.Revoked += _ => endsBeforeAnswer = !write.IsCompleted;
            StartOsds();
            await _world.Store.CreateSnapshotAsync(_world.NameOf("disk@harmless"));
            Assert.Equal(2, await guest.ValueAtAsync(0));
            if (command == "rollback")
            {
                await _world.Store.RollBackAsync(_world.NameOf("disk@s"));
            }
            else
            {
                await _world.Store.Attacher.AttachAsync(Disk, "other", false, false);
                await _world.Store.Attacher.DetachAsync(Disk, "other");
            }

            Assert.True(!reads || await guest.ReadAsync(0, Size, new VolumeRead()) == ResultCode.IoError);
            slow.SetResult();
            Assert.Equal(ResultCode.NotPermitted, await write);
            Assert.True(guest.IsRevoked);
            Assert.True(endsBeforeAnswer, "the guest gets an error for a write that it could have repeated");
            Assert.Equal(command == "rollback" ? 1 : 2, await (await _world.B.OpenPlainAsync(Disk)).ValueAtAsync(0));
        });

    [Fact]
    public void A_gateway_that_cannot_show_its_life_is_not_taken_for_dead() => Run("plain", async guest =>
        {
            await LoseOsdsAsync();
            Task rollback = _world.Store.RollBackAsync(_world.NameOf("disk@s")).AsTask();
            await _world.WaitAsync(20);
            StartOsds();
            Assert.Equal(VolumeProblem.InUse, (await Assert.ThrowsAsync<VolumeException>(() => rollback)).Problem);
            Assert.Equal(ResultCode.Ok, await guest.FillAsync(0, 3));
        });

    [Fact]
    public void Hosts_log_in_and_read_on_every_path_as_far_as_their_reservations_allow() => Run("plain", async _ =>
        {
            Target target = await _world.ExportAsync("disk", TargetProtocol.Iscsi, Hosts);
            TargetSession holder = await _world.A.OpenAsync(target);
            await holder.Reservations.ChangeAsync(new(ReservationAction.Register, 0, 1));
            await holder.Reservations.ChangeAsync(
                new(ReservationAction.Reserve, 1, 0, ReservationType.ExclusiveAccess)
            );
            await LoseOsdsAsync();
            TargetSession other = await _world.B.OpenAsync(target, 1);
            TargetSession again = await _world.A.OpenAsync(target);
            Task<TargetStatus> write = again.FillAsync(0, 3);
            Assert.Equal((2, 2), (await holder.ValueAtAsync(0), await again.ValueAtAsync(0)));
            var read = new VolumeRead();
            Assert.Equal(TargetStatus.ReservationConflict, (await other.ReadAsync(0, Size, read)).Status);
            Assert.True(read.Pieces.IsEmpty);

            StartOsds();
            Assert.Equal(TargetStatus.PathError, await write);
            Assert.Equal(TargetStatus.Ok, await again.FillAsync(0, 4));
            Assert.Equal(4, await holder.ValueAtAsync(0));
        });

    private TaskCompletionSource HoldEntries()
    {
        var gate = new TaskCompletionSource();
        _world.Gate = (name, _) =>
            name.StartsWith(VolumeObjects.OpenedPrefix, StringComparison.Ordinal) ? gate.Task : Task.CompletedTask;
        return gate;
    }

    // Afterwards the renewal of the lock waits at its OSD, and a target's lease is over.
    private Task LoseOsdsAsync()
    {
        Array.ForEach([0, 1], _world.Cluster.Crash);
        return _world.WaitAsync(8);
    }

    private void StartOsds() => Array.ForEach([0, 1], _world.Cluster.Start);

    private void Run(string kind, Func<VolumeSession, Task> test) =>
        _world.Run(async () =>
        {
            await TestDisks.CreateAsync(_world, kind);
            VolumeSession first = await _world.A.OpenPlainAsync(Disk);
            await first.FillAsync(0, 1);
            await _world.Store.CreateSnapshotAsync(_world.NameOf("disk@s"));
            await first.FillAsync(0, 2);
            await test(first);
        });
}
