using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Messaging;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;
using Storage.Security;

namespace Storage.Nodes;

/// <summary>
/// A new monitor for a cluster that has lost all of its own. It goes on from the newest map that any OSD has: from an
/// older one, as an export's is, OSDs would drop the pools and snapshots that came later.
/// </summary>
/// <param name="request">The machine that is to run it.</param>
/// <param name="confirmed">Do without OSDs that do not answer.</param>
/// <param name="report">Told each step.</param>
public sealed class MonitorRebuild(NodeRequest request, bool confirmed, Action<string> report)
{
    private readonly NodeDaemons _daemons = new(request.Folder, report);
    private readonly Dictionary<NodeAddress, MapStamp?> _asked = [];

    /// <summary>The export that the rebuild starts from, if any. It brings the keys of encrypted disks.</summary>
    public Administration.StateExport? Export { get; init; }

    /// <summary>The operator accepts that encrypted OSDs have no key afterwards.</summary>
    public bool MayLackDiskKeys { get; init; }

    /// <param name="authorities">Those of recovery files or of an export, beside those that the machine holds.</param>
    /// <param name="exported">A map from before; may be null.</param>
    /// <param name="osds">Addresses of OSDs, beside those of that map and of this machine.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The new map.</returns>
    public async Task<ClusterMap> RunAsync(
        Authority[] authorities,
        ClusterMap? exported,
        IEnumerable<NodeAddress> osds,
        CancellationToken cancellation
    )
    {
        var identity = new IdentityFolder(request.Folder);
        ClusterFile? known = ClusterFile.TryRead(request.Folder);
        authorities = [.. authorities.UnionBy(identity.ReadAuthorities(), one => one.Fingerprint)];
        Authority? authority = authorities.FirstOrDefault();
        Guid fsid = ClusterOf(authority, exported, known);
        NodeFile? node =
            known is null || NodeFile.TryRead(request.Folder) is not null
                ? request.Plan(() =>
                    throw new OperatorException("say with --address under which address other nodes reach this one.")
                )
                : null;
        using IDisposable alone = await _daemons.HoldAsync(cancellation);
        IEnumerable<NodeAddress> own = known
            ?.Daemons.Where(daemon => daemon.Role == "osd")
            .Select(daemon => AddressRules.Parse(daemon.Address))
            ?? [];
        using var maps = new OsdMapExchange(
            fsid,
            authority is null ? [null] : [.. authorities.Select(one => BorrowIdentity(one, authorities))]
        );
        ClusterMap map = await FindNewestAsync(maps, exported, [.. osds, .. own]);
        await RefuseLivingMonitorsAsync(map, cancellation);
        RefuseLostKeys(map);
        Administration.StateExport? withKeys = await FindUsableExportAsync(map, cancellation);
        MonitorInfo monitor = node?.Monitor ?? FindOwnMonitor(map);

        ClusterSecurity security = authority is null
            ? map.Security
            : Certify(identity, authorities, map, node?.Addresses ?? [monitor.Address.Host], monitor.Name);
        var founding = Founding.After(map, monitor, security, DateTimeOffset.UtcNow.ToUnixTimeMilliseconds());
        await ReplaceMonitorsAsync(
            known
                ?? new ClusterFile
                {
                    Folder = request.Folder,
                    Fsid = fsid,
                    Monitors = [],
                },
            node,
            founding,
            cancellation
        );
        var update = new MapUpdate(map.Encode(), [founding.Change]);
        await Task.WhenAll(_asked.Where(osd => osd.Value is not null).Select(osd => maps.AskAsync(osd.Key, update)));
        if (authority is not null || AddressRules.IsLoopback(monitor.Address))
        {
            await _daemons.StartAsync(cancellation, "mon");
            using Rpc.Admin.AdminClient admin = _daemons.Cluster.ConnectAdmin();
            await (withKeys?.ConfirmDiskKeysAsync(admin, cancellation) ?? Task.CompletedTask);
            await _daemons.StartAsync(cancellation);
        }
        else
        {
            report($"start it: storage mon run --insecure-network --data {request.Folder}/mon.{monitor.Name}");
        }

        return founding.Result;
    }

