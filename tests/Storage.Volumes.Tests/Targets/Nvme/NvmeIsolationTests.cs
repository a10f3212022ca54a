using Storage.Gateway;
using Storage.Nvme;
using Storage.Tests.Kit.Nvme;
using Storage.Volumes;
using Xunit;
using static Storage.Targets.Tests.Nvme.NvmeWorld;
using static Storage.Tests.Kit.Nvme.Commands;

namespace Storage.Targets.Tests.Nvme;

/// <summary>What one host must not do to another, or to its own newer writes.</summary>
public sealed class NvmeIsolationTests
{
    [Fact]
    public void AStuckVolumeLeavesMemoryForOtherVolumes()
    {
        using var world = new NvmeWorld();
        Target other = world.Site.OnLoop(() => world.Site.AddTargetAsync("other", TargetProtocol.Nvme, [new(First)]));
        RawHost neighbour = world.Connect(world.Request() with { SubsystemName = other.Name });
        Action release = world.HoldData();
        for (int controller = 0; controller < 9; controller++)
        {
            RawHost host = world.Connect();
            foreach (RawQueue queue in new[] { host.Io, host.AddQueue(2), host.AddQueue(3), host.AddQueue(4) })
            {
                for (int read = 0; read < 32; read++)
                {
                    queue.Submit(Read(0, 2048));
                }
            }
        }

        world.Until(() => world.HeldOperations >= 250);
        world.Site.OnLoop(() => world.Site.Client.Gate = (_, _, _) => Task.CompletedTask);
        try
        {
            Assert.InRange(world.Site.OnLoop(() => world.Site.A.Targets.Memory.Lent), 0, 256 << 20);
            neighbour.Write(0, Pattern(1 << 20)).Ok();
        }
        finally
        {
            release();
        }
    }

    [Fact]
    public void OnlyAKeepAliveKeepsAControllerOnceItsHostSendsThem()
    {
        using var world = new NvmeWorld();
        RawHost host = world.Connect(world.Request() with { KeepAliveMilliseconds = 60_000 });
        host.Admin.Do(Admin(AdminOpcode.KeepAlive)).Ok();
        Assert.Equal(0, host.Identify(1)[96] & (1 << 6)); // hosts are not told that other traffic counts
        host.Admin.Do(Admin(AdminOpcode.SetFeatures, 0x0F, 200)).Ok();

        Assert.True(
            SpinWait.SpinUntil(
                () =>
                {
                    NvmeCommand read = Read(0, 1);
                    host.Io.Socket.Send(host.Io.Capsule(ref read), default, out _);
                    return world.Problems.Contains($"{First} has sent no keep-alive in time");
                },
                TimeSpan.FromSeconds(10)
            )
        );
    }

    [Fact]
    public void AHostThatClaimsAnothersIdentifierDoesNotGetItsReservation()
    {
        using var world = new NvmeWorld();
        RawHost holder = world.Connect();
        byte[] key = [7, 0, 0, 0, 0, 0, 0, 0];
        holder.Io.Do(Reservation(IoOpcode.ReservationRegister, 0), [.. new byte[8], .. key]).Ok();
        holder.Io.Do(Reservation(IoOpcode.ReservationAcquire, 1 << 8), [.. key, .. new byte[8]]).Ok();

        RawHost impostor = world.Connect(world.Request(Second) with { HostId = holder.Request.HostId });

        Assert.Equal(NvmeStatus.ReservationConflict, impostor.Write(0, Pattern(512)).Status);
        world.Connect(gateway: 1).Write(0, Pattern(512)).Ok();

        static NvmeCommand Reservation(IoOpcode opcode, uint action) =>
            new()
            {
                Opcode = (byte)opcode,
                Namespace = 1,
                Dword10 = action,
            };
    }
}
