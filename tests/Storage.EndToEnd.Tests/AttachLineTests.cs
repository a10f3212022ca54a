using System.Text.Json;
using Storage.EndToEnd.Tests.Kit;
using Storage.Tests.Kit.Gateway;
using Storage.Tests.Kit.Tools;
using Storage.Tests.Kit.Vhost;

namespace Storage.EndToEnd.Tests;

/// <summary>What <c>volume attach-line</c> prints is given to the real programs.</summary>
[Collection(ClusterCollection.Name)]
public sealed class AttachLineTests(ClusterFixture cluster)
{
    [TheoryWith("qemu-system-x86_64")]
    [InlineData("--qemu")]
    [InlineData("--qemu", "--vhost")]
    [InlineData("--qemu", "--vhost", "--read-only")]
    public async Task QemuBootsFromTheDisk(params string[] options)
    {
        // mov al, 0x21; out 0xF4, al; hlt. QEMU's device at that port ends it with the code 2 * 0x21 + 1.
        byte[] sector = new byte[512];
        ((ReadOnlySpan<byte>)[0xB0, 0x21, 0xE6, 0xF4, 0xF4]).CopyTo(sector);
        (sector[510], sector[511]) = (0x55, 0xAA);
        await cluster.WholeAsync();
        string volume = await cluster.VolumeAsync("8MiB");
        using (NbdClient writer = await NbdClient.ConnectAsync(cluster.NbdPort, volume))
        {
            await writer.WriteAsync(0, sector);
        }

        string line = (await cluster.StorageAsync(["volume", "attach-line", volume, .. options])).Expect().Output;
        string machine =
            "-nodefaults -display none -m 16M -device isa-debug-exit,iobase=0xf4"
            + " -object memory-backend-memfd,id=ram,size=16M -machine memory-backend=ram";
        (await Tool.RunAsync("qemu-system-x86_64", $"{machine} {line.Trim()}".Split(' '))).Expect(0x43);
    }

    [Fact]
    public async Task AVhostSocketOutlastsItsGatewayAndItsVolumesNameUntilItIsRemoved()
    {
        await cluster.WholeAsync();
        string volume = await cluster.VolumeAsync("8MiB");
        (byte[] before, byte[] after) = (LoopsWorld.Pattern(4096, 1), LoopsWorld.Pattern(4096, 2));
        string socket = await SocketOfAsync(volume);
        (await cluster.StorageAsync("volume", "rename", volume, volume += "-renamed")).Expect();
        using (var guest = new VhostFrontEnd(socket))
        {
            GuestRing ring = guest.Connect().Start().Rings[0];
            Assert.Equal(0, ring.Run(GuestRing.Write, 0, before));
            (await cluster.StorageAsync("volume", "snapshot", "create", $"{volume}@old")).Expect();
            await cluster.KillAsync("nbd.0");
            Assert.Contains(
                "no gateway answers",
                (await cluster.StorageAsync("gateway", "vhost", "ls")).Expect(1).Error
            );
            ring.Submit(1, GuestRing.Write, 0, after);
            await cluster.StartAsync("nbd.0");
            guest.Connect().Start();
            Assert.Equal((1, 0, 1), ring.Reap());
            Assert.Matches($"{volume} +rw +1 ", (await cluster.StorageAsync("gateway", "vhost", "ls")).Expect().Output);
            Assert.Contains(
                "stop the guest",
                (await cluster.StorageAsync("gateway", "vhost", "rm", volume)).Expect(1).Error
            );
            Assert.Equal(after, ring.Load(0, 4096));
        }

        string old = await SocketOfAsync($"{volume}@old");
        using (var guest = new VhostFrontEnd(old))
        {
            Assert.Equal(before, guest.Connect().Start().Rings[0].Load(0, 4096));
        }

        (await cluster.StorageAsync("volume", "snapshot", "rm", $"{volume}@old")).Expect();
        (await cluster.StorageAsync("gateway", "vhost", "rm")).Expect();
        Assert.Equal((true, false), (File.Exists(socket), File.Exists(old)));
        (await cluster.StorageAsync("gateway", "vhost", "rm", volume)).Expect();
        Assert.False(File.Exists(socket));

        async Task<string> SocketOfAsync(string name)
        {
            using JsonDocument line = await cluster.JsonAsync("volume", "attach-line", name, "--qemu", "--vhost");
            return line.RootElement.GetProperty("socket").GetString()!;
        }
    }

    [TheoryWith("virsh")]
    [InlineData("--certificates", "/etc/pki/storage")]
    [InlineData("--vhost")]
    public async Task TheInstalledLibvirtAcceptsTheDisk(params string[] options)
    {
        await cluster.WholeAsync();
        string volume = await cluster.VolumeAsync("8MiB");
        string[] command = ["volume", "attach-line", volume, "--libvirt", .. options];
        string disk = (await cluster.StorageAsync(command)).Expect().Output;
        string file = cluster.TempFile($"{volume}.xml");
        await File.WriteAllTextAsync(
            file,
            $"<domain type='test'><name>guest</name><memory>65536</memory><os><type>hvm</type></os>"
                + $"<devices>{disk}</devices></domain>"
        );
        (await Tool.RunAsync("virsh", "--connect", "test:///default", "define", "--validate", file)).Expect();
    }
}
