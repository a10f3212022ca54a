using System.Net;
using System.Text;
using System.Text.RegularExpressions;
using Storage.Cluster;
using Storage.Coding;

namespace Storage.Nodes.Guests;

/// <summary>What an operator has said about a guest's disk. What is null is found out, or has a default.</summary>
public sealed partial record AttachLineRequest
{
    private const int NbdPort = 10809;
    private const int LongestSocketBytes = 107; // sockaddr_un
    private const int LongestPathBytes = 4000;

    /// <summary>libvirt's XML is wanted, and not QEMU's arguments.</summary>
    public bool IsForLibvirt { get; init; }

    /// <summary>The release of the hypervisor's libvirt; null if it is not known.</summary>
    public Version? Libvirt { get; init; }

    /// <summary>The disk is served by vhost-user-blk, and not by NBD.</summary>
    public bool IsVhost { get; init; }

    /// <summary>The release of the hypervisor's QEMU, which only vhost asks for; null if it is not known.</summary>
    public Version? Qemu { get; init; }

    /// <summary>HOST or HOST:PORT.</summary>
    public string? Gateway { get; init; }

    /// <inheritdoc cref="GuestDisk.Socket"/>
    public string? Socket { get; init; }

    /// <summary>The folder of an identity, as the hypervisor has it.</summary>
    public string? Certificates { get; init; }

    /// <inheritdoc cref="GuestDisk.TlsHostname"/>
    public string? TlsHostname { get; init; }

    /// <summary>The gateway serves plain text although the cluster has identities.</summary>
    public bool IsPlain { get; init; }

    /// <inheritdoc cref="GuestDisk.IsReadOnly"/>
    public bool IsReadOnly { get; init; }

    /// <inheritdoc cref="GuestDisk.Target"/>
    public string? Target { get; init; }

    /// <inheritdoc cref="GuestDisk.ReconnectDelay"/>
    public TimeSpan? ReconnectDelay { get; init; }

    /// <summary>Checks the fields, and that they fit together.</summary>
    /// <exception cref="OperatorException">They do not.</exception>
    public void Check()
    {
        bool namesTls = Certificates is not null || TlsHostname is not null;
        string? problem =
            Socket is not null && Gateway is not null ? "give --gateway or --socket, not both."
            : Socket is not null && namesTls
                ? "a Unix socket takes no TLS: leave out --certificates and --tls-hostname."
            : IsPlain && namesTls ? "--no-tls goes with neither --certificates nor --tls-hostname."
            : Target is not null && !TargetName().IsMatch(Target)
                ? "--target takes vda, vdb, … for a virtio disk, or sda, sdb, … for a SCSI disk."
            : TlsHostname is not null && !IsHost(TlsHostname) ? "--tls-hostname takes a host name or an IP address."
            : Gateway is not null && !IsHost(ParseGateway().Host)
                ? "--gateway takes HOST or HOST:PORT, as in 10.0.0.11 or [fd00::11]:10809."
            : PathProblem("--socket", Socket, LongestSocketBytes)
                ?? PathProblem("--certificates", Certificates, LongestPathBytes);
        problem ??= IsVhost ? VhostProblem(namesTls) : null;
        if (problem is not null)
        {
            throw new OperatorException(problem);
        }
    }

    /// <summary>Reads <see cref="Gateway"/>, which is not null.</summary>
    internal NodeAddress ParseGateway() =>
        !IsHost(Gateway!) && NodeAddress.TryParse(Gateway!, out NodeAddress address)
            ? address
            : new NodeAddress(Gateway!.Trim('[', ']'), NbdPort);

    private string? VhostProblem(bool namesTls) =>
        namesTls || IsPlain || Socket is not null || Gateway is not null
            ? "--vhost uses this machine's gateway, without TLS: leave out --gateway, --socket and the options of TLS."
        : ReconnectDelay is not null
            ? "with --vhost, requests wait for as long as it takes: leave out --reconnect-delay."
        : Target is ['s', ..] ? "--vhost makes a virtio disk: --target takes vda, vdb, …."
        : Libvirt is not null && Libvirt < VhostDisk.LeastLibvirt
            ? $"--vhost needs libvirt {VhostDisk.LeastLibvirt}, and this is {Libvirt}."
        : null;

    // IPAddress also takes "[::1]:80", and a zone of any characters.
    private static bool IsHost(string text) =>
        HostName().IsMatch(text) || (Ipv6Characters().IsMatch(text) && IPAddress.TryParse(text, out _));

    private static string? PathProblem(string option, string? path, int mostBytes) =>
        path is null
        || (path is ['/', ..] && !path.Any(char.IsControl) && Encoding.UTF8.GetByteCount(path) <= mostBytes)
            ? null
            : $"{option} takes a path that begins with '/', of up to {mostBytes} bytes and without control characters.";

    [GeneratedRegex(@"^[vs]d[a-z]{1,3}\z")]
    private static partial Regex TargetName();

    [GeneratedRegex(@"^[A-Za-z0-9][-.A-Za-z0-9]{0,252}\z")]
    private static partial Regex HostName();

    [GeneratedRegex(@"^[:.0-9A-Fa-f]{2,45}\z")]
    private static partial Regex Ipv6Characters();
}
