using Storage.Cluster;
using Storage.Crush;
using Storage.Monitor.Pools;

namespace Storage.Monitor.Disks;

/// <summary>Chooses the OSDs of a pool's PGs where CRUSH's own choice will not do, and expresses the result as upmap
/// pairs, which clients of every release obey. The choice keeps what the pool's rule asks for, and also keeps copies
/// off OSDs that share a device, which CRUSH knows nothing of.</summary>
internal sealed class CopyChooser
{
    private readonly PoolInfo _pool;
    private readonly CrushMap _crush;
    private readonly uint[] _weights;
    private readonly Dictionary<int, SharedDevice> _devices;
    private readonly SortedDictionary<int, Candidate> _candidates = [];
    private readonly int _perDomain = 1;

    /// <param name="pool">The pool.</param>
    /// <param name="crush">The hierarchy, which has the pool's rule.</param>
    /// <param name="weights">How far each OSD is in, by its number.</param>
    /// <param name="devices">The devices that OSDs share.</param>
    public CopyChooser(PoolInfo pool, CrushMap crush, uint[] weights, Dictionary<int, SharedDevice> devices)
    {
        (_pool, _crush, _weights, _devices) = (pool, crush, weights, devices);
        if (RuleShape.Of(crush, pool.RuleId) is { PerDomain: > 1, Root: < 0 } shape)
        {
            (_perDomain, MayShareHost) = (shape.PerDomain, true);
            Visit(shape.Root, shape.Root, shape.DomainType, domain: null);
            return;
        }

        int root = 0;
        var choices = new List<CrushStep>();
        foreach (CrushStep step in crush.GetRule(pool.RuleId)?.Steps.ToArray() ?? [])
        {
            switch (step.Kind)
            {
                case CrushStepKind.Take:
                    root = step.Argument1;
                    choices.Clear();
                    break;
                case CrushStepKind.ChooseFirstN
                or CrushStepKind.ChooseIndep
                or CrushStepKind.ChooseLeafFirstN
                or CrushStepKind.ChooseLeafIndep:
                    choices.Add(step);
                    break;
                case CrushStepKind.Emit when root < 0 && choices.Count > 0:
                    MayShareHost |= choices[^1].Argument2 == 0;
                    Visit(root, choices.Count == 1 ? root : null, choices[^1].Argument2, domain: null);
                    break;
                default:
                    break;
            }
        }
    }

    /// <summary>Whether the rule may put two copies on one host, and so on one device.</summary>
    public bool MayShareHost { get; }

    /// <summary>Whether a pool has to have each member of a PG on a device of its own. One whose rule puts several
    /// shards on a host need not, because the loss of a device costs it no more than the loss of that host.</summary>
    public static bool NeedsOwnDevices(CrushMap crush, PoolInfo pool) =>
        pool.Layout is null || RuleShape.Of(crush, pool.RuleId) is not { PerDomain: > 1 };

    /// <summary>What CRUSH chooses for a PG.</summary>
    public int[] ByCrush(uint seed)
    {
        var chosen = new int[_pool.Size];
        int count = _crush.Map(_pool.RuleId, _pool.PlacementInput(seed), chosen, _weights);
        return [.. chosen.Take(count).Where(osd => osd != CrushMap.ItemNone)];
    }

    /// <summary>Where a PG's copies belong, also on OSDs that are down.</summary>
    /// <param name="byCrush">What <see cref="ByCrush"/> returned.</param>
    /// <param name="pairs">The PG's upmap pairs; null for none.</param>
    public int[] WithPairs(int[] byCrush, (OsdId From, OsdId To)[]? pairs)
    {
        int[] placed = [.. byCrush];
        foreach ((OsdId from, OsdId to) in pairs ?? [])
        {
            if (
                !placed.Contains(to.Value)
                && WeightOf(to.Value) > 0
                && Array.IndexOf(placed, from.Value) is >= 0 and var at
            )
            {
                placed[at] = to.Value;
            }
        }

        return placed;
    }

    /// <summary>How many copies of a PG find a device of their own.</summary>
    public int CountApart(uint seed)
    {
        int[] byCrush = ByCrush(seed);
        if (!SharedDevice.IsSharedAmong(byCrush, _devices))
        {
            return byCrush.Length;
        }

        var chosen = new List<int>();
        Fill(chosen, byCrush, byCrush.Concat(_candidates.Keys), onOwnDevices: true);
        return chosen.Count;
    }

