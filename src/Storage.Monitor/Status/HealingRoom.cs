using Storage.Cluster;
using Storage.Coding;
using Storage.Monitor.Core;
using Storage.Monitor.Disks;

namespace Storage.Monitor.Status;

/// <summary>
/// Finds the hosts whose loss could not be healed for lack of room. For each host it asks CRUSH where the host's PGs
/// would go, and adds their bytes to those OSDs. Where CRUSH finds no other place, nothing is added: a cluster without
/// a spare host gets no warning. A round asks CRUSH once for each copy of each PG, so it is spread over many ticks.
/// </summary>
internal sealed class HealingRoom
{
    /// <summary>The work of one tick, in questions to CRUSH.</summary>
    internal const int StepsPerTick = 400;

    private const int LookupsPerStep = 20;
    private static readonly TimeSpan s_rest = TimeSpan.FromSeconds(5);

    private readonly SortedDictionary<string, string> _shortages = new(StringComparer.Ordinal);
    private IEnumerator<int>? _round;
    private TimeSpan _nextRound;

    public void Clear()
    {
        _shortages.Clear();
        (_round, _nextRound) = (null, TimeSpan.Zero);
    }

    /// <summary>Goes on with the round, which keeps the map that it began with.</summary>
    public void Tick(
        ClusterMap map,
        FailureDomains domains,
        ClusterStatistics statistics,
        MonitorPolicy policy,
        TimeSpan now
    )
    {
        if (now < _nextRound)
        {
            return;
        }

        _round ??= Examine(map, domains, statistics, policy.BackfillFullRatio).GetEnumerator();
        for (int steps = 0; steps < StepsPerTick; steps += _round.Current)
        {
            if (!_round.MoveNext())
            {
                (_round, _nextRound) = (null, now + s_rest);
                return;
            }
        }
    }

    public void Judge(List<HealthFinding> findings) =>
        HealthReport.Add(
            findings,
            HealthCodes.HostLossNoRoom,
            $"{HealthReport.Plural(_shortages.Count, "host")} whose loss could not be healed for lack of room",
            [.. _shortages.Values],
            "add OSDs or delete data; 'storage rehearse lose host NAME' shows what the loss would do"
        );

    // Yields the steps that it has taken since it last did.
    private IEnumerable<int> Examine(ClusterMap map, FailureDomains domains, ClusterStatistics statistics, double limit)
    {
        Host[] hosts = FindSuspects(map, domains, statistics, limit);
        foreach (string cleared in _shortages.Keys.Except(hosts.Select(host => host.Name)).ToArray())
        {
            _shortages.Remove(cleared);
        }

        if (hosts.Length == 0)
        {
            yield break;
        }

        Dictionary<OsdId, Host> hostOf = hosts
            .SelectMany(host => host.Osds, (host, osd) => (osd, host))
            .ToDictionary(pair => pair.osd, pair => pair.host);
        uint[] weights = map.GetWeights().ToArray();
        Dictionary<int, SharedDevice> devices = SharedDevice.AllOf(map);
        Dictionary<long, double> stored = PoolSpace.StoredShares(map, statistics);
        var choosers = new Dictionary<long, CopyChooser>();
        foreach (PoolInfo pool in map.Pools.Where(pool => pool.PgCount > 0))
        {
            choosers[pool.Id] = new CopyChooser(pool, map.Crush, weights, devices);
            yield return map.MaxOsd / LookupsPerStep;
            for (uint seed = 0; seed < pool.PgCount; seed++)
            {
                var group = new PgId(pool.Id, seed);
                foreach (OsdId osd in map.Locate(group).Up)
                {
                    if (hostOf.TryGetValue(osd, out Host? host) && (host.Groups is not [.., var last] || last != group))
                    {
                        host.Groups.Add(group);
                    }
                }

                yield return seed % LookupsPerStep == 0 ? 1 : 0;
            }
        }

        foreach (Host host in hosts)
        {
            var growth = new Dictionary<OsdId, long>();
            Array.ForEach(host.Osds, osd => weights[osd.Value] = 0);
            foreach (PgId group in host.Groups)
            {
                PgView view = statistics.View(map, group, TimeSpan.Zero, TimeSpan.MaxValue);
                long bytes = (long)(
                    PoolSpace.MemberBytes(map.FindPool(group.Pool)!, view, statistics)
                    * stored.GetValueOrDefault(group.Pool, 1)
                );
                CopyChooser chooser = choosers[group.Pool];
                int[] placed = chooser.WithPairs(chooser.ByCrush(group.Seed), map.UpmapItems.GetValueOrDefault(group));
                OsdId[] after = [.. placed.Select(osd => new OsdId(osd)).Where(map.IsUp)];
                Add(growth, after.Except(view.Mapping.Up), bytes);
                Add(growth, view.Mapping.Up.Except(after), -bytes);
                yield return 1;
            }

            Array.ForEach(host.Osds, osd => weights[osd.Value] = map.FindOsd(osd)!.Weight);
            Conclude(map, host.Name, growth, statistics, limit);
        }
    }

    // The fullest first. A host whose data fits on any one OSD needs no closer look.
    private static Host[] FindSuspects(
        ClusterMap map,
        FailureDomains domains,
        ClusterStatistics statistics,
        double limit
    )
    {
        OsdId[] osds = [.. map.Osds.Where(osd => osd is { IsUp: true, IsIn: true }).Select(osd => osd.Id)];
        double leastRoom = osds.Select(statistics.Of)
            .Select(report => report is null ? double.MaxValue : (report.TotalBytes * limit) - report.UsedBytes)
            .DefaultIfEmpty()
            .Min();
        IGrouping<int, OsdId>[] all = [.. osds.GroupBy(domains.DomainOf).Where(host => host.Key < 0)];
        return
        [
            .. from host in all
            let used = host.Sum(osd => (double)(statistics.Of(osd)?.UsedBytes ?? 0))
            where all.Length > 1 && used > leastRoom
            orderby used descending
            select new Host(map.Crush.GetItemName(host.Key) ?? $"bucket{host.Key}", [.. host]),
        ];
    }

    private static void Add(Dictionary<OsdId, long> growth, IEnumerable<OsdId> osds, long bytes)
    {
        foreach (OsdId osd in osds)
        {
            growth[osd] = growth.GetValueOrDefault(osd) + bytes;
        }
    }

    private void Conclude(
        ClusterMap map,
        string host,
        Dictionary<OsdId, long> growth,
        ClusterStatistics statistics,
        double limit
    )
    {
        (OsdId Osd, double Share) fullest = default;
        foreach ((OsdId osd, long bytes) in growth)
        {
            if (bytes > 0 && statistics.Of(osd) is { TotalBytes: > 0 } report)
            {
                double share =
                    ((double)report.UsedBytes - statistics.TrashBytesOn(map, osd) + bytes) / report.TotalBytes;
                fullest = share > fullest.Share ? (osd, share) : fullest;
            }
        }

        if (fullest.Share > limit)
        {
            _shortages[host] =
                $"without host {host}, {fullest.Osd} would be {Amount.Share(fullest.Share)} full, and an OSD takes "
                + $"no more data at {Amount.Share(limit)}";
        }
        else
        {
            _shortages.Remove(host);
        }
    }

    private sealed record Host(string Name, OsdId[] Osds)
    {
        public List<PgId> Groups { get; } = [];
    }
}
