using System.Globalization;
using Storage.Cluster;
using Storage.Monitor.Core;

namespace Storage.Monitor.Gateways;

/// <summary>Decides which port of its own a share can have.</summary>
/// <param name="draft">The next map.</param>
/// <param name="shares">The records in it.</param>
internal sealed class SharePortChoice(MapDraft draft, ShareRecord[] shares)
{
    private readonly int _common = KnownSettings.SharePort.In(draft.GetConfiguration, KnownSettings.SharePort.Usual);

    /// <summary>The ports that shares get by themselves.</summary>
    public (int First, int Last) Range { get; } =
        (
            KnownSettings.ShareFirstPort.In(draft.GetConfiguration, KnownSettings.ShareFirstPort.Usual),
            KnownSettings.ShareLastPort.In(draft.GetConfiguration, KnownSettings.ShareLastPort.Usual)
        );

    /// <summary>The port for a share that names none; 0 if none is free.</summary>
    public int Choose() =>
        SharePortHistory.Choose(
            Range,
            [.. shares.Select(share => share.Port)],
            PortsOfDaemons(draft.Base).Append(_common),
            draft.GetConfiguration(SharePortHistory.FreedKey)
        );

    /// <summary>Why a share cannot have the new port that its record names, with advice; null if it can.</summary>
    public string? FindObstacle(ShareRecord wanted)
    {
        int port = wanted.Port;
        ShareRecord[] others = Array.FindAll(shares, other => other.Volume != wanted.Volume);
        if (Array.Find(others, other => other.Port == port) is { } holder)
        {
            return DescribeHolder(holder);
        }

        if (PortsOfDaemons(draft.Base).Contains(port))
        {
            return $"port {port} belongs to a daemon: name another port, or none";
        }

        return port == _common && others.Length > 0 && draft.Base.Level >= FormatLevel.CommonSharePort
            ? $"port {port} serves all shares by their names, as HOST:/NAME, so this share needs no --port for it. To "
                + $"give it to one share, first run 'storage config set global {KnownSettings.SharePort.Name} 0', "
                + "which stops all mounts by name"
            : null;
    }

    // A gateway may run on any daemon's machine, and could take the port while that daemon restarts.
    private static IEnumerable<int> PortsOfDaemons(ClusterMap map) =>
        map
            .Monitors.SelectMany(monitor =>
                (int[])[monitor.Address.Port, monitor.AdminAddress.Port, monitor.Address.Port + PortLayout.WebOffset]
            )
            .Concat(map.Osds.OfType<Cluster.OsdInfo>().Select(osd => osd.Address.Port))
            .Concat(
                from gateway in GatewayRecord.AllOf(map)
                let portals = gateway.Portals ?? new GatewayPortals()
                from address in (string[])[gateway.Address, portals.Iscsi, portals.Nvme, portals.NvmeDiscovery]
                select int.TryParse(address.Split(':')[^1], CultureInfo.InvariantCulture, out int port) ? port : 0
            )
            .Where(port => port > 0);

    // Monitors do not know the names of volumes, but all commands take a UUID.
    private string DescribeHolder(ShareRecord holder)
    {
        string id = $"id:{holder.Volume}";
        string move = $"'storage share allow {id} --port {(Choose() is > 0 and var free ? $"{free}" : "PORT")}'";
        return draft.FindPool(holder.Place.Pool) is { Trash: not null }
                ? $"port {holder.Port} belongs to a share of a removed pool: name another port, or none. The port is "
                    + "free once that pool is purged; 'storage pool trash ls' lists it"
            : holder.IsPaused
                ? $"port {holder.Port} belongs to a share in the trash. To keep that share with another port, run "
                    + $"'storage volume trash restore {id} --as former-{holder.Port}' and {move}. To destroy it, run "
                    + $"'storage volume trash purge {id}'. Then repeat this command"
            : $"port {holder.Port} belongs to another share: name another port, or none. {move} frees it, and the "
                + "mounts at that port then hang";
    }
}
