using System.Security;

namespace Storage.Nodes.Guests;

/// <summary>A disk that a gateway serves by vhost-user-blk, in the words of QEMU and of libvirt. The gateway tells the
/// guest its size, its serial number and whether it may write.</summary>
/// <param name="Socket">The path of the disk's socket.</param>
/// <param name="Serial">The disk's serial number, which makes its ids differ from those of other disks.</param>
internal sealed record VhostDisk(string Socket, string Serial)
{
    /// <summary>The first release of libvirt that has such disks.</summary>
    public static readonly Version LeastLibvirt = new(7, 1);

    // From this release on QEMU has reconnect-ms, and later ones no longer have reconnect.
    private static readonly Version s_milliseconds = new(9, 2);

    /// <summary>QEMU's arguments, not quoted for a shell. QEMU makes a queue for each of the guest's processors.
    /// </summary>
    /// <param name="qemu">The release that has to accept them; null for a recent one.</param>
    public string[] ToQemuArguments(Version? qemu) =>
        [
            "-chardev",
            $"socket,id=vhost-{Serial},path={GuestDisk.Value(Socket)},"
                + (qemu is null || qemu >= s_milliseconds ? "reconnect-ms=1000" : "reconnect=1"),
            "-device",
            $"vhost-user-blk-pci,chardev=vhost-{Serial}",
        ];

    /// <summary>libvirt's <c>disk</c> element.</summary>
    public string ToLibvirtXml(string target) =>
        $"""
            <disk type='vhostuser' device='disk'>
              <driver name='qemu' type='raw'/>
              <source type='unix' path='{SecurityElement.Escape(Socket)}'>
                <reconnect enabled='yes' timeout='1'/>
              </source>
              <target dev='{target}' bus='virtio'/>
            </disk>
            """;
}
