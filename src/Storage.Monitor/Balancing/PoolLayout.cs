using Storage.Cluster;
using Storage.Crush;
using Storage.Monitor.Core;

namespace Storage.Monitor.Balancing;

/// <summary>The balancer's working copy of one pool: the members and the primary of each PG. OSDs that are down count
/// as members, so that a restart changes no plan.</summary>
internal sealed class PoolLayout
{
    // A primary also takes the client's request, and sends it to the other members.
    private const double PrimaryExtra = 0.5;

    private readonly ClusterMap _map;
    private readonly PoolDomains[] _parts;
    private readonly OsdId[][] _members;
    private readonly OsdId[] _primaries;
    private readonly List<int>[] _held;
    private readonly SortedDictionary<int, (OsdId From, OsdId To)[]> _newPairs = [];
    private readonly SortedDictionary<int, OsdId> _formerPrimaries = [];

    private PoolLayout(ClusterMap map, PoolInfo pool, PoolDomains[] parts)
    {
        (_map, Pool, _parts) = (map, pool, parts);
        (Copies, Primaries) = (new Tally(map.MaxOsd), new Tally(map.MaxOsd));
        (int Osd, double Share)[] leading = [.. parts[0].Shares()];
        double copies = leading.Sum(one => one.Share);
        Array.ForEach(leading, one => Primaries.Entitle(one.Osd, one.Share * pool.PgCount / copies));
        foreach ((int osd, double share) in leading.Concat(parts.Skip(1).SelectMany(part => part.Shares())))
        {
            Copies.Entitle(osd, share);
        }

        (_members, _primaries) = (new OsdId[pool.PgCount][], new OsdId[pool.PgCount]);
        _held = [.. Enumerable.Range(0, map.MaxOsd).Select(_ => new List<int>())];
        for (int seed = 0; seed < pool.PgCount; seed++)
        {
            _members[seed] = map.AssignedTo(IdOf(seed));
            foreach (OsdId osd in _members[seed])
            {
                Copies.Add(osd.Value);
                _held[osd.Value].Add(seed);
            }

            _primaries[seed] = PrimaryByMap(seed);
            if (_primaries[seed].IsSome)
            {
                Primaries.Add(_primaries[seed].Value);
            }
        }
    }

    public PoolInfo Pool { get; }

    public Tally Copies { get; }

    public Tally Primaries { get; }

    public PoolEvenness Evenness =>
        new(Copies.Busiest, Primaries.Busiest, Usable(osd => Copies[osd] + (PrimaryExtra * Primaries[osd])));

    /// <summary>The pools of a map that have PGs. Those with rules of other forms than the usual ones stay as CRUSH
    /// made them, and are left out.</summary>
    public static PoolLayout[] AllOf(ClusterMap map) =>
        [.. map.Pools.Select(pool => Of(map, pool)).OfType<PoolLayout>()];

    /// <summary>Null for a pool that <see cref="AllOf"/> leaves out.</summary>
    public static PoolLayout? Of(ClusterMap map, PoolInfo pool) =>
        pool.PgCount > 0 && PoolDomains.PartsOf(map, pool) is [_, ..] parts ? new PoolLayout(map, pool, parts) : null;

    /// <summary>What <see cref="PoolEvenness.Usable"/> would be at least, if the pool were even with so many PGs.
    /// </summary>
    public double UsableIfEven(int groups)
    {
        double growth = (double)groups / Pool.PgCount;
        return Usable(osd =>
            (
                Tally.RoundUp(Copies.ShareOf(osd) * growth)
                + (PrimaryExtra * Tally.RoundUp(Primaries.ShareOf(osd) * growth))
            ) / growth
        );
    }

    public PgId IdOf(int seed) => new(Pool.Id, (uint)seed);

    /// <summary>The seeds of the PGs of which an OSD is a member.</summary>
    public IReadOnlyList<int> HeldBy(int osd) => _held[osd];

    public OsdId[] MembersOf(int seed) => _members[seed];

    public OsdId PrimaryOf(int seed) => _primaries[seed];

    /// <summary>Whether the rule lets an OSD take the place of a member.</summary>
    public bool Allows(int seed, OsdId from, OsdId to)
    {
        foreach (PoolDomains part in _parts)
        {
            if (part.Allows(_members[seed], from, to))
            {
                return true;
            }
        }

        return false;
    }

