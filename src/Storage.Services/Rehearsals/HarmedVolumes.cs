using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Monitor.Core;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Finds the volumes that a rehearsed change harms, by asking the harmed PGs what they hold. It also judges
/// the volumes' guaranteed rates.</summary>
internal sealed class HarmedVolumes(VolumeStore store, Forecast forecast)
{
    private readonly Dictionary<PgId, Harm> _harmed = forecast
        .Groups.Where(fate => fate is { Worst: > Harm.Degraded, Source: not null })
        .AggregateBy(fate => fate.Source!.Value, Harm.None, (worst, fate) => fate.Worst > worst ? fate.Worst : worst)
        .ToDictionary();

    private ClusterMap Map => forecast.Before;

    private IEnumerable<PoolInfo> Pools => Map.VisiblePools.Where(ProtectedPools.TakesVolumes);

    /// <summary>What results call a harm to something that is not counted in bytes.</summary>
    public static string WordOf(Harm harm) =>
        harm switch
        {
            Harm.Lost => "lost",
            Harm.Unavailable or Harm.ReadOnly => "waits",
            _ => "",
        };

    /// <summary>Lists the harmed volumes, in no order.</summary>
    public async Task<List<HarmedVolume>> FindAsync(CancellationToken cancellation)
    {
        var all = new Dictionary<string, (VolumeInfo Info, HarmedVolume Row, Harm Worst)>();
        var ofData = new Dictionary<VolumePlace, Harm>();
        foreach (PoolInfo pool in _harmed.Count == 0 ? [] : Pools)
        {
            Dictionary<string, long> lost = await MeasureAsync(pool, fate => fate.LostShare, cancellation);
            Dictionary<string, long> waiting = await MeasureAsync(pool, fate => fate.WaitingShare, cancellation);
            foreach (string id in lost.Keys.Union(waiting.Keys))
            {
                ofData[new VolumePlace(pool.Id, id)] =
                    lost.GetValueOrDefault(id) > 0 ? Harm.Lost
                    : waiting.GetValueOrDefault(id) > 0 ? Harm.Unavailable
                    : Harm.None;
            }

            IReadOnlyList<ListedVolume> listed = await store.Listing.ReadAsync(pool.Name, "", cancellation);
            foreach (VolumeInfo volume in listed.Select(one => one.Info).OfType<VolumeInfo>())
            {
                Harm header = Worse(HarmOfHeader(pool, volume), HarmOfDirectory(pool));
                var row = new HarmedVolume
                {
                    Name = volume.Name.ToString(),
                    LostBytes = lost.GetValueOrDefault(volume.Id),
                    WaitingBytes = waiting.GetValueOrDefault(volume.Id),
                    Header = WordOf(header),
                };
                all[volume.Id] = (volume, row, Worse(header, ofData.GetValueOrDefault(volume.Place)));
            }
        }

        // A parent that was removed or is in the trash stands in no list, and is read by its id.
        Dictionary<VolumePlace, VolumeInfo?> headers = all.Values.ToDictionary(
            one => one.Info.Place,
            VolumeInfo? (one) => one.Info
        );
        foreach ((VolumeInfo volume, HarmedVolume row, _) in all.Values)
        {
            Harm inherited = Harm.None;
            HashSet<string> seen = [];
            for (VolumeInfo? at = volume; at?.Parent is { } parent && seen.Add(parent.VolumeId); )
            {
                var place = new VolumePlace(parent.PoolId, parent.VolumeId);
                if (!headers.TryGetValue(place, out at))
                {
                    headers[place] = at = await store.Moved.ReadAsync(place, cancellation);
                }

                Harm header =
                    at is not null && Map.FindPool(at.PoolId) is { } pool ? HarmOfHeader(pool, at) : Harm.None;
                inherited = Worse(inherited, Worse(header, ofData.GetValueOrDefault(place)));
            }

            row.Parent = WordOf(inherited);
        }

        return [.. all.Values.Where(one => one.Worst > Harm.None || one.Row.Parent.Length > 0).Select(one => one.Row)];
    }

