using Storage.Block;
using Storage.Gateway;
using Storage.Messaging;
using Xunit;

namespace Storage.Targets.Tests.Paths;

/// <summary>An NBD guest's first write waits for the lock at a gateway that is cut off.</summary>
public sealed class AbandonedWriteTests
{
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
}
