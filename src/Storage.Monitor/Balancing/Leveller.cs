using Storage.Cluster;

namespace Storage.Monitor.Balancing;

/// <summary>Moves one kind of load of one pool from OSD to OSD: copies or primaries.</summary>
internal interface ILoadMover
{
    PoolInfo Pool { get; }

    /// <summary>Who has how much. A move changes it.</summary>
    Tally Tally { get; }

    /// <summary>Gives one OSD one less and another OSD one more, if the pool's rule allows that.</summary>
    /// <param name="from">The first OSD.</param>
    /// <param name="to">The second OSD.</param>
    /// <param name="mostSteps">How many PGs may change for it, 1 and up.</param>
    /// <returns>How many PGs have changed; 0 if there is no way.</returns>
    int TryMove(int from, int to, int mostSteps);
}

/// <summary>Evens out one kind of load, first in each pool and then in the sum of all pools. It always takes from the
/// OSD farthest above its share, and gives to the one farthest below that can take it.</summary>
/// <param name="sum">The load of all pools, also of those that stay as they are.</param>
/// <param name="goal">How far to go.</param>
internal sealed class Leveller(Tally sum, BalanceGoal goal)
{
    // Small enough to decide only between OSDs that are equally far from their shares of a pool.
    private const double WeightOfSum = 1e-6;

    private readonly Dictionary<long, int> _steps = [];
    private int _stepsInAll;

    public void Run(IReadOnlyList<ILoadMover> pools)
    {
        // A move for the sum may open a way within a pool, so both are repeated until neither finds a move.
        int before;
        do
        {
            before = _stepsInAll;
            foreach (int reach in (int[])[1, int.MaxValue]) // a move in one step makes the fewest exceptions
            {
                foreach (ILoadMover pool in goal.IsByPool ? pools : [])
                {
                    Level(pool.Tally, () => StepsLeft(pool) > 0, (from, to) => TryMove(pool, from, to, reach));
                }

                Level(
                    sum,
                    () => pools.Any(pool => StepsLeft(pool) > 0),
                    (from, to) => TryMoveAny(pools, from, to, reach)
                );
            }
        } while (_stepsInAll > before);
    }

    private void Level(Tally tally, Func<bool> mayGoOn, Func<int, int, bool> tryMove)
    {
        int[] osds = [.. tally.Involved];
        double[] excess = new double[osds.Length];
        var stuck = new HashSet<int>();
        while (mayGoOn() && Array.Exists(osds, IsOff))
        {
            for (int i = 0; i < osds.Length; i++)
            {
                excess[i] = tally.Excess(osds[i]) + (WeightOfSum * sum.Excess(osds[i]));
            }

            Array.Sort(excess, osds);
            int source = osds.Length - 1;
            while (source >= 0 && (stuck.Contains(osds[source]) || !TryRelieve(osds[source])))
            {
                stuck.Add(osds[source--]);
            }

            if (source < 0)
            {
                return;
            }
        }

        bool IsOff(int osd) => tally.IsOff(osd, goal.Tolerance);

        bool TryRelieve(int from)
        {
            foreach (int to in osds)
            {
                if (to != from && tally.Gain(from, to) > 0 && (IsOff(from) || IsOff(to)) && tryMove(from, to))
                {
                    return true;
                }
            }

            return false;
        }
    }

    private bool TryMoveAny(IReadOnlyList<ILoadMover> pools, int from, int to, int reach)
    {
        foreach (ILoadMover pool in pools)
        {
            if ((!goal.IsByPool || pool.Tally.Gain(from, to) >= 0) && TryMove(pool, from, to, reach))
            {
                return true;
            }
        }

        return false;
    }

    private bool TryMove(ILoadMover pool, int from, int to, int reach)
    {
        if (pool.Tally[from] == 0 || pool.Tally.ShareOf(to) == 0 || StepsLeft(pool) <= 0)
        {
            return false;
        }

        int steps = pool.TryMove(from, to, Math.Min(reach, StepsLeft(pool)));
        if (steps == 0)
        {
            return false;
        }

        _steps[pool.Pool.Id] = _steps.GetValueOrDefault(pool.Pool.Id) + steps;
        _stepsInAll += steps;
        sum.Move(from, to);
        return true;
    }

    private int StepsLeft(ILoadMover pool) =>
        Math.Min(goal.MostInAll - _stepsInAll, goal.MostOf(pool.Pool) - _steps.GetValueOrDefault(pool.Pool.Id));
}
