using Storage.Cluster;
using Storage.Crush;
using Storage.Invariants;
using Storage.Monitor.Pools;

namespace Storage.Monitor.Balancing;

/// <summary>What a pool's rule says: which OSDs, and how many of them a PG may have in one domain.</summary>
internal sealed class PoolDomains
{
    private readonly PoolInfo _pool;
    private readonly Dictionary<int, double> _weights = [];
    private readonly Dictionary<int, int> _domains = [];
    private readonly Dictionary<Guid, int> _firstOnDevice = [];
    private readonly Dictionary<int, Disks.SharedDevice> _devices = [];
    private readonly int _perDomain;

    public PoolDomains(ClusterMap map, PoolInfo pool, int? site = null)
    {
        _pool = pool;
        RuleShape? shape = RuleShape.Of(map.Crush, pool.RuleId);
        if (site is { } at && RuleShape.OfSite(map.Crush, pool.RuleId, at) is var (half, copies))
        {
            (shape, _pool) = (half, pool with { Size = copies });
        }

        if (shape is null)
        {
            return;
        }

        IsUnderstood = true;
        _perDomain = shape.PerDomain;
        _devices = _perDomain > 1 ? Disks.SharedDevice.AllOf(map) : [];
        Visit(map, shape.Root, CrushMap.WeightOne, shape.DomainType, domain: 0);
    }

    /// <summary>The parts of a pool that are evened out by themselves: the whole, or the two sites of a stretched
    /// cluster. Primaries belong to the first part.</summary>
    /// <returns>None for a rule of another form than the usual ones.</returns>
    public static PoolDomains[] PartsOf(ClusterMap map, PoolInfo pool)
    {
        PoolDomains[] parts = map.Stretch is null
            ? [new(map, pool)]
            : [new(map, pool, site: 0), new(map, pool, site: 1)];
        return Array.TrueForAll(parts, part => part.IsUnderstood) ? parts : [];
    }

    public bool IsUnderstood { get; }

    public IEnumerable<int> Devices => _weights.Keys;

    public double LargestShare() =>
        _weights.Count == 0
            ? 1
            : _weights.GroupBy(osd => _domains[osd.Key]).Max(domain => domain.Sum(osd => osd.Value))
                / _weights.Values.Sum();

    /// <summary>PGs that each OSD is entitled to: by weight, but a failure domain holds no more members of each PG
    /// than the rule allows, and an OSD holds at most one.</summary>
    public IEnumerable<(int Osd, double Share)> Shares()
    {
        ILookup<int, (int Osd, double Weight, double Limit)> byDomain = _weights.ToLookup(
            osd => _domains[osd.Key],
            osd => (osd.Key, osd.Value, (double)_pool.PgCount)
        );
        (int, double, double)[] domains =
        [
            .. byDomain.Select(osds =>
                (osds.Key, osds.Sum(osd => osd.Weight), (double)_pool.PgCount * Math.Min(_perDomain, osds.Count()))
            ),
        ];
        return Deal((double)_pool.PgCount * _pool.Size, domains)
            .SelectMany(domain => Deal(domain.Share, [.. byDomain[domain.Item]]));
    }

    public bool Allows(OsdId[] up, OsdId from, OsdId to)
    {
        if (!_domains.TryGetValue(to.Value, out int domain) || up.Contains(to))
        {
            return false;
        }

        // A move that brings two more shards together on one device would be undone by UpmapRepair.
        Guid? device = _devices.GetValueOrDefault(to.Value)?.Id;
        bool changesDevice = device is not null && device != _devices.GetValueOrDefault(from.Value)?.Id;
        int others = 0;
        foreach (OsdId osd in up)
        {
            if (changesDevice && _devices.GetValueOrDefault(osd.Value)?.Id == device)
            {
                return false;
            }

            others += osd != from && _domains.TryGetValue(osd.Value, out int other) && other == domain ? 1 : 0;
        }

        return others < _perDomain;
    }

    // Shares out by weight. Items that are too heavy for their limit get that, and the others share what is left.
    private static IEnumerable<(int Item, double Share)> Deal(
        double total,
        (int Item, double Weight, double Limit)[] items
    )
    {
        double weightLeft = items.Sum(one => one.Weight);
        foreach ((int item, double weight, double limit) in items.OrderBy(one => one.Limit / one.Weight))
        {
            double share = Math.Min(limit, total * weight / Math.Max(weight, weightLeft));
            (total, weightLeft) = (total - share, weightLeft - weight);
            yield return (item, share);
        }
    }

    // OSDs that share a device are one failure domain.
    private int FirstOnDevice(ClusterMap map, OsdId osd) =>
        Disks.SharedDevice.Of(map, osd) is not { } device || _firstOnDevice.TryAdd(device.Id, osd.Value)
            ? osd.Value
            : _firstOnDevice[device.Id];

    private void Visit(ClusterMap map, int item, uint weight, int domainType, int domain)
    {
        if (item >= 0)
        {
            if (weight > 0 && map.FindOsd(new OsdId(item)) is { IsIn: true } osd)
            {
                _weights[item] = (double)weight * osd.Weight;
                _domains[item] = domainType == 0 ? FirstOnDevice(map, osd.Id) : domain;
            }

            return;
        }

        CrushBucket? bucket = map.Crush.GetBucket(item);
        Invariant.Holds(bucket is not null, "a rule takes a bucket that exists");
        if (bucket!.Type == domainType)
        {
            domain = item;
        }

        for (int i = 0; i < bucket.Size; i++)
        {
            Visit(map, bucket.Items[i], bucket.ItemWeights[i], domainType, domain);
        }
    }
}
