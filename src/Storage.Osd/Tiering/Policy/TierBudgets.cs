using Storage.Cluster;

namespace Storage.Osd;

/// <summary>
/// Holds the PGs that this OSD leads to their part of what <see cref="TierShare"/> allows. Objects spread evenly over
/// hashes, so the PGs on this disk tell how much the whole pool has, and each primary can decide alone.
/// </summary>
internal sealed class TierBudgets(OsdState state, HostedGroups groups, LedGroups led)
{
    private readonly Dictionary<long, Sample> _hosted = [];
    private readonly Dictionary<long, Sample> _led = [];
    private readonly Dictionary<long, double> _budgets = [];

    /// <summary>Some PGs of one tier.</summary>
    /// <param name="Bytes">Their data, as clients have written it.</param>
    /// <param name="Hashes">Their share of all hashes.</param>
    private readonly record struct Sample(double Bytes, double Hashes)
    {
        public double OfAllHashes => Bytes / Hashes;
    }

    /// <summary>The data of the led PGs of a tier over their budget, if some bytes were added or removed; 0 for a tier
    /// without one. As of the last <see cref="Refresh"/>.</summary>
    public double UseOf(long tier, double added) =>
        _budgets.TryGetValue(tier, out double budget) ? (_led[tier].Bytes + added) / budget : 0;

    public void Refresh()
    {
        _hosted.Clear();
        _led.Clear();
        _budgets.Clear();
        foreach (LedGroup group in led.All)
        {
            if (TierChoice.HasSlower(group.State.Pool))
            {
                Add(_led, group.State);
            }
        }

        if (_led.Count == 0)
        {
            return;
        }

        foreach (PlacementGroup group in groups.All)
        {
            if (group.State.Pool.Tiering is not null)
            {
                Add(_hosted, group.State);
            }
        }

        foreach ((long id, Sample own) in _led)
        {
            if (state.Map!.FindPool(id) is { } tier && EstimateData(tier) is { } data)
            {
                (double ratio, long disk) = (state.Options.TierShareRatio, state.Store.Usage.TotalBytes);
                _budgets[id] = Math.Max(1, TierShare.MostBytes(tier, ratio, data * own.Hashes, disk));
            }
        }
    }

    private void Add(Dictionary<long, Sample> samples, GroupState group)
    {
        // A copy that is being filled, or that nobody writes to any more, would make its tier seem smaller.
        if (!group.IsRemoved && group.IsActing(state.Id) && group.Info.IsComplete)
        {
            Sample sum = samples.GetValueOrDefault(group.Pool.Id);
            long bytes = state.Store.GetUse(group.Collection).DataBytes * group.DataShards;
            samples[group.Pool.Id] = new Sample(sum.Bytes + bytes, sum.Hashes + double.Exp2(-group.HashBits));
        }
    }

    // Of a tier and of those that bound it; null if this disk has no PG of such a tier.
    private double? EstimateData(PoolInfo tier)
    {
        double? others = null;
        foreach ((long id, Sample sample) in _hosted)
        {
            if (state.Map!.FindPool(id) is { } other && TierShare.IsBoundedBy(state.Map, tier, other))
            {
                others = (others ?? 0) + sample.OfAllHashes;
            }
        }

        return others + _hosted[tier.Id].OfAllHashes;
    }
}
