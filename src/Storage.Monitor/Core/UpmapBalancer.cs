using Storage.Cluster;
using Storage.Crush;
using Storage.Invariants;
using Storage.Monitor.Pools;

namespace Storage.Monitor.Core;

/// <summary>A PG's copy that moves.</summary>
/// <param name="Group">The PG.</param>
/// <param name="From">Where it is.</param>
/// <param name="To">Where it goes.</param>
public readonly record struct UpmapMove(PgId Group, OsdId From, OsdId To);

/// <summary>How many PGs an OSD has, gets, and should have.</summary>
/// <param name="Osd">The OSD.</param>
/// <param name="Groups">Now.</param>
/// <param name="After">After the moves.</param>
/// <param name="Share">By its weight.</param>
public readonly record struct UpmapShare(OsdId Osd, int Groups, int After, double Share);

/// <summary>Moves that even out PGs.</summary>
/// <param name="Moves">In the order they were found: the first ones help most.</param>
/// <param name="Items">For each PG that moves its exceptions to CRUSH afterwards; empty where there are none
/// left.</param>
/// <param name="Shares">Each OSD that takes data.</param>
public sealed record UpmapPlan(
    IReadOnlyList<UpmapMove> Moves,
    IReadOnlyDictionary<PgId, (OsdId From, OsdId To)[]> Items,
    IReadOnlyList<UpmapShare> Shares
)
{
    /// <summary>Farthest that an OSD is from its share now, in PGs.</summary>
    public double WorstBefore => Shares.Count == 0 ? 0 : Shares.Max(share => Math.Abs(share.Groups - share.Share));

    /// <summary>Farthest that an OSD is from its share after the moves, in PGs.</summary>
    public double WorstAfter => Shares.Count == 0 ? 0 : Shares.Max(share => Math.Abs(share.After - share.Share));
}

/// <summary>
/// Plans exceptions to CRUSH (upmap) that bring each OSD's number of PGs to within one of its share: always the move
/// that helps most, from the OSD farthest above its share to the one farthest below that the rule's failure domains
/// allow. A function of the map.
/// </summary>
public static class UpmapBalancer
{
    /// <summary>Makes a plan.</summary>
    /// <param name="map">The newest map.</param>
    /// <param name="mostMoves">At most so many moves.</param>
    /// <returns>The plan; without moves if none helps.</returns>
    public static UpmapPlan Plan(ClusterMap map, int mostMoves)
    {
        var targets = new Dictionary<int, double>();
        var counts = new Dictionary<int, int>();
        var held = new Dictionary<int, List<PgId>>();
        var up = new Dictionary<PgId, OsdId[]>();
        var domains = new Dictionary<long, PoolDomains[]>();
        foreach (PoolInfo pool in map.Pools)
        {
            // Each site is evened out by itself.
            PoolDomains[] parts = map.Stretch is null
                ? [new(map, pool)]
                : [new(map, pool, site: 0), new(map, pool, site: 1)];
            if (!Array.TrueForAll(parts, part => part.IsUnderstood))
            {
                continue; // rules of other forms than the usual ones stay as CRUSH made them
            }

            domains.Add(pool.Id, parts);
            foreach ((int osd, double share) in parts.SelectMany(part => part.Shares()))
            {
                targets[osd] = targets.GetValueOrDefault(osd) + share;
            }

            for (uint seed = 0; seed < (uint)pool.PgCount; seed++)
            {
                var group = new PgId(pool.Id, seed);
                up[group] = map.Locate(group).Up;
                foreach (OsdId osd in up[group])
                {
                    counts[osd.Value] = counts.GetValueOrDefault(osd.Value) + 1;
                    if (!held.TryGetValue(osd.Value, out List<PgId>? groups))
                    {
                        held[osd.Value] = groups = [];
                    }

                    groups.Add(group);
                }
            }
        }

        var before = new Dictionary<int, int>(counts);
        var moves = new List<UpmapMove>();
        var items = new Dictionary<PgId, (OsdId From, OsdId To)[]>();
        var stuck = new HashSet<int>();
        while (moves.Count < mostMoves && FindMove() is { } move)
        {
            moves.Add(move);
            (OsdId, OsdId)[] known = items.GetValueOrDefault(move.Group)
                ?? map.UpmapItems.GetValueOrDefault(move.Group)
                ?? [];
            items[move.Group] = Extend(known, move.From, move.To);
            up[move.Group] = [.. up[move.Group].Select(osd => osd == move.From ? move.To : osd)];
            counts[move.From.Value]--;
            counts[move.To.Value] = counts.GetValueOrDefault(move.To.Value) + 1;
            held[move.From.Value].Remove(move.Group);
            if (!held.TryGetValue(move.To.Value, out List<PgId>? groups))
            {
                held[move.To.Value] = groups = [];
            }

            groups.Add(move.Group);
            stuck.Clear();
        }

        UpmapShare[] shares =
        [
            .. targets
                .OrderBy(entry => entry.Key)
                .Select(entry => new UpmapShare(
                    new OsdId(entry.Key),
                    before.GetValueOrDefault(entry.Key),
                    counts.GetValueOrDefault(entry.Key),
                    entry.Value
                )),
        ];
        return new UpmapPlan(moves, items, shares);

        double Excess(int osd) => counts.GetValueOrDefault(osd) - targets.GetValueOrDefault(osd);

        UpmapMove? FindMove()
        {
            int[] below = [.. targets.Keys.OrderBy(Excess).ThenBy(osd => osd)];
            foreach (
                int from in counts
                    .Keys.Where(osd => !stuck.Contains(osd) && counts[osd] > 0)
                    .OrderByDescending(Excess)
                    .ThenBy(osd => osd)
            )
            {
                double surplus = Excess(from);
                if (below.Length == 0 || surplus - Excess(below[0]) <= 1 + 1e-9)
                {
                    return null; // no move makes the farther of the two nearer
                }

                foreach (int to in below)
                {
                    // A move helps when it leaves both nearer to their shares, taken together.
                    if (surplus - Excess(to) <= 1 + 1e-9)
                    {
                        break;
                    }

                    foreach (PgId group in held[from])
                    {
                        if (
                            map.IsUp(new OsdId(to))
                            && map.Stretch?.SiteOf(new OsdId(from)) == map.Stretch?.SiteOf(new OsdId(to))
                            && Array.Exists(domains[group.Pool], part =>
                                part.Allows(up[group], new OsdId(from), new OsdId(to))
                            )
                        )
                        {
                            return new UpmapMove(group, new OsdId(from), new OsdId(to));
                        }
                    }
                }

                stuck.Add(from);
            }

            return null;
        }
    }

