using Storage.Block;
using Storage.Gateway;
using Storage.Volumes;
using Xunit;

namespace Storage.Targets.Tests.Paths;

public sealed class WaitingRequestTests
{
    [Theory]
    [InlineData(true, TargetStatus.PathError)]
    [InlineData(false, TargetStatus.Aborted)]
    public void A_write_that_waits_for_the_limits_is_dropped_with_its_session_and_no_other(
        bool hangsUp,
        TargetStatus expected
    )
    {
        var world = new TargetWorld();
        world.Run(async () =>
        {
            Target target = await world.AddDiskAsync();
            await world.Store.Settings.ChangeLimitsAsync(target.Volume, none =>
                none.With(LimitKind.WriteOperations, new(1))
            );
            TargetSession leaving = await world.A.OpenAsync(target);
            TargetSession staying = await world.A.OpenAsync(target, host: 1);
            Assert.Equal(TargetStatus.Ok, await leaving.FillAsync(0, 1));
            Task<TargetStatus> stale = leaving.FillAsync(0, 2);
            Task<TargetStatus> other = staying.FillAsync(Blocks.Size, 3);

            if (hangsUp)
            {
                leaving.HangUp();
            }
            else
            {
                await leaving.AbortAsync();
            }

            Assert.Equal((expected, TargetStatus.Ok), (await stale, await other));
            Assert.Equal(1, await staying.ValueAtAsync(0));
            Assert.Equal(3, await staying.ValueAtAsync(Blocks.Size));
        });
    }

    [Fact]
    public void A_volume_holds_a_quarter_of_the_memory_and_a_tenant_half()
    {
        const long Quarter = RequestMemory.DefaultBytes / 4;
        var world = new TargetWorld();
        world.Run(async () =>
        {
            VolumeInfo any = await world.Store.GetAsync((await world.AddDiskAsync()).Volume);
            var shared = new RequestMemory(RequestMemory.DefaultBytes);
            var resumed = new List<string>();
            ConnectionMemory first = Connect("acme/a"),
                sameVolume = Connect("acme/a"),
                second = Connect("acme/b"),
                gone = Connect("acme/c"),
                third = Connect("acme/c"),
                stranger = Connect("zeta/d");

            Assert.True(first.TryTake(Quarter));
            Assert.False(sameVolume.TryTake(1));
            Assert.True(second.TryTake(Quarter));
            Assert.False(gone.TryTake(Quarter));
            Assert.False(third.TryTake(Quarter));
            Assert.True(stranger.TryTake(Quarter));
            Assert.Equal((true, false), (second.HoldsUpOthers, stranger.HoldsUpOthers));

            gone.Close();
            second.Give(Quarter);
            Assert.Equal(["acme/c"], resumed);
            Assert.True(third.TryTake(Quarter));
            first.Give(Quarter);
            Assert.True(sameVolume.TryTake(1));
            Assert.Equal(((2 * Quarter) + 1, false), (shared.Lent, shared.IsShort));

            ConnectionMemory Connect(string volume)
            {
                var memory = new ConnectionMemory(shared, 0, long.MaxValue, () => resumed.Add(volume));
                memory.ChargeTo(any with { Name = world.NameOf(volume), Id = volume });
                return memory;
            }
        });
    }
}
