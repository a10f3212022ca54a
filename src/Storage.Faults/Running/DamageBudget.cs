using Storage.Coding;
using Storage.Faults.Scenarios;
using Storage.Rpc.Admin;

namespace Storage.Faults.Running;

/// <summary>
/// Limits the OSDs on which a run flips bits to what the erasure codes of its pools promise to survive. A row of k + m
/// blocks is lost once more than m of them are damaged or were never written. A run that caused this would report a
/// loss which is no fault of the cluster.
/// </summary>
internal sealed class DamageBudget
{
    private readonly HashSet<string> _damaged = [];
    private readonly PoolInfo? _weakest;
    private readonly bool _hasOtherFaults;

    /// <param name="scenario">What the run does.</param>
    /// <param name="pools">The pools that its clients may write to.</param>
    public DamageBudget(Scenario scenario, IEnumerable<PoolInfo> pools)
    {
        _hasOtherFaults = scenario
            .Steps.SelectMany(step => step.Among)
            .Any(fault => fault.Kind != FaultKind.BitFlip && !FaultRequest.LosesWrites(fault.Kind));
        _weakest = pools.SelectMany(TiersOf).Where(pool => pool.DataChunks > 0).MinBy(SpareShardsOf);
    }

    /// <summary>Counts the OSDs of a fault that flips bits or loses writes.</summary>
    /// <exception cref="OperatorException">They would be too many; none is counted.</exception>
    public void Spend(FaultRequest request)
    {
        if ((request.Kind != FaultKind.BitFlip && !FaultRequest.LosesWrites(request.Kind)) || _weakest is null)
        {
            return;
        }

        int spare = SpareShardsOf(_weakest);
        if (_damaged.Union(request.Targets).Count() > spare)
        {
            throw new OperatorException(
                $"pool {_weakest.Name} ({_weakest.Redundancy}) survives damage on {spare} of its OSDs"
                    + (_hasOtherFaults ? " while others miss writes." : ".")
            );
        }

        _damaged.UnionWith(request.Targets);
    }

    // A pool's own fields describe only one of its tiers.
    private static IEnumerable<PoolInfo> TiersOf(PoolInfo pool) =>
        pool.Tiers.Count == 0
            ? [pool]
            : from tier in pool.Tiers
            let code = Cluster.StripeLayout.Parse(tier.Redundancy)
            where code is not null
            select new PoolInfo
            {
                Name = $"{pool.Name}:{tier.Name}",
                Redundancy = tier.Redundancy,
                Size = (uint)code.Shards,
                MinSize = tier.MinSize,
                DataChunks = (uint)code.DataShards,
            };

    // Other faults can leave a write on no more than min_size shards.
    private int SpareShardsOf(PoolInfo pool) => (int)((_hasOtherFaults ? pool.MinSize : pool.Size) - pool.DataChunks);
}
