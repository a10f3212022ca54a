using Storage.Block;
using Storage.Cluster;
using Storage.Gateway;
using Storage.Messaging;
using Xunit;

namespace Storage.Targets.Tests.Paths;

/// <summary>An NBD guest's write is held up at a gateway that is cut off or frozen.</summary>
public sealed class AbandonedWriteTests
{
    // The write lies in the socket, so the gateway sees it only when it wakes.
    [Theory]
    [InlineData(0.7, false, true)]
    [InlineData(3, false, true)]
    [InlineData(3, true, true)]
    [InlineData(8, true, true)]
    [InlineData(30, false, true)]
    [InlineData(30, false, false)]
    [InlineData(30, true, true)]
    public void A_write_in_the_socket_of_a_frozen_gateway_never_lands_on_a_newer_one(
        double seconds,
        bool hasLock,
        bool clocksStand
    )
    {
        var world = new TargetWorld();
        world.Run(async () =>
        {
            VolumeName disk = world.NameOf("disk");
            await TestDisks.CreateAsync(world, "plain");
            VolumeSession first = await world.A.OpenPlainAsync(disk);
            await (hasLock ? first.FillAsync(0, 9) : Task.CompletedTask);
            (clocksStand ? (Action<TestGateway>)world.Pause : world.Freeze)(world.A);
            Task elsewhere = GoOnElsewhereAsync();

            await world.WaitAsync(seconds);
            world.Thaw(world.A);
            await first.FillAsync(0, 1);
            await elsewhere;

            Assert.Equal(2, await (await world.B.OpenPlainAsync(disk)).ValueAtAsync(0));

            async Task GoOnElsewhereAsync()
            {
                using VolumeSession second = await world.B.OpenPlainAsync(disk);
                Assert.Equal(ResultCode.Ok, await second.FillAsync(0, 1));
                Assert.Equal(ResultCode.Ok, await second.FillAsync(0, 2));
            }
        });
    }

    // The second gateway need not take the lock, which is when it would look at the first one.
    [Theory]
    [InlineData(0.7)]
    [InlineData(3)]
    [InlineData(8)]
    public void It_does_not_land_either_if_the_guest_returns_to_the_gateway_that_still_holds_the_lock(double seconds)
    {
        var world = new TargetWorld();
        world.Run(async () =>
        {
            VolumeName disk = world.NameOf("disk");
            await TestDisks.CreateAsync(world, "plain");
            VolumeSession halfOpen = await world.B.OpenPlainAsync(disk);
            await halfOpen.FillAsync(0, 9);
            VolumeSession first = await world.A.OpenPlainAsync(disk);
            await world.WaitAsync(3);
            world.Pause(world.A);
            Task back = ReturnAsync();

            await world.WaitAsync(seconds);
            world.Thaw(world.A);
            await first.FillAsync(0, 1);
            await back;

            Assert.Equal(2, await halfOpen.ValueAtAsync(0));

            async Task ReturnAsync()
            {
                using VolumeSession second = await world.B.OpenPlainAsync(disk);
                Assert.Equal(ResultCode.Ok, await second.FillAsync(0, 1));
                Assert.Equal(ResultCode.Ok, await second.FillAsync(0, 2));
            }
        });
    }

    // After the loss of a site, PGs peer just when its guests are started at the other one.
    [Theory]
    [InlineData(0)]
    [InlineData(6)]
    [InlineData(30)]
    public void A_guest_that_comes_from_a_dead_gateway_may_write_however_long_the_volume_took_to_open(double seconds)
    {
        var world = new TargetWorld();
        world.Run(async () =>
        {
            VolumeName disk = world.NameOf("disk");
            await TestDisks.CreateAsync(world, "plain");
            await (await world.B.OpenPlainAsync(disk)).FillAsync(0, 1);
            await world.WaitAsync(2);
            world.CutOff(world.B);
            Task peered = world.WaitAsync(seconds);
            world.Gate = (name, _) =>
                name.StartsWith(VolumeObjects.GatewayPrefix, StringComparison.Ordinal) ? peered : Task.CompletedTask;

            VolumeSession moved = await world.A.OpenPlainAsync(disk);

            Assert.Equal(ResultCode.Ok, await moved.FillAsync(0, 2));
            Assert.Equal(2, await moved.ValueAtAsync(0));
        });
    }

