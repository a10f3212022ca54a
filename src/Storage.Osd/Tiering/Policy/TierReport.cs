using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Osd;

/// <summary>Gathers what the monitors are told of heat, moves and sweeps.</summary>
internal sealed class TierReport(
    OsdState state,
    HostedGroups groups,
    LedGroups led,
    HeatMeter meter,
    MoveContext moves,
    RecordWatch watch
)
{
    private HeatSurvey? _survey;
    private TimeSpan _surveyedAt = GroupState.Never;

    /// <summary>Keeps the histograms up to date.</summary>
    public void Tick()
    {
        _survey ??= new HeatSurvey(meter, IsLed);
        if (!_survey.IsUnderWay)
        {
            if (state.Now - _surveyedAt < state.Options.StatisticsInterval)
            {
                return;
            }

            _surveyedAt = state.Now;
            MeasurePools();
        }

        _survey.Step();
    }

    /// <summary>By pool; nothing while older monitors may get the report.</summary>
    public Dictionary<long, TierStatistics> Statistics()
    {
        var pools = new Dictionary<long, TierStatistics>();
        if (!state.IsUp || state.Map!.Level < FormatLevel.Tiers)
        {
            return pools;
        }

        Dictionary<LedGroup, int> unsettled = watch.CountUnsettled();
        ILookup<long, LedGroup> swept = led
            .All.Where(group => group.IsCurrent && group.Sweep.Last is not null)
            .ToLookup(group => group.State.Pool.Id);
        foreach ((long pool, PoolHeat heat) in meter.Pools)
        {
            MoveCounts? counts = moves.Counts.GetValueOrDefault(pool);
            pools[pool] = new TierStatistics
            {
                Heat = heat.Histogram,
                Sample = (long)Math.Max(0, heat.Heat),
                Requests = heat.Requests,
                RequestBytes = heat.RequestBytes,
                RecentRequestsPerDay = heat.RecentRequestsPerDay,
                Promoted = counts?.Promoted ?? default,
                Demoted = counts?.Demoted ?? default,
                Moving = counts?.Moving ?? default,
                Sweeps = swept[pool].ToDictionary(group => group.State.Id.Seed, group => SweepOf(group, unsettled)),
            };
        }

        return pools;
    }

    // A tier that stays is not swept again only to see that its records were settled.
    private static TierSweep SweepOf(LedGroup group, Dictionary<LedGroup, int> unsettled)
    {
        TierSweep last = group.Sweep.Last!.Value;
        return group.State.Pool.Tiering!.IsOpen(group.State.Pool.Id)
            ? last with
            {
                Unsettled = Math.Min(last.Unsettled, unsettled.GetValueOrDefault(group)),
            }
            : last with
            {
                Stuck = group.Sweep.Stuck,
            };
    }

    private bool IsLed(ulong key) =>
        state.Map!.FindPool(HeatTable.PoolOf(key)) is { PgCount: > 0 } pool
        && groups.Find(ClusterMap.GroupOf(pool, (uint)key)) is { IsPrimary: true };

    private void MeasurePools()
    {
        foreach (long pool in meter.Pools.Keys.Where(pool => state.Map!.FindPool(pool) is null).ToArray())
        {
            meter.ForgetPool(pool);
            moves.Forget(pool);
        }

        foreach (PoolHeat heat in meter.Pools.Values)
        {
            heat.StoredBytes = 0;
        }

        foreach (PlacementGroup group in groups.All)
        {
            if (group.IsPrimary)
            {
                long bytes = state.Store.GetUse(group.State.Collection).DataBytes;
                meter.Of(group.Id.Pool).StoredBytes += bytes * group.State.DataShards;
            }
        }
    }
}