    // CRUSH's choice stays the origin of every pair, so that pairs never form chains.
    private static (OsdId From, OsdId To)[] Extend((OsdId From, OsdId To)[] known, OsdId from, OsdId to)
    {
        var pairs = new List<(OsdId From, OsdId To)>(known);
        int at = pairs.FindIndex(pair => pair.To == from);
        if (at < 0)
        {
            pairs.Add((from, to));
        }
        else if (pairs[at].From == to)
        {
            pairs.RemoveAt(at);
        }
        else
        {
            pairs[at] = (pairs[at].From, to);
        }

        return [.. pairs];
    }

    /// <summary>The OSDs that a pool's rule may choose.</summary>
    /// <param name="map">The map.</param>
    /// <param name="pool">The pool.</param>
    /// <returns>All OSDs where the rule is too intricate to tell.</returns>
    public static IReadOnlyList<OsdId> DevicesOf(ClusterMap map, PoolInfo pool)
    {
        ArgumentNullException.ThrowIfNull(map);
        ArgumentNullException.ThrowIfNull(pool);
        var domains = new PoolDomains(map, pool);
        return domains.IsUnderstood
            ? [.. domains.Devices.Order().Select(osd => new OsdId(osd))]
            : [.. map.Osds.Select(osd => osd.Id)];
    }

    /// <summary>What is left of a pool's OSDs, by weight, when its largest failure domain is missing.</summary>
    /// <param name="map">The cluster map.</param>
    /// <param name="pool">The pool.</param>
    /// <returns>0 to 1; a half for a rule of several steps, as for two sites.</returns>
    public static double ShareWithoutLargestDomain(ClusterMap map, PoolInfo pool) =>
        new PoolDomains(map, pool) is { IsUnderstood: true } domains ? 1 - domains.LargestShare() : 0.5;

    /// <summary>What a pool's rule says: which OSDs, and how many of them a PG may have in one domain.</summary>
    private sealed class PoolDomains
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
}