    private static Guid ClusterOf(Authority? authority, ClusterMap? exported, ClusterFile? known)
    {
        if (authority is null && known is not { HasIdentity: false })
        {
            throw new OperatorException(
                "this machine does not hold the authority's key: give --recovery-file. For a cluster without "
                    + "one, name the folder of its cluster.json with --data."
            );
        }

        Guid fsid = exported?.Fsid ?? (authority is null ? known!.Fsid : Authority.ClusterOf(authority.Certificate));
        return known is null || known.Fsid == fsid
            ? fsid
            : throw new OperatorException($"the file is of cluster {fsid}, and this machine of {known.Fsid}.");
    }

    // Newer than every map, so that no OSD looks for it in its own. It is in memory only.
    private static IdentityFolder BorrowIdentity(Authority authority, Authority[] all)
    {
        DirectoryInfo folder = Directory.CreateTempSubdirectory("storage-");
        try
        {
            var identity = new IdentityFolder(folder.FullName);
            var trust = new Trust([.. all.SelectMany(one => one.Certificate)]);
            var never = new Epoch(uint.MaxValue);
            Enrolment.CertifyAlone(identity, authority, Entity.NodePrefix + "rebuild", [], never, trust);
            return identity;
        }
        finally
        {
            folder.Delete(recursive: true);
        }
    }

    private static ClusterSecurity Certify(
        IdentityFolder identity,
        Authority[] authorities,
        ClusterMap map,
        IReadOnlyList<string> addresses,
        string host
    )
    {
        Authority issuer = authorities.FirstOrDefault(one => one.Fingerprint == map.Security.Authority)
            ?? throw new OperatorException(
                "another authority signs for this cluster by now. Give the recovery file that 'storage authority "
                    + "begin' wrote, or an export that was made after it."
            );
        AuthorityReplacement now = map.Security.Replacement;
        string name = identity.Current?.Own.Principal is { Role: > EntityRole.Client } own
            ? own.Name
            : Entity.NodePrefix + host;
        Trust? trust = now.Step > 0 ? new Trust(now.Roots, now.Step) : null;
        Entity entity = Enrolment.CertifyAlone(identity, issuer, name, addresses, map.Epoch.Next, trust);
        identity.Keep(authorities);
        return map.Security.With(entity);
    }

    // Two quorums would write two histories.
    private static async Task RefuseLivingMonitorsAsync(ClusterMap map, CancellationToken cancellation)
    {
        string?[] problems = await Task.WhenAll(
            map.Monitors.Select(monitor => PortProbe.TryAsync(monitor.Address, echoes: false, cancellation))
        );
        if (Array.IndexOf(problems, null) is >= 0 and var alive)
        {
            throw new OperatorException(
                $"mon.{map.Monitors[alive].Name} still runs, at {map.Monitors[alive].Address}. If a majority "
                    + "can come back with its newest state, start those instead; else stop it for good first."
            );
        }
    }

    // The OSDs run, so nobody would notice the loss before their next start.
    private void RefuseLostKeys(ClusterMap map)
    {
        string[] held = [.. (Export?.DiskKeys ?? []).Select(key => DiskEncryption.FingerprintOf(key))];
        OsdId[] locked =
        [
            .. DiskEncryption.OsdsOf(map).Where(one => !held.Contains(one.Fingerprint)).Select(one => one.Osd),
        ];
        if (locked.Length > 0 && !MayLackDiskKeys)
        {
            throw new OperatorException(
                $"{string.Join(", ", locked)} would not survive a reboot, since their disk key is lost with "
                    + "the monitors. Run 'storage cluster import FILE' with an export that holds it; 'storage cluster "
                    + "export FILE --from-stopped-monitor' makes one on a node that has a monitor's folder. Failing "
                    + "that, add --without-disk-keys, reboot no node, and replace those OSDs one by one."
            );
        }
    }

    // Once the new monitor runs, the import cannot be repeated. So the key store is asked before anything changes.
    private async Task<Administration.StateExport?> FindUsableExportAsync(
        ClusterMap map,
        CancellationToken cancellation
    )
    {
        if (
            Export is null
            || await Export.FindMissingSecretAsync(KeyWrapping.Of(map), KeyStore.OfThisMachine, cancellation)
                is not { } missing
        )
        {
            return Export;
        }

        if (DiskEncryption.OsdsOf(map).Any() && !MayLackDiskKeys)
        {
            throw new OperatorException(
                $"{missing}. Nothing was changed. Give a newer export, or try again when the key store is back. "
                    + "Failing that, add --without-disk-keys, reboot no node, and replace the encrypted OSDs one by "
                    + "one."
            );
        }

        report($"the new monitor gets no disk keys: {missing}");
        return null;
    }

