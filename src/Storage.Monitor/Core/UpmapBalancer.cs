using Storage.Cluster;
using Storage.Monitor.Balancing;

namespace Storage.Monitor.Core;

/// <summary>
/// Plans exceptions to CRUSH (upmap) that bring each OSD's number of PGs to within one of its share, and then its
/// number of primaries. Each pool is evened out by itself, because clients may load one pool alone. The sum of all
/// pools follows, as far as no pool becomes less even for it. So every step lowers a measure that no later step raises,
/// and planning ends. A function of the map.
/// </summary>
public static class UpmapBalancer
{
    /// <summary>Makes a plan that leaves nothing uneven.</summary>
    /// <param name="map">The newest map.</param>
    /// <param name="mostMoves">At most so many copies move, and at most so many primaries change.</param>
    /// <returns>The plan; without moves if none helps.</returns>
    public static UpmapPlan Plan(ClusterMap map, int mostMoves) => Plan(map, new BalanceGoal { MostInAll = mostMoves });

    internal static UpmapPlan Plan(ClusterMap map, BalanceGoal goal)
    {
        PoolLayout[] pools = PoolLayout.AllOf(map);
        PoolLayout[] open = Array.FindAll(pools, pool => goal.MostOf(pool.Pool) > 0);
        Tally copiesBefore = Tally.Sum(map, pools.Select(pool => pool.Copies)),
            primariesBefore = Tally.Sum(map, pools.Select(pool => pool.Primaries));
        PoolEvenness[] before = Array.ConvertAll(pools, pool => pool.Evenness);

        CopyMover[] copies = Array.ConvertAll(open, pool => new CopyMover(map, pool));
        new Leveller(Tally.Sum(map, pools.Select(pool => pool.Copies)), goal).Run(copies);
        if (goal.IsByPool && map.Level >= FormatLevel.UpmapPrimaries)
        {
            new Leveller(Tally.Sum(map, pools.Select(pool => pool.Primaries)), goal).Run(
                Array.ConvertAll(open, pool => new PrimaryMover(map, pool))
            );
        }

        Tally copiesAfter = Tally.Sum(map, pools.Select(pool => pool.Copies)),
            primariesAfter = Tally.Sum(map, pools.Select(pool => pool.Primaries));
        return new UpmapPlan(
            [.. copies.SelectMany(mover => mover.Moves)],
            open.SelectMany(pool => pool.ChangedPairs(dropsVoid: goal.IsByPool)).ToDictionary(),
            [
                .. copiesAfter.Entitled.Select(osd => new UpmapShare(
                    new OsdId(osd),
                    copiesBefore[osd],
                    copiesAfter[osd],
                    copiesAfter.ShareOf(osd)
                )
                {
                    Primaries = primariesBefore[osd],
                    PrimariesAfter = primariesAfter[osd],
                    PrimaryShare = primariesAfter.ShareOf(osd),
                }),
            ]
        )
        {
            PrimaryMoves = [.. open.SelectMany(pool => pool.PrimaryMoves())],
            Primaries = open.SelectMany(pool => pool.ChangedPrimaries()).ToDictionary(),
            Pools = [.. pools.Zip(before, (pool, was) => (pool.Pool, was, pool.Evenness))],
        };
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
}