    /// <summary>Chooses as many OSDs as CRUSH did. Copies share a device only if there are too few devices.</summary>
    /// <param name="seed">The PG.</param>
    /// <param name="byCrush">What <see cref="ByCrush"/> returned.</param>
    /// <param name="wanted">OSDs that are to have the PG if they may, the most wanted first.</param>
    /// <returns>The upmap pairs that lead from <paramref name="byCrush"/> to the choice.</returns>
    public (OsdId From, OsdId To)[] Choose(uint seed, int[] byCrush, int[] wanted)
    {
        if (!Array.TrueForAll(byCrush, _candidates.ContainsKey))
        {
            return []; // a rule of a kind that is not understood
        }

        var chosen = new List<int>();
        IEnumerable<int> all = wanted.Concat(byCrush).Concat(InDrawnOrder(seed));
        Fill(chosen, byCrush, all, onOwnDevices: true);
        Fill(chosen, byCrush, all, onOwnDevices: false);
        return chosen.Count < byCrush.Length
            ? []
            :
            [
                .. byCrush
                    .Except(chosen)
                    .OrderBy(osd => _candidates[osd].Zone)
                    .Zip(chosen.Except(byCrush).OrderBy(osd => _candidates[osd].Zone), (from, to) =>
                        (new OsdId(from), new OsdId(to))
                    ),
            ];
    }

    private void Fill(List<int> chosen, int[] byCrush, IEnumerable<int> offered, bool onOwnDevices)
    {
        using IEnumerator<int> next = offered.GetEnumerator();
        while (chosen.Count < byCrush.Length && next.MoveNext())
        {
            if (
                _candidates.TryGetValue(next.Current, out Candidate one)
                && CountIn(one.Zone, chosen) < CountIn(one.Zone, byCrush)
                && !chosen.Contains(next.Current)
                && chosen.Count(osd => _candidates[osd].Domain == one.Domain) < _perDomain
                && !(onOwnDevices && SharedDevice.IsSharedAmong([.. chosen, next.Current], _devices))
            )
            {
                chosen.Add(next.Current);
            }
        }
    }

    private int CountIn(int zone, IEnumerable<int> osds) =>
        osds.Count(osd => _candidates.TryGetValue(osd, out Candidate one) && one.Zone == zone);

    // As straw2 draws: each OSD comes first in proportion to its weight, and the order of two OSDs never changes.
    private IEnumerable<int> InDrawnOrder(uint seed)
    {
        uint input = _pool.PlacementInput(seed);
        foreach (
            (int osd, _) in _candidates.OrderByDescending(one =>
                Math.Log((CrushHash.Hash2(input, (uint)one.Key) + 1.0) / (uint.MaxValue + 1.0)) / one.Value.Weight
            )
        )
        {
            yield return osd;
        }
    }

    private uint WeightOf(int osd) => osd < _weights.Length ? _weights[osd] : 0;

    private void Visit(int bucketId, int? zone, int domainType, int? domain)
    {
        CrushBucket bucket = _crush.GetBucket(bucketId)!;
        domain = bucket.Type == domainType ? bucketId : domain;
        for (int i = 0; i < bucket.Size; i++)
        {
            int item = bucket.Items[i];
            double weight = item < 0 ? 0 : (double)bucket.ItemWeights[i] * WeightOf(item);
            if (item < 0)
            {
                Visit(item, zone, domainType, domain);
            }
            else if (weight > 0 && (domainType == 0 || domain is not null))
            {
                _candidates.TryAdd(item, new Candidate(zone ?? bucketId, domain ?? item, weight));
            }
        }
    }

    /// <param name="Zone">The bucket within which one OSD may stand in for another: what the rule takes, or the OSD's
    /// own bucket if the rule chooses in several steps.</param>
    /// <param name="Domain">The bucket, or the OSD itself, that holds no more members than the rule allows.</param>
    /// <param name="Weight">Its CRUSH weight times how far it is in.</param>
    private readonly record struct Candidate(int Zone, int Domain, double Weight);
}