    /// <summary>Names the pools that have promised more operations a second than they could do. A pool's measured
    /// capacity is taken to shrink with the weight of the OSDs that are left for its fastest tier.</summary>
    public async Task<List<string>> JudgeGuaranteesAsync(CancellationToken cancellation)
    {
        var broken = new List<string>();
        var domains = new FailureDomains(Map.Crush);
        foreach (PoolInfo pool in Pools)
        {
            PoolInfo fastest = Map.TiersOf(pool)[0];
            GroupFate[] fates = [.. forecast.Groups.Where(fate => fate.Pool.Id == fastest.Id)];
            HashSet<OsdId> holders = [.. fates.SelectMany(fate => fate.Holders)];
            double after = WeightOf(fates.SelectMany(fate => fate.Places));
            if (after >= WeightOf(holders))
            {
                continue;
            }

            (long capacity, long promised) = await new Guarantees(store, pool.Id).GetBalanceAsync(cancellation);

            // OSDs that are down hold no PG now, but the pool was measured with them.
            IEnumerable<OsdId> down = UpmapBalancer.DevicesOf(Map, fastest).Where(osd => !Map.IsUp(osd));

            // The noted capacity is that without the largest failure domain, which must not be taken off twice.
            double assumed = WeightOf(holders.Concat(down)) * UpmapBalancer.ShareWithoutLargestDomain(Map, fastest);
            long left = assumed > 0 ? (long)Math.Round(capacity * after / assumed) : 0;
            if (promised > left)
            {
                broken.Add(
                    $"Pool {pool.Name} has guaranteed {promised} operations a second to its volumes, and could do "
                        + $"about {left}."
                );
            }
        }

        return broken;

        double WeightOf(IEnumerable<OsdId> osds) => osds.Distinct().Sum(osd => (double)domains.WeightOf(osd));
    }

    private static Harm Worse(Harm one, Harm other) => one > other ? one : other;

    // A volume is opened by the first place alone. If that is lost, it is restored as soon as its PG serves again.
    private Harm HarmOfHeader(PoolInfo pool, VolumeInfo volume) =>
        HarmOf(pool, volume.HeaderObject) is var first
        && first == Harm.Lost
        && RestoredHeaders.CanBeRestored(volume)
        && HarmOf(pool, SecondPlace.NameFor(volume.HeaderObject)) != Harm.Lost
            ? Harm.Unavailable
            : first;

    // If both of its places are lost, volumes get their names back from their headers.
    private Harm HarmOfDirectory(PoolInfo pool) =>
        HarmOf(pool, VolumeObjects.Directory) is var first
        && first == Harm.Lost
        && Map.Level >= FormatLevel.SecondPlaces
            ? Harm.Unavailable
            : first;

    // Headers lie in the fastest tier, and are found through the directory.
    private Harm HarmOf(PoolInfo pool, string name)
    {
        uint hash = Placement.HashName(name);
        return Worse(In(Map.TiersOf(pool)[0]), In(Map.DirectoryOf(pool)));

        Harm In(PoolInfo tier) => _harmed.GetValueOrDefault(ClusterMap.GroupOf(tier, hash));
    }

    private async Task<Dictionary<string, long>> MeasureAsync(
        PoolInfo pool,
        Func<GroupFate, double> shareOf,
        CancellationToken cancellation
    )
    {
        var sums = new Dictionary<string, long>();
        foreach (PoolInfo tier in Map.TiersOf(pool))
        {
            ILookup<double, uint> byShare = forecast
                .Groups.Where(fate => fate.Source?.Pool == tier.Id)
                .GroupBy(fate => fate.Source!.Value.Seed)
                .ToLookup(parts => parts.Average(shareOf), parts => parts.Key);
            foreach (IGrouping<double, uint> seeds in byShare.Where(seeds => seeds.Key > 0))
            {
                foreach ((string volume, long bytes) in await store.Usage.MeasureGroupsAsync(tier, seeds, cancellation))
                {
                    sums[volume] = sums.GetValueOrDefault(volume) + (long)Math.Ceiling(bytes * seeds.Key);
                }
            }
        }

        return sums;
    }
}
