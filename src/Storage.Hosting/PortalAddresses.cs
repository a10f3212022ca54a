using System.Net;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;

namespace Storage.Hosting;

/// <summary>Where a block gateway listens for iSCSI and NVMe/TCP. An address is null if that service is off.</summary>
public sealed record PortalAddresses(NodeAddress? Iscsi, NodeAddress? Nvme, NodeAddress? NvmeDiscovery)
{
    private const int IscsiPort = 3260;
    private const int NvmePort = 4420;
    private const int NvmeDiscoveryPort = 8009;

    /// <summary>No service at all. This is the default of a gateway that was made by hand, which may be meant for its
    /// own machine only.</summary>
    public static PortalAddresses None { get; } = new(null, null, null);

    /// <summary>The addresses that are not off.</summary>
    public IEnumerable<NodeAddress> All => ((NodeAddress?[])[Iscsi, Nvme, NvmeDiscovery]).OfType<NodeAddress>();

    /// <summary>The default of a gateway that <c>cluster up</c>, <c>cluster create</c> or <c>join</c> has made. A node
    /// with the usual ports takes the protocols' standard ports. Other gateways may share their machine with other
    /// clusters, so they stay within their own range of ports.</summary>
    /// <param name="nbd">Where the gateway listens for NBD.</param>
    /// <param name="isNode">False for a local cluster.</param>
    public static PortalAddresses Usual(NodeAddress nbd, bool isNode)
    {
        int portBase = nbd.Port - PortLayout.NbdOffset;
        return isNode && portBase == PortLayout.DefaultPortBase
            ? new(At(IscsiPort), At(NvmePort), At(NvmeDiscoveryPort))
            : new(
                At(portBase + PortLayout.IscsiOffset),
                At(portBase + PortLayout.NvmeOffset),
                At(portBase + PortLayout.NvmeDiscoveryOffset)
            );

        NodeAddress At(int port) => nbd with { Port = port };
    }

    /// <summary>Reads the address that a gateway announces.</summary>
    /// <exception cref="OperatorException">It is no IP address to which a host could connect.</exception>
    public static IPAddress ParseAnnounced(string text) =>
        IPAddress.TryParse(text, out IPAddress? ip)
        && ip.ToString().Equals(text, StringComparison.OrdinalIgnoreCase)
        && !IsWildcard(ip)
        && !ip.IsIPv6LinkLocal
            ? ip
            : throw new OperatorException(
                $"--announce {text}: write the IP address to which hosts connect, without a port and in its shortest "
                    + "form, as in 192.0.2.10 or 2001:db8::10."
            );

    /// <summary>Whether an address stands for all addresses of the machine.</summary>
    public static bool IsWildcard(IPAddress ip) => ip.Equals(IPAddress.Any) || ip.Equals(IPAddress.IPv6Any);

    /// <summary>These addresses, changed as an operator's settings say. Discovery is off while NVMe/TCP is.</summary>
    /// <param name="settings">The settings.</param>
    /// <param name="mayLeaveLoopback">See <see cref="DaemonHome.MayLeaveLoopback"/>.</param>
    /// <exception cref="OperatorException">A setting is not valid, or not allowed.</exception>
    public PortalAddresses With(PortalFile settings, bool mayLeaveLoopback)
    {
        NodeAddress? nvme = Choose(settings.NvmeListen, Nvme);
        NodeAddress? discovery = Choose(settings.NvmeDiscoveryListen, nvme is null ? null : NvmeDiscovery);
        if (nvme is null && discovery is not null)
        {
            throw new OperatorException("--nvme-discovery-listen needs an address for --nvme-listen too.");
        }

        if (settings.Announce is not null)
        {
            _ = ParseAnnounced(settings.Announce);
        }

        var chosen = new PortalAddresses(Choose(settings.IscsiListen, Iscsi), nvme, discovery);
        return chosen.All.Distinct().Count() == chosen.All.Count()
            ? chosen
            : throw new OperatorException("iSCSI, NVMe/TCP and NVMe's discovery each need a port of their own.");

        NodeAddress? Choose(string? setting, NodeAddress? usual) =>
            setting switch
            {
                null => usual,
                WebPort.Off => null,
                _ => AddressRules.ParseListen(setting, mayLeaveLoopback),
            };
    }
}
