using Storage.Cluster;
using PoolFigures = Storage.Rpc.Admin.PoolFigures;

namespace Storage.Services;

/// <summary>What may happen to a PG, from the best to the worst.</summary>
public enum Harm
{
    /// <summary>It has all its copies or shards.</summary>
    None,

    /// <summary>It serves with fewer copies or shards.</summary>
    Degraded,

    /// <summary>Writes wait.</summary>
    ReadOnly,

    /// <summary>Reads and writes wait.</summary>
    Unavailable,

    /// <summary>Too few copies or shards are left.</summary>
    Lost,
}

/// <summary>What a change does to one PG.</summary>
/// <param name="Pool">Its pool or tier after the change; before it, if the change removes the pool.</param>
/// <param name="Seed">Its seed in that pool.</param>
/// <param name="Source">The PG that has its data now: itself, or the one from which it is split off. Null in a new
/// tier.</param>
/// <param name="Holders">The OSDs that have its data now.</param>
/// <param name="Places">The OSDs that have its data in the end.</param>
public sealed record GroupFate(PoolInfo Pool, uint Seed, PgId? Source, OsdId[] Holders, OsdId[] Places)
{
    /// <summary>The worst that happens to it.</summary>
    public Harm Worst { get; init; }

    /// <summary>Its state in the end.</summary>
    public Harm Lasting { get; init; }

    /// <summary>Clients' data in it, in bytes.</summary>
    public long Bytes { get; init; }

    /// <summary>What one copy or shard takes before compression, in bytes.</summary>
    public long MemberBytes { get; init; }

    /// <summary>Its objects.</summary>
    public long Objects { get; init; }

    /// <summary>The OSDs that receive its data.</summary>
    public OsdId[] Receivers => ReferenceEquals(Places, Holders) ? [] : [.. Places.Except(Holders)];

    /// <summary>What happens to the names of its objects, if another tier keeps them: one entry for each of some equal
    /// parts of its hashes. Empty if that tier goes on serving.</summary>
    internal Harm[] Names { get; init; } = [];

    /// <summary>The share of its data that meets a harm, here or through the tier that keeps the names.</summary>
    internal double ShareOf(Harm harm) =>
        Names.Length > 0 ? Names.Count(name => (name > Worst ? name : Worst) == harm) / (double)Names.Length
        : harm == Worst ? 1
        : 0;

    internal double LostShare => ShareOf(Harm.Lost);

    internal double WaitingShare => ShareOf(Harm.Unavailable) + ShareOf(Harm.ReadOnly);

    /// <summary>Judges every PG of a finished trial.</summary>
    internal static IEnumerable<GroupFate> AllOf(TrialChange change)
    {
        GroupFate[] fates = [.. JudgeEach(change)];
        Dictionary<long, GroupFate[]> halted = fates
            .GroupBy(fate => fate.Pool.Id)
            .Where(pool => pool.Any(fate => fate.Worst >= Harm.Unavailable))
            .ToDictionary(pool => pool.Key, pool => pool.ToArray());
        return fates.Select(fate =>
            fate.Pool.DirectoryId != fate.Pool.Id && halted.TryGetValue(fate.Pool.DirectoryId, out GroupFate[]? names)
                ? fate with
                {
                    Names = [.. fate.FindNamesIn(names)],
                }
                : fate
        );
    }

    /// <summary>Where its objects belong in another tier: one PG for each of some equal parts of its hashes. All tiers
    /// place an object by the same hash, so these PGs share their lowest bits with this one.</summary>
    internal IEnumerable<PgId> FindGroupsIn(PoolInfo tier)
    {
        uint step = 1u << PgSplit.BitsOf(Seed, Pool.PgCount);
        for (uint hash = Seed; hash <= Math.Max(Seed, tier.PgMask); hash += step)
        {
            yield return ClusterMap.GroupOf(tier, hash);
        }
    }

    private IEnumerable<Harm> FindNamesIn(GroupFate[] directory) =>
        FindGroupsIn(directory[0].Pool)
            .Select(group => directory[group.Seed].Worst)
            .Select(harm => harm >= Harm.Unavailable ? harm : Harm.None);

