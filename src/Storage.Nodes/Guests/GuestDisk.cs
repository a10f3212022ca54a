using System.Security;
using Storage.Cluster;
using Storage.Coding;
using Storage.Gateway;
using static System.FormattableString;

namespace Storage.Nodes.Guests;

/// <summary>A volume as the disk of a guest, in the words of QEMU and of libvirt. Its requests wait for a gateway that
/// is away, and after that the guest pauses instead of seeing errors.</summary>
/// <param name="Export">The name of the volume or snapshot, as gateways take it.</param>
/// <param name="Serial">What the guest sees as the disk's serial number; see <see cref="SerialOf"/>.</param>
public sealed record GuestDisk(string Export, string Serial)
{
    // The first releases of libvirt with the attribute tlsHostname, and with <reconnect> for NBD.
    private static readonly Version s_tlsHostname = new(8, 2);
    private static readonly Version s_reconnect = new(9, 2);

    // The first release of QEMU with open-timeout.
    private static readonly Version s_openTimeout = new(7, 0);

    /// <summary>Makes QEMU's ids differ from those of other disks; see <see cref="SerialOf"/>. A serial number that was
    /// set cannot: two disks may have the same, and ids take fewer characters.</summary>
    public string Id { get; init; } = Serial;

    /// <summary>The gateway's TCP address, unless <see cref="Socket"/> is set.</summary>
    public NodeAddress Gateway { get; init; }

    /// <summary>The path of the gateway's Unix socket; null for TCP.</summary>
    public string? Socket { get; init; }

    /// <summary>The folder of the identity that QEMU shows; null without TLS.</summary>
    public string? Certificates { get; init; }

    /// <summary>The name that the gateway's certificate must have; null for the host of <see cref="Gateway"/>.
    /// </summary>
    public string? TlsHostname { get; init; }

    /// <summary>The guest may only read.</summary>
    public bool IsReadOnly { get; init; }

    /// <summary>libvirt's name of the device: <c>vd…</c> for virtio-blk, <c>sd…</c> for SCSI.</summary>
    public string Target { get; init; } = "vda";

    /// <summary>How long requests, and a QEMU that starts, wait for the gateway; whole seconds count.</summary>
    public TimeSpan ReconnectDelay { get; init; } = TimeSpan.FromMinutes(5);

    internal bool IsScsi => Target.StartsWith("sd", StringComparison.Ordinal);

    private long DelaySeconds => (long)ReconnectDelay.TotalSeconds;

    /// <inheritdoc cref="DiskSerial.Of"/>
    public static string SerialOf(string uuid, ulong snapshotId) => DiskSerial.Of(uuid, snapshotId);

    /// <summary>QEMU's arguments, not quoted for a shell. Their ids differ from those of any other disk.</summary>
    /// <param name="qemu">The release that has to accept them; null for a recent one.</param>
    public IReadOnlyList<string> ToQemuArguments(Version? qemu = null)
    {
        List<string> arguments = [];
        string server = Socket is null
            ? Invariant($"inet,file.server.host={Value(Gateway.Host)},file.server.port={Gateway.Port}")
                + ",file.server.keep-alive=on"
            : $"unix,file.server.path={Value(Socket)}";
        string tls = "";
        if (Certificates is not null)
        {
            arguments.AddRange("-object", $"tls-creds-x509,id=tls-{Id},endpoint=client,dir={Value(Certificates)}");
            tls = $",file.tls-creds=tls-{Id}" + (TlsHostname is null ? "" : $",file.tls-hostname={Value(TlsHostname)}");
        }

        arguments.AddRange(
            "-blockdev",
            $"driver=raw,node-name=disk-{Id},{(IsReadOnly ? "read-only=on" : "discard=unmap")},file.driver=nbd,"
                + $"file.server.type={server},file.export={Value(Export)}{tls},"
                + Invariant($"file.reconnect-delay={DelaySeconds}")
                + (qemu is null || qemu >= s_openTimeout ? Invariant($",file.open-timeout={DelaySeconds}") : "")
        );
        if (IsScsi)
        {
            arguments.AddRange("-device", $"virtio-scsi-pci,id=scsi-{Id}");
        }

        string device = IsScsi ? $"scsi-hd,bus=scsi-{Id}.0" : "virtio-blk-pci";
        arguments.AddRange("-device", $"{device},drive=disk-{Id},serial={Value(Serial)},werror=stop,rerror=stop");
        return arguments;
    }

    /// <summary>libvirt's <c>disk</c> element. libvirt takes the folder of certificates from its own settings.
    /// </summary>
    /// <param name="libvirt">The release that has to accept it; null for a recent one.</param>
    /// <exception cref="OperatorException">That release cannot be given <see cref="TlsHostname"/>.</exception>
    public string ToLibvirtXml(Version? libvirt)
    {
        if (TlsHostname is not null && libvirt is not null && libvirt < s_tlsHostname)
        {
            throw new OperatorException(
                $"--tls-hostname needs libvirt {s_tlsHostname}, and this is {libvirt}. Give --gateway an address that "
                    + "the gateway's certificate has."
            );
        }

        // Without tls='no', nbd_tls = 1 in qemu.conf would ask for TLS at a gateway that has none.
        string tls =
            (Certificates is null ? "tls='no'" : "tls='yes'")
            + (TlsHostname is null ? "" : $" tlsHostname='{Text(TlsHostname)}'");
        string discard = IsReadOnly ? "" : " discard='unmap'";
        string?[] lines =
        [
            "<disk type='network' device='disk'>",
            $"  <driver name='qemu' type='raw' cache='none'{discard} error_policy='stop' rerror_policy='stop'/>",
            $"  <source protocol='nbd' name='{Text(Export)}' {tls}>",
            Socket is null
                ? Invariant($"    <host name='{Text(Gateway.Host)}' port='{Gateway.Port}'/>")
                : $"    <host transport='unix' socket='{Text(Socket)}'/>",
            KnowsReconnect(libvirt) ? Invariant($"    <reconnect delay='{DelaySeconds}'/>") : null,
            "  </source>",
            $"  <target dev='{Text(Target)}' bus='{(IsScsi ? "scsi" : "virtio")}'/>",
            $"  <serial>{Text(Serial)}</serial>",
            IsReadOnly ? "  <readonly/>" : null,
            "</disk>",
        ];
        return string.Join('\n', lines.OfType<string>());
    }

    internal static bool KnowsReconnect(Version? libvirt) => libvirt is null || libvirt >= s_reconnect;

    // A single comma would begin the next option.
    internal static string Value(string text) => text.Replace(",", ",,", StringComparison.Ordinal);

    private static string Text(string text) => SecurityElement.Escape(text);
}
