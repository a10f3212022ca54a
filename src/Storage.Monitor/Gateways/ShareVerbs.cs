using System.Globalization;
using Storage.Cluster;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Gateways;

/// <summary>Keeps the map's <see cref="ShareRecord"/>s, and gives each a port of its own.</summary>
/// <param name="leader">Changes the map.</param>
internal sealed class ShareVerbs(MapLeader leader)
{
    /// <summary>Adds the method.</summary>
    public void AddTo(AdminVerbs verbs) => verbs.Change<ShareSetRequest>("ShareSet", Set);

    /// <summary>Forgets the shares of a pool that is being destroyed.</summary>
    public static void ForgetPool(MapDraft draft, long pool)
    {
        foreach (ShareRecord share in RecordsOf(draft).Where(share => share.Place.Pool == pool))
        {
            draft.SetConfiguration(ShareRecord.KeyOf(share.Volume), null);
        }
    }

    // Earlier requests may have changed the same draft.
    private static ShareRecord[] RecordsOf(MapDraft draft) =>
        [
            .. draft
                .Base.Configuration.Keys.Union(draft.ChangedConfiguration)
                .Where(ShareRecord.IsKey)
                .Select(key => ShareRecord.OfSetting(key, draft.GetConfiguration(key)))
                .OfType<ShareRecord>(),
        ];

    private static ShareChange Read(ShareSetRequest request)
    {
        ShareChange wanted = ShareChange.Read(request) ?? throw Invalid("a share needs a volume's UUID and a record");
        return wanted.After switch
        {
            { Port: > 0 and < ShareRecord.LowestPort } => throw Invalid(
                $"a share's port is {ShareRecord.LowestPort} to {ushort.MaxValue}"
            ),
            { Rules.Count: > ShareRecord.MostRules } => throw Invalid(
                $"a share has at most {ShareRecord.MostRules} rules: admit whole networks in place of single hosts"
            ),
            { Rules: var rules } when rules.DistinctBy(rule => rule.Network).Count() < rules.Count => throw Invalid(
                "a share has one rule for each network"
            ),
            _ => wanted,
        };
    }

    private static RefusedException Invalid(string message) => new(RefusalReason.InvalidRequest, message);

    private static Verdict Draft(MapDraft draft, MapChange change, ShareChange wanted)
    {
        string key = ShareRecord.KeyOf(wanted.Volume);
        if (
            ShareRecord.Decode(wanted.Volume, draft.GetConfiguration(key)) != wanted.Before
            || wanted.Before == wanted.After
        )
        {
            return Verdict.NoChange;
        }

        if (wanted.After is not { } record)
        {
            draft.SetConfiguration(key, null);
            return Verdict.Drafted;
        }

        if (draft.Base.Level < FormatLevel.Shares)
        {
            return change.Refuse(
                RefusalReason.NotAllowedNow,
                "older gateways would not serve a share: run 'storage upgrade finish' first"
            );
        }

        if (draft.FindPool(record.Place.Pool) is not { TierOf: 0, Trash: null })
        {
            return change.Refuse(RefusalReason.NotFound, $"there is no pool with id {record.Place.Pool}");
        }

        if (record.Port != wanted.Before?.Port)
        {
            return DraftWithPort(draft, change, record);
        }

        draft.SetConfiguration(key, record.Encode());
        return Verdict.Drafted;
    }

    private static Verdict DraftWithPort(MapDraft draft, MapChange change, ShareRecord record)
    {
        int[] others = [.. RecordsOf(draft).Where(other => other.Volume != record.Volume).Select(other => other.Port)];
        if (others.Length >= ShareRecord.MostShares)
        {
            return change.Refuse(
                RefusalReason.LimitReached,
                $"a cluster has at most {ShareRecord.MostShares} shares, with those in the trash: remove or purge some"
            );
        }

        HashSet<int> taken = [.. others, .. PortsOfDaemons(draft.Base)];
        if (taken.Contains(record.Port))
        {
            return change.Refuse(
                RefusalReason.NotAllowedNow,
                $"port {record.Port} belongs to "
                    + (others.Contains(record.Port) ? "another share, which may be in the trash" : "a daemon")
                    + ": name another port, or none"
            );
        }

        int first = KnownSettings.ShareFirstPort.In(draft.GetConfiguration, KnownSettings.ShareFirstPort.Usual);
        int last = KnownSettings.ShareLastPort.In(draft.GetConfiguration, KnownSettings.ShareLastPort.Usual);
        int port = record.Port;
        if (port == 0)
        {
            port = Enumerable.Range(first, Math.Max(0, last - first + 1)).FirstOrDefault(one => !taken.Contains(one));
        }

        if (port == 0)
        {
            return change.Refuse(
                RefusalReason.LimitReached,
                $"no port from {first} to {last} is free for a share: name one with --port, purge shares from the "
                    + $"trash, or raise the setting {KnownSettings.ShareLastPort.Name}"
            );
        }

        draft.SetConfiguration(ShareRecord.KeyOf(record.Volume), (record with { Port = port }).Encode());
        return Verdict.Drafted;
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

    private void Set(ShareSetRequest request, AdminReplyTo reply)
    {
        ShareChange wanted = Read(request);
        leader.Change((draft, change) => Draft(draft, change, wanted), reply);
    }
}