    private static IEnumerable<GroupFate> JudgeEach(TrialChange change)
    {
        Dictionary<long, PoolFigures> figures = change.Figures.Pools.ToDictionary(pool => pool.Id);
        foreach (PoolInfo pool in change.After.Pools.UnionBy(change.Before.Pools, pool => pool.Id))
        {
            PoolInfo? before = change.Before.FindPool(pool.Id);
            for (uint seed = 0; seed < pool.PgCount; seed++)
            {
                yield return before is { PgCount: > 0 }
                    ? Judge(change, before, pool, seed, figures[pool.Id])
                    : JudgeNew(change.After, pool, seed);
            }
        }
    }

    private static GroupFate JudgeNew(ClusterMap map, PoolInfo pool, uint seed)
    {
        OsdId[] places = map.Locate(new PgId(pool.Id, seed)).Up;
        Harm state = StateOf(map, pool, places);
        return new GroupFate(pool, seed, null, places, places) { Worst = state, Lasting = state };
    }

    private static GroupFate Judge(TrialChange change, PoolInfo before, PoolInfo pool, uint seed, PoolFigures figures)
    {
        var source = new PgId(pool.Id, PgSplit.AncestorOf(seed, before.PgCount));
        OsdId[] holders = change.Before.Locate(source).Acting;
        (Harm worst, Harm lasting, OsdId[] places) = Follow(change, pool, seed, change.Before.Locate(source));

        // A PG that is split off gets its share of the hashes, and so of the objects.
        int halvings = PgSplit.BitsOf(seed, pool.PgCount) - PgSplit.BitsOf(source.Seed, before.PgCount);
        int at = (int)source.Seed;
        long member =
            figures.ShardBytes.Count > 0 ? figures.ShardBytes[at] : figures.Bytes[at] / (pool.Layout?.DataShards ?? 1);
        return new GroupFate(pool, seed, source, holders, places)
        {
            Worst = worst,
            Lasting = lasting,
            Bytes = figures.Bytes[at] >> halvings,
            MemberBytes = member >> halvings,
            Objects = figures.Objects[at] >> halvings,
        };
    }

    private static (Harm Worst, Harm Lasting, OsdId[] Places) Follow(
        TrialChange change,
        PoolInfo pool,
        uint seed,
        PgMapping now
    )
    {
        OsdId[] holders = now.Acting;
        if (change.After.FindPool(pool.Id) is null)
        {
            return (Harm.Lost, Harm.Lost, []);
        }

        int needed = pool.Layout?.DataShards ?? 1;
        OsdId[] running = Array.FindAll(holders, change.Failed.IsUp);
        int kept = holders.Count(osd => !change.Destroyed.Contains(osd));
        if (kept < needed && kept < holders.Length)
        {
            return (Harm.Lost, Harm.Lost, running);
        }

        // Without a quorum nobody marks a dead member down, and the PG waits for it.
        if (running.Length < needed || (!change.HasQuorum && running.Length < holders.Length))
        {
            return (Harm.Unavailable, Harm.Unavailable, running);
        }

        OsdId[] places = change.HasQuorum ? change.After.Locate(new PgId(pool.Id, seed)).Up : holders;
        Harm first = StateOf(change.Failed, pool, running);
        Harm lasting = StateOf(change.After, pool, places);
        if (lasting > Harm.Degraded && pool.Layout is null)
        {
            // A copy that serves outside of the PG's places, as on an OSD that is out, stays until one replaces it.
            places = [.. places.Union(running.Except(now.Up))];
            lasting = StateOf(change.After, pool, places) > Harm.Degraded ? lasting : Harm.Degraded;
        }

        return (first > lasting ? first : lasting, lasting, places);
    }

    /// <summary>How a PG serves with some members.</summary>
    internal static Harm StateOf(ClusterMap map, PoolInfo pool, OsdId[] members) =>
        !map.AreEnough(pool, members) ? Harm.Unavailable
        : members.Length < pool.MinSize ? Harm.ReadOnly
        : members.Length < pool.Size ? Harm.Degraded
        : Harm.None;
}
