using Storage.EndToEnd.Tests.Kit;
using Storage.Tests.Kit.Tools;

namespace Storage.EndToEnd.Tests;

/// <summary>What <c>volume attach-line</c> prints is given to the real programs.</summary>
[Collection(ClusterCollection.Name)]
public sealed class AttachLineTests(ClusterFixture cluster)
{
    [FactWith("qemu-system-x86_64")]
    public async Task QemuBootsFromTheDisk()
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

        string line = (await cluster.StorageAsync("volume", "attach-line", volume, "--qemu")).Expect().Output;
        string machine = "-nodefaults -display none -m 16M -device isa-debug-exit,iobase=0xf4";
        (await Tool.RunAsync("qemu-system-x86_64", $"{machine} {line.Trim()}".Split(' '))).Expect(0x43);
    }

    [FactWith("virsh")]
    public async Task TheInstalledLibvirtAcceptsTheDisk()
    {
        await cluster.WholeAsync();
        string volume = await cluster.VolumeAsync("8MiB");
        string[] command = ["volume", "attach-line", volume, "--libvirt", "--certificates", "/etc/pki/storage"];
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
