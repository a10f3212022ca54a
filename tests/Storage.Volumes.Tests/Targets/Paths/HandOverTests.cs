using Storage.Block;
using Storage.Gateway;
using Storage.Tests.Kit.Tools;
using Xunit;
using static Storage.Targets.Tests.Paths.Blocks;

namespace Storage.Targets.Tests.Paths;

public sealed class HandOverTests
{
    [Fact]
    public void A_host_that_alternates_between_gateways_reads_what_it_wrote_and_waits_milliseconds()
    {
        var world = new TargetWorld();
        world.Run(async () =>
        {
            Target target = await world.AddDiskAsync();
            TargetSession[] paths = [await world.A.OpenAsync(target), await world.B.OpenAsync(target)];
            TimeSpan began = world.Now;
            for (byte round = 1; round <= 20; round++)
            {
                Assert.Equal(TargetStatus.Ok, await paths[0].FillAsync(0, round));
                Assert.Equal(round, await paths[1].ValueAtAsync(0));
            }

            Assert.InRange((world.Now - began).TotalMilliseconds / 40, 0, 20);
            Assert.Empty(world.Cluster.Monitor.Map.Blocklist);
            Assert.Empty(world.Warnings);
        });
    }

    [Fact]
    public void Two_gateways_on_a_real_loop_hand_the_lock_over()
    {
        using var world = new LoopbackTargetWorld();
        byte read = world.OnLoop(async () =>
        {
            Target target = await world.AddDiskAsync();
            using TargetSession first = await world.A.OpenAsync(target);
            using TargetSession second = await world.B.OpenAsync(target);
            await first.FillAsync(512, 7);
            return await second.ValueAtAsync(512);
        });
        Assert.Equal(7, read);
    }

    [Fact]
    public void Two_hosts_that_begin_at_the_same_moment_are_both_served_at_once()
    {
        var world = new TargetWorld();
        world.Run(async () =>
        {
            (TargetSession a, TargetSession b) = await world.OpenBothAsync();

            await world.WaitAsync(1); // until the gateways have learnt of each other

            // The call of the second gateway comes while the first one still reads the header of its new lock.
            int reads = 0;
            world.Gate = (name, operation) =>
                name == a.Info.HeaderObject && !operation.IsWrite && ++reads == 2
                    ? world.WaitAsync(0.05)
                    : Task.CompletedTask;
            TimeSpan began = world.Now;
            Task<TargetStatus> first = a.FillAsync(0, 1);
            await world.WaitAsync(0.02);
            await Task.WhenAll(first, b.FillAsync(Size, 2));
            Assert.InRange((world.Now - began).TotalMilliseconds, 50, 150);
        });
    }

    [Fact]
    public void Three_busy_gateways_all_get_their_turn()
    {
        var world = new TargetWorld(gateways: 3);
        world.Run(async () =>
        {
            Target target = await world.AddDiskAsync();
            TargetSession[] paths = await Task.WhenAll(world.Gateways.Select(gateway => gateway.OpenAsync(target)));
            TimeSpan end = world.Now + TimeSpan.FromSeconds(1.5);
            TimeSpan longest = default;
            await Task.WhenAll(
                paths.Select(async path =>
                {
                    while (world.Now < end)
                    {
                        TimeSpan began = world.Now;
                        await path.ValueAtAsync(0);
                        longest = world.Now - began > longest ? world.Now - began : longest;
                    }
                })
            );
            Assert.InRange(longest.TotalMilliseconds, 0, 100);
        });
    }

    [Fact]
    public void The_lock_stays_until_a_slow_read_has_ended_and_its_owner_is_not_fenced_for_that()
    {
        var world = new TargetWorld();
        world.Run(async () =>
        {
            (TargetSession a, TargetSession b) = await world.OpenBothAsync();
            await a.FillAsync(0, 1);
            Task slow = world.WaitAsync(20);
            world.Gate = (name, operation) => IsData(name) && !operation.IsWrite ? slow : Task.CompletedTask;
            Task<byte> read = a.ValueAtAsync(0);
            Assert.Equal(TargetStatus.Ok, await b.FillAsync(0, 2));
            Assert.True(read.IsCompleted);
            Assert.Equal(1, await read);
            Assert.Empty(world.Cluster.Monitor.Map.Blocklist);
        });
    }

    [Fact]
    public void Requests_that_wait_for_the_lock_are_never_carried_out_after_an_abort_or_a_hang_up()
    {
        var world = new TargetWorld();
        world.Run(async () =>
        {
            (TargetSession a, TargetSession b) = await world.OpenBothAsync();
            await a.FillAsync(0, 1);
            Task<TargetStatus> aborted = b.FillAsync(0, 2);
            await b.AbortAsync();
            Task<TargetStatus> dropped = b.FillAsync(0, 3);
            b.HangUp();
            Assert.Equal([TargetStatus.Aborted, TargetStatus.PathError], await Task.WhenAll(aborted, dropped));

            await world.WaitAsync(0.1);
            Assert.Equal(1, await a.ValueAtAsync(0));
            Task<TargetStatus> running = a.FillAsync(0, 4);
            await a.AbortAsync();
            Assert.Equal(4, await a.ValueAtAsync(0));
            Assert.Equal(TargetStatus.Ok, await running);
        });
    }

    [Fact]
    public void Under_the_lock_a_request_passes_the_gateway_without_waiting_or_allocating()
    {
        var world = new TargetWorld();
        world.Run(async () =>
        {
            (TargetSession a, _) = await world.OpenBothAsync();
            await a.FillAsync(0, 1);

            // An empty range passes every layer, and ends before the client that would allocate for the test.
            var read = new VolumeRead();
            Allocations.AssertNone(() =>
            {
                EndsAtOnce(a.ReadAsync(0, 0, read));
                EndsAtOnce(a.WriteAsync(0, default));
            });
        });

        static void EndsAtOnce(ValueTask<TargetOutcome> request) =>
            Assert.True(request.IsCompleted && request.Result.IsOk);
    }
}
