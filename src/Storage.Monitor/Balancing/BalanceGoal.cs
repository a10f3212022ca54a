using Storage.Cluster;

namespace Storage.Monitor.Balancing;

/// <summary>How far one plan of the balancer goes. The limits hold for copies, and once more for primaries.</summary>
internal sealed record BalanceGoal
{
    /// <summary>False if only the sum of all pools' copies counts, and primaries stay as they are.</summary>
    public bool IsByPool { get; init; } = true;

    /// <summary>The part of its share that an OSD may have too much or too little, 0 and up.</summary>
    public double Tolerance { get; init; }

    /// <summary>The most moves in all pools together.</summary>
    public int MostInAll { get; init; } = int.MaxValue;

    /// <summary>The most moves in a pool; 0 leaves the pool alone.</summary>
    public Func<PoolInfo, int> MostOf { get; init; } = _ => int.MaxValue;
}