    public void MoveCopy(int seed, OsdId from, OsdId to)
    {
        // CRUSH's choice is the origin of every pair, so that pairs form no chains and void ones are dropped. Members
        // keep their order, and so each OSD is replaced within its site.
        int[] chosen = new int[Pool.Size];
        int count = _map.Crush.Map(Pool.RuleId, Pool.PlacementInput((uint)seed), chosen, _map.GetWeights());
        OsdId[] byCrush = [.. chosen.Take(count).Where(osd => osd != CrushMap.ItemNone).Select(osd => new OsdId(osd))],
            wanted = Array.ConvertAll(_members[seed], osd => osd == from ? to : osd);
        (OsdId From, OsdId To)[] pairs = _newPairs[seed] = [.. byCrush.Except(wanted).Zip(wanted.Except(byCrush))];
        _members[seed] = Array.ConvertAll(byCrush, osd =>
            pairs.FirstOrDefault(pair => pair.From == osd, (From: osd, To: osd)).To
        );
        _held[from.Value].Remove(seed);
        _held[to.Value].Add(seed);
        Copies.Move(from.Value, to.Value);
        SetPrimary(seed, PrimaryByMap(seed));
    }

    public void MoveLead(int seed, OsdId to)
    {
        _formerPrimaries.TryAdd(seed, _primaries[seed]);
        SetPrimary(seed, to);
    }

    /// <summary>The PGs whose pairs change.</summary>
    /// <param name="dropsVoid">Also those whose pairs have lost their effect, since CRUSH chooses otherwise by now.
    /// </param>
    public IEnumerable<KeyValuePair<PgId, (OsdId From, OsdId To)[]>> ChangedPairs(bool dropsVoid)
    {
        for (int seed = 0; seed < Pool.PgCount; seed++)
        {
            if (_newPairs.TryGetValue(seed, out (OsdId From, OsdId To)[]? pairs))
            {
                yield return new(IdOf(seed), pairs);
            }
            else if (dropsVoid && _map.UpmapItems.TryGetValue(IdOf(seed), out pairs) && AreVoid(pairs, _members[seed]))
            {
                yield return new(IdOf(seed), []);
            }
        }

        static bool AreVoid((OsdId From, OsdId To)[] pairs, OsdId[] members) =>
            !pairs.Any(pair => members.Contains(pair.To));
    }

    public IEnumerable<UpmapMove> PrimaryMoves() =>
        from former in _formerPrimaries
        where former.Value != _primaries[former.Key]
        select new UpmapMove(IdOf(former.Key), former.Value, _primaries[former.Key]);

    /// <summary>The changes of the map's primaries. An entry that has no effect is dropped.</summary>
    public IEnumerable<KeyValuePair<PgId, OsdId>> ChangedPrimaries()
    {
        for (int seed = 0; seed < Pool.PgCount; seed++)
        {
            OsdId entry =
                _members[seed] is [var first, ..] && first != _primaries[seed] ? _primaries[seed] : OsdId.None;
            if (entry != _map.UpmapPrimaries.GetValueOrDefault(IdOf(seed), OsdId.None) && MayChangePrimary(seed))
            {
                yield return new(IdOf(seed), entry);
            }
        }
    }

    /// <summary>False while the PG has chosen its own acting set: see <see cref="MapRules"/>.</summary>
    public bool MayChangePrimary(int seed) => !_map.PgTemp.ContainsKey(IdOf(seed));

    private OsdId PrimaryByMap(int seed) =>
        _map.UpmapPrimaries.TryGetValue(IdOf(seed), out OsdId named) && _members[seed].Contains(named)
            ? named
            : _members[seed].FirstOrDefault(OsdId.None);

    private void SetPrimary(int seed, OsdId primary)
    {
        if (primary != _primaries[seed])
        {
            Primaries.Move(_primaries[seed].Value, primary.Value);
            _primaries[seed] = primary;
        }
    }

    private double Usable(Func<int, double> loadOf) =>
        Copies
            .Entitled.Where(osd => loadOf(osd) > 0)
            .Select(osd => (Copies.ShareOf(osd) + (PrimaryExtra * Primaries.ShareOf(osd))) / loadOf(osd))
            .Append(1)
            .Min();
}