    private static MonitorInfo FindOwnMonitor(ClusterMap map) =>
        map.Monitors.FirstOrDefault(monitor => NodeNetwork.IsFree(monitor.Address))
        ?? throw new OperatorException("run this on a machine that has the address of one of the lost monitors.");

    private async Task<ClusterMap> FindNewestAsync(OsdMapExchange maps, ClusterMap? newest, NodeAddress[] seeds)
    {
        while (
            seeds
                .Concat(newest?.Osds.Select(osd => osd.Address) ?? [])
                .Where(address => !address.IsNone)
                .Except(_asked.Keys)
                .Take(32)
                .ToArray()
                is { Length: > 0 } next
        )
        {
            foreach (
                (NodeAddress address, ClusterMap? map) in next.Zip(
                    await Task.WhenAll(next.Select(address => maps.AskAsync(address)))
                )
            )
            {
                _asked[address] = map?.Stamp;
                newest = map is not null && (newest is null || map.Epoch >= newest.Epoch) ? map : newest;
            }
        }

        if (newest is null)
        {
            throw new OperatorException(
                "no OSD answers. Start them all (storage daemon start osd.N); on a machine without one, name "
                    + "one with --osd HOST:PORT. If the authority was replaced, give its newest recovery file too."
            );
        }

        RefuseForks(newest);
        string[] silent =
        [
            .. newest
                .Osds.Where(osd => (osd.IsUp || osd.IsIn) && _asked.GetValueOrDefault(osd.Address) is null)
                .Select(osd => $"{osd.Id} at {osd.Address}"),
        ];
        if (!confirmed && (silent.Length > 0 || _asked.Values.All(stamp => stamp is null)))
        {
            throw new OperatorException(
                $"no answer from {(silent.Length > 0 ? string.Join(", ", silent) : "any OSD")}, which may know "
                    + $"a newer map than {newest.Epoch}. Start them, or name their addresses with --osd; if they are "
                    + "gone for good, confirm (--yes-i-really-mean-it) and never start them again. If their nodes "
                    + "have lost only their system disks, confirm too, and keep their data disks as they are: "
                    + "'storage osd activate' takes them after a new join."
            );
        }

        report(
            $"{_asked.Values.Count(stamp => stamp is not null)} OSDs have answered; the newest map has epoch "
                + $"{newest.Epoch}"
        );
        return newest;
    }

    // The higher epoch need not be the better history: a restored monitor may have made many epochs with few OSDs.
    private void RefuseForks(ClusterMap newest)
    {
        ILookup<bool, string> byDissent = _asked
            .Where(osd => osd.Value is not null)
            .ToLookup(osd => newest.Contradicts(osd.Value!.Value), osd => $"the OSD at {osd.Key}");
        if (byDissent.Contains(true))
        {
            throw new OperatorException(
                $"there are two histories of the map. {string.Join(", ", byDissent[true])} cannot follow epoch "
                    + $"{newest.Epoch} of {string.Join(", ", byDissent[false].DefaultIfEmpty("the export"))}. "
                    + "Keep the side that has served your clients: stop the other side's OSDs, run 'storage mon "
                    + "rebuild --from-osds --yes-i-really-mean-it', and then replace those OSDs."
            );
        }
    }

    private async Task ReplaceMonitorsAsync(
        ClusterFile cluster,
        NodeFile? node,
        Founding founding,
        CancellationToken cancellation
    )
    {
        (node is null ? null : node with { HasJoined = true })?.Write(request.Folder);
        cluster.Change(file => file);
        await _daemons.StopAsync(cancellation, "s3", "nbd"); // they may know epochs that are lost
        foreach (
            string name in _daemons
                .All.Where(process => process.Daemon.Role == "mon")
                .Select(process => process.Name)
                .Append("mon." + founding.Result.Monitors[0].Name)
        )
        {
            await _daemons.RetireAsync(name, cancellation);
        }

        FirstNode.Found(_daemons, founding);
        if (node is not null)
        {
            _daemons.Settle(node);
        }
    }
}