    [Fact]
    public void A_writer_whose_header_was_lost_and_restored_is_told_to_connect_again()
    {
        var world = new TargetWorld();
        world.Run(async () =>
        {
            await TestDisks.CreateAsync(world, "plain");
            VolumeSession first = await world.A.OpenPlainAsync(world.NameOf("disk"));
            await first.FillAsync(0, 2);
            var ended = new TaskCompletionSource();
            first.Failed += () => ended.TrySetResult();

            var loss = new ObjectOperation().Add(OperationCode.Remove);
            (
                await world.Cluster.Client.ExecuteAsync(first.Info.PoolId, first.Info.HeaderObject, loss, default)
            ).Dispose();
            await ended.Task;
            first.Dispose();

            VolumeSession again = await world.A.OpenPlainAsync(world.NameOf("disk"));
            Assert.Equal(2, await again.ValueAtAsync(0));
            Assert.Equal(ResultCode.Ok, await again.FillAsync(0, 3));
        });
    }

    [Fact]
    public void A_reader_outlasts_the_pause_of_its_gateway_and_may_write_when_no_old_write_can_come_any_more()
    {
        var world = new TargetWorld();
        world.Run(async () =>
        {
            VolumeName disk = world.NameOf("disk");
            await TestDisks.CreateAsync(world, "plain");
            VolumeSession reader = await world.A.OpenPlainAsync(disk);
            world.Pause(world.A);
            await (await world.B.OpenPlainAsync(disk)).FillAsync(0, 2);
            world.Thaw(world.A);

            await world.WaitAsync(185);

            Assert.Equal(2, await reader.ValueAtAsync(0));
            Assert.Equal(ResultCode.Ok, await reader.FillAsync(0, 3));
        });
    }

    [Fact]
    public void A_late_write_is_dropped_by_a_gateway_that_came_back_in_time_to_hand_its_lock_over()
    {
        var world = new TargetWorld();
        world.Run(async () =>
        {
            await TestDisks.CreateAsync(world, "plain");
            VolumeSession first = await world.A.OpenPlainAsync(world.NameOf("disk"));
            await first.FillAsync(0, 3);
            world.CutOff(world.A);
            await world.WaitAsync(6);
            VolumeSession second = await world.B.OpenPlainAsync(world.NameOf("disk"));
            Task<ResultCode> repeated = second.FillAsync(0, 2);
            world.HealNetwork();
            await repeated;
            await world.WaitAsync(5);
            Assert.False(first.HasLostLock);

            await first.FillAsync(0, 1);

            Assert.Equal(2, await second.ValueAtAsync(0));
        });
    }

    [Theory]
    [InlineData("hangs up", 2)]
    [InlineData("moves silently", 2)]
    [InlineData("stays", 1)]
    public void The_write_lands_only_if_its_guest_has_not_gone_on_at_another_gateway(string guest, byte expected)
    {
        var world = new TargetWorld();
        world.Run(async () =>
        {
            VolumeName disk = world.NameOf("disk");
            await TestDisks.CreateAsync(world, "plain");
            VolumeSession first = await world.A.OpenPlainAsync(disk);
            world.CutOff(world.A);
            Task<ResultCode> old = first.FillAsync(0, 1);
            await world.WaitAsync(1);
            if (guest == "hangs up")
            {
                first.WasCutOff = true;
                first.HangUp();
            }

            VolumeSession second = await world.B.OpenPlainAsync(disk);
            await (guest == "stays" ? Task.CompletedTask : second.FillAsync(0, 2));
            await world.WaitAsync(guest == "hangs up" ? 0.1 : 5);
            world.HealNetwork();
            await old;
            await world.WaitAsync(5);
            Assert.Equal(expected, await second.ValueAtAsync(0));
            Assert.Equal(ResultCode.Ok, await second.FillAsync(0, 3));
        });
    }

    [Theory]
    [InlineData("old connection", 0, 2)]
    [InlineData("old connection", 100, 2)]
    [InlineData("new connection", 10, 1)]
    public void A_write_that_arrives_after_its_guest_has_moved_lands_only_from_a_new_connection(
        string via,
        int secondsLate,
        byte expected
    )
    {
        var world = new TargetWorld();
        world.Run(async () =>
        {
            VolumeName disk = world.NameOf("disk");
            await TestDisks.CreateAsync(world, "plain");
            VolumeSession first = await world.A.OpenPlainAsync(disk);
            await world.WaitAsync(1);
            world.Freeze(world.A);
            await world.WaitAsync(5);
            VolumeSession second = await world.B.OpenPlainAsync(disk);
            await second.FillAsync(0, 2);
            await world.WaitAsync(2);
            world.Thaw(world.A);
            await world.WaitAsync(secondsLate);
            if (via == "new connection")
            {
                first.WasCutOff = true;
                first.Dispose();
                first = await world.A.OpenPlainAsync(disk);
            }

            await first.FillAsync(0, 1);

            Assert.Equal(expected, await second.ValueAtAsync(0));
        });
    }
}
