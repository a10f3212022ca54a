using System.Net;
using Storage.Cluster;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>The portals that the gateway records of the cluster map announce.</summary>
public sealed class MapPortals : IPortals
{
    private TargetPortal? _ownIscsi;
    private TargetPortal? _ownNvme;
    private TargetPortal[] _iscsi = [];
    private TargetPortal[] _nvme = [];

    /// <inheritdoc/>
    public event Action? Changed;

    /// <summary>The portals of all gateways, in the order of their ids.</summary>
    public static IReadOnlyList<TargetPortal> OfCluster(ClusterMap map, TargetProtocol protocol) =>
        [.. Announced(GatewayRecord.AllOf(map), protocol)];

    /// <inheritdoc/>
    public TargetPortal Own(TargetProtocol protocol) =>
        (protocol == TargetProtocol.Iscsi ? _ownIscsi : _ownNvme)
        ?? throw new InvalidOperationException($"this gateway does not serve {protocol}");

    /// <inheritdoc/>
    public IReadOnlyList<TargetPortal> All(TargetProtocol protocol) =>
        protocol == TargetProtocol.Iscsi ? _iscsi : _nvme;

    /// <summary>Takes the newest records, and raises <see cref="Changed"/> if the portals differ.</summary>
    /// <param name="gateways">The records of the map.</param>
    /// <param name="own">This gateway's record, with the addresses that it serves now. The map may lag behind.</param>
    public void Update(IReadOnlyList<GatewayRecord> gateways, GatewayRecord own)
    {
        // Another machine's loopback address would lead a host to the wrong gateway.
        GatewayRecord[] peers =
        [
            .. gateways.Where(other =>
                other.Name != own.Name
                && other.PortalId != own.PortalId
                && (other.Host == own.Host || !IsOnLoopback(other))
            ),
            own with
            {
                State = GatewayState.Up,
            },
        ];
        TargetPortal[] iscsi = [.. Announced(peers, TargetProtocol.Iscsi)];
        TargetPortal[] nvme = [.. Announced(peers, TargetProtocol.Nvme)];
        if (!iscsi.SequenceEqual(_iscsi) || !nvme.SequenceEqual(_nvme))
        {
            (_iscsi, _nvme) = (iscsi, nvme);

            // Connections that are being closed may still ask for the own portal.
            _ownIscsi = Array.Find(iscsi, portal => portal.Id == own.PortalId) ?? _ownIscsi;
            _ownNvme = Array.Find(nvme, portal => portal.Id == own.PortalId) ?? _ownNvme;
            Changed?.Invoke();
        }
    }

    private static bool IsOnLoopback(GatewayRecord gateway) =>
        Announced([gateway], TargetProtocol.Iscsi)
            .Concat(Announced([gateway], TargetProtocol.Nvme))
            .Any(portal => IPAddress.IsLoopback(portal.Address));

    private static IEnumerable<TargetPortal> Announced(IEnumerable<GatewayRecord> gateways, TargetProtocol protocol)
    {
        foreach (GatewayRecord gateway in gateways.Where(one => one.PortalId != 0).OrderBy(one => one.PortalId))
        {
            string? address = protocol == TargetProtocol.Iscsi ? gateway.Portals?.Iscsi : gateway.Portals?.Nvme;
            if (IPEndPoint.TryParse(address ?? "", out IPEndPoint? endPoint))
            {
                bool isUp = gateway.State == GatewayState.Up;
                yield return new((ushort)gateway.PortalId, gateway.Name, endPoint.Address, endPoint.Port, isUp)
                {
                    OpenerName = gateway.Portals!.OpenerName,
                };
            }
        }
    }
}
