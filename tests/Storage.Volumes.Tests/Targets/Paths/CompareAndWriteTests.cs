using Storage.Cluster;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Volumes;
using Xunit;
using static Storage.Targets.Tests.Paths.Blocks;

namespace Storage.Targets.Tests.Paths;

public sealed class CompareAndWriteTests
{
    [Theory]
    [InlineData("plain")]
    [InlineData("clone")]
    [InlineData("encrypted")]
    [InlineData("coded")]
    public void Two_hosts_that_count_through_two_gateways_lose_no_count_and_leave_the_next_block_alone(string kind) =>
        Run(kind, async (world, target) =>
        {
            TargetSession[] hosts = [await world.A.OpenAsync(target, 0), await world.B.OpenAsync(target, 1)];
            await hosts[0].FillAsync(Size, 1);
            await Task.WhenAll(hosts.Concat(hosts).Select(CountAsync).Append(WriteNextBlockAsync(hosts[1])));
            Assert.Equal(41, await hosts[0].ValueAtAsync(Size));
            Assert.Equal(30, await hosts[0].ValueAtAsync(2 * Size));
            Assert.Equal(kind == "clone" ? 9 : 0, await hosts[0].ValueAtAsync(0));

            static async Task CountAsync(TargetSession host)
            {
                for (int counted = 0; counted < 10; )
                {
                    byte seen = await host.ValueAtAsync(Size);
                    counted += await host.SwapAsync(Size, seen, seen + 1) == TargetStatus.Ok ? 1 : 0;
                }
            }

            static async Task WriteNextBlockAsync(TargetSession host)
            {
                for (byte value = 1; value <= 30; value++)
                {
                    Assert.Equal(TargetStatus.Ok, await host.FillAsync(2 * Size, value));
                }
            }
        });

    [Fact]
    public void A_miscompare_names_the_first_byte_that_differs_also_in_a_hole_and_in_the_next_object() =>
        Run("plain", async (world, target) =>
        {
            const int Length = TargetSession.LongestCompareAndWrite;
            const long Offset = (4 << 20) - Length / 2;
            TargetSession host = await world.A.OpenAsync(target);
            await host.FillAsync(4 << 20, 5);
            BufferSegment expected = Filled(0, Length);
            expected.Buffer!.Span.Slice(Length / 2, Size).Fill(5);
            foreach (int place in (int[])[0, 70_001, Length / 2 + 3, Length - 1])
            {
                expected.Buffer.Span[place] ^= 1;
                TargetOutcome outcome = await host.CompareAndWriteAsync(Offset, expected, Filled(6, Length));
                Assert.Equal(new TargetOutcome(TargetStatus.Miscompare, place), outcome);
                expected.Buffer.Span[place] ^= 1;
            }

            Assert.True((await host.CompareAndWriteAsync(Offset, expected, Filled(6, Length))).IsOk);
            Assert.Equal([6], (await host.ReadAsync(Offset, Length)).Distinct());
            BufferSegment tooLong = Filled(6, Length + Size);
            Assert.Equal(TargetStatus.OutOfRange, (await host.CompareAndWriteAsync(0, tooLong, tooLong)).Status);
        });

    // Whichever comes first, the other change is the one that stays: before it the comparison fails.
    [Theory]
    [InlineData("plain")]
    [InlineData("encrypted")]
    public void No_write_zero_or_discard_of_an_NBD_client_comes_between_the_comparison_and_the_write(string kind) =>
        Run(kind, async (world, target) =>
        {
            TargetSession host = await world.A.OpenAsync(target);
            VolumeSession guest = await world.A.OpenPlainAsync(target.Volume);
            var random = new Random(3);
            world.Gate = (name, _) => IsData(name) ? world.WaitAsync(random.Next(10) / 1000.0) : Task.CompletedTask;
            var outcomes = new HashSet<TargetStatus>();
            for (int round = 0; round < 60; round++)
            {
                await host.FillAsync(0, 1);
                Task<TargetStatus> swap = AfterAPauseAsync(() => host.SwapAsync(0, 1, 2));
                ResultCode changed = await AfterAPauseAsync(async () =>
                    (round % 3) switch
                    {
                        0 => await guest.WriteAsync(0, Filled(3)),
                        1 => await guest.ZeroAsync(0, Size),
                        _ => await guest.DiscardAsync(0, 4096),
                    }
                );
                outcomes.Add(await swap);
                Assert.Equal(ResultCode.Ok, changed);
                Assert.Equal(round % 3 == 0 ? 3 : 0, await host.ValueAtAsync(0));
            }

            Assert.Equal([TargetStatus.Ok, TargetStatus.Miscompare], outcomes.Order());

            async Task<T> AfterAPauseAsync<T>(Func<Task<T>> request)
            {
                await world.WaitAsync(random.Next(10) / 1000.0);
                return await request();
            }
        });

    [Fact]
    public void A_gateway_that_is_fenced_between_the_comparison_and_the_write_does_not_write() =>
        Run("plain", async (world, target) =>
        {
            TargetSession a = await world.A.OpenAsync(target, 0);
            TargetSession b = await world.B.OpenAsync(target, 1);
            await a.FillAsync(0, 1);
            world.Gate = (name, operation) =>
            {
                if (IsData(name) && operation.IsWrite)
                {
                    world.Gate = null;
                    world.Freeze(world.A);
                }

                return Task.CompletedTask;
            };
            Task<TargetStatus> late = a.SwapAsync(0, 1, 2);
            await world.WaitAsync(0.1);
            Assert.Equal(TargetStatus.Ok, await b.SwapAsync(0, 1, 3));
            world.Thaw(world.A);
            Assert.Equal(TargetStatus.PathError, await late);
            Assert.Equal(3, await b.ValueAtAsync(0));
        });

    private static void Run(string kind, Func<TargetWorld, Target, Task> test)
    {
        var world = new TargetWorld(
            layout: kind == "coded" ? new StripeLayout(2, 1, 4096) : null,
            keys: new TestDisks()
        );
        world.Run(async () =>
        {
            await TestDisks.CreateAsync(world, kind);
            await test(world, await world.ExportAsync("disk", TargetProtocol.Iscsi, Hosts));
        });
    }
}
