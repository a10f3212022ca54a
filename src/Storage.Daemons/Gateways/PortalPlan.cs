using System.Net;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting;
using Storage.Hosting.Configuration;

namespace Storage.Daemons.Gateways;

/// <summary>One socket for iSCSI or NVMe/TCP.</summary>
/// <param name="Listen">Where the gateway listens.</param>
/// <param name="Announced">What hosts are told.</param>
internal sealed record PortalSocket(IPEndPoint Listen, IPEndPoint Announced);

/// <summary>The sockets that a block gateway is to have besides those of NBD; null for one that is off.</summary>
internal sealed record PortalPlan(PortalSocket? Iscsi, PortalSocket? Nvme, PortalSocket? NvmeDiscovery)
{
    /// <summary>What the gateway announces once it has all its ports.</summary>
    public GatewayPortals Announced => new($"{Iscsi?.Announced}", $"{Nvme?.Announced}", $"{NvmeDiscovery?.Announced}");

    /// <summary>Works out the plan from the gateway's options, its folder and the defaults.</summary>
    /// <returns>Null if the gateway serves NBD only, and so no shares either.</returns>
    /// <exception cref="OperatorException">A setting is not valid, or not allowed.</exception>
    public static PortalPlan? Of(DaemonContext context, DaemonFile file, PortalFile options)
    {
        DaemonHome home = context.Home;
        NodeAddress nbd = AddressRules.Parse(file.Listen);
        PortalFile settings = options.Over(PortalFile.Read(context.Folder));
        bool isListed = IsListed(context, nbd);
        PortalAddresses usual = isListed ? PortalAddresses.Usual(nbd, home.Node is not null) : PortalAddresses.None;
        PortalAddresses chosen = usual.With(settings, home.MayLeaveLoopback);
        return chosen == PortalAddresses.None && !isListed
            ? null
            : new(SocketAt(chosen.Iscsi), SocketAt(chosen.Nvme), SocketAt(chosen.NvmeDiscovery));

        PortalSocket? SocketAt(NodeAddress? address)
        {
            if (address is not { } at)
            {
                return null;
            }

            var listen = new IPEndPoint(IPAddress.Parse(at.Host), at.Port);
            bool isWildcard = PortalAddresses.IsWildcard(listen.Address);
            IPAddress announced =
                settings.Announce is { } given ? PortalAddresses.ParseAnnounced(given)
                : home.Node is { } node && (isWildcard || node.Bind == at.Host) ? IPAddress.Parse(node.Address)
                : !isWildcard ? listen.Address
                : IPEndPoint.TryParse(GatewayAddress.Find(listen, file.MonitorAddresses()), out IPEndPoint? found)
                    ? found.Address
                : throw new OperatorException($"say with --announce IP at which address hosts reach {listen}.");
            return new(listen, new IPEndPoint(announced, listen.Port));
        }
    }

    // Whether the gateway is one of the daemons of a node or of a local cluster.
    private static bool IsListed(DaemonContext context, NodeAddress nbd) =>
        context.Folder is { } folder
        && ClusterFile.TryRead(context.Home.Folder) is { } cluster
        && cluster.Daemons.Any(daemon =>
            daemon.Name == Path.GetFileName(Path.TrimEndingDirectorySeparator(folder))
            && AddressRules.Parse(daemon.Address).Port == nbd.Port
        );
}
