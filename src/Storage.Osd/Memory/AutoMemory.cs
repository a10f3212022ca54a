using Storage.Cluster;
using Storage.Crush;
using Storage.Messaging;

namespace Storage.Osd;

/// <summary>
/// What <c>osd_memory_target auto</c> gives an OSD. The OSDs of a host do not talk about it: each takes its share from
/// the map, so the shares add up to a quarter of the host whichever of them run.
/// </summary>
internal static class AutoMemory
{
    /// <summary>The target of an empty OSD, and of every OSD outside of an installed node.</summary>
    public const long UsualBytes = 1L << 30;

    private const long LeastBytes = (long)KnownSettings.LeastMemoryMebibytes << 20;
    private const long StepBytes = 64 << 20; // so that the target does not change with every write
    private const int HostOverOsds = 4;

    // Memory for each stored byte. With 2.5 GiB for each TiB, all metadata is cached. A hard disk serves so few
    // requests that a read of the database hardly delays them.
    private const double FlashShare = 2.5 / 1024;
    private const double HardDiskShare = 0.25 / 1024;

    /// <summary>The greatest target within a unit's limit. A process exceeds its target by up to a tenth, and the
    /// kernel's cache of the database counts against the limit too.</summary>
    public static long MostWithin(long limitBytes) => limitBytes / 4 * 3;

    /// <summary>The memory that caches the metadata of so many stored bytes.</summary>
    public static long ToCacheAll(long storedBytes) => (long)(storedBytes * FlashShare);

    /// <summary>Chooses a target.</summary>
    /// <param name="map">Tells the OSD's class, and its neighbours.</param>
    /// <param name="osd">The OSD.</param>
    /// <param name="storedBytes">What its disk holds.</param>
    /// <param name="hostBytes">The memory of its host; 0 if the target is not to follow it.</param>
    /// <param name="limitBytes">The limit of its unit, or <see cref="long.MaxValue"/>.</param>
    public static OsdMemory Choose(ClusterMap map, OsdId osd, long storedBytes, long hostBytes, long limitBytes)
    {
        var chosen = new OsdMemory(UsualBytes, MemorySource.Auto);
        if (hostBytes > 0)
        {
            long wanted = Math.Max(UsualBytes, (long)(storedBytes * ShareOf(map, osd)) / StepBytes * StepBytes);
            long share = ShareOfHost(map, osd, hostBytes / HostOverOsds);
            chosen = wanted <= share ? new(wanted, MemorySource.Auto) : new(share, MemorySource.Host);
        }

        if (chosen.TargetBytes > MostWithin(limitBytes))
        {
            chosen = new(MostWithin(limitBytes), MemorySource.Unit);
        }

        return chosen with
        {
            TargetBytes = Math.Max(LeastBytes, chosen.TargetBytes >> 20 << 20),
        };
    }

    private static double ShareOf(ClusterMap map, OsdId osd) =>
        map.Crush.GetDeviceClass(osd.Value) == "hdd" ? HardDiskShare : FlashShare;

    // Each OSD gets the usual target first. The rest goes by what each would want beyond that with a full disk.
    private static long ShareOfHost(ClusterMap map, OsdId osd, long allBytes)
    {
        Dictionary<OsdId, double> weights = WeightsOnHost(map, osd);
        long rest = allBytes - (weights.Count * UsualBytes);
        double all = weights.Sum(one => Beyond(one.Key));
        return rest <= 0 || all == 0 ? allBytes / weights.Count : UsualBytes + (long)(rest * (Beyond(osd) / all));

        double Beyond(OsdId one) => Math.Max(0, (weights[one] * (1L << 40) * ShareOf(map, one)) - UsualBytes);
    }

    // In TiB. An operator may place the OSDs of one machine in several buckets, so the same address counts too.
    private static Dictionary<OsdId, double> WeightsOnHost(ClusterMap map, OsdId osd)
    {
        string? address = map.FindOsd(osd)?.Address.Host;
        Dictionary<OsdId, double> weights = map
            .Osds.Where(other => !string.IsNullOrEmpty(address) && other.Address.Host == address)
            .ToDictionary(other => other.Id, _ => 0.0);
        weights[osd] = 0;
        int hostType = map.Crush.FindType("host");
        foreach (CrushBucket bucket in map.Crush.Buckets.Where(bucket => !map.Crush.IsShadow(bucket.Id)))
        {
            bool isOwn = bucket.Type == hostType && bucket.Items.Contains(osd.Value);
            for (int i = 0; i < bucket.Items.Length; i++)
            {
                if (bucket.Items[i] is >= 0 and int item && (isOwn || weights.ContainsKey(new OsdId(item))))
                {
                    weights[new OsdId(item)] = bucket.ItemWeights[i] / (double)CrushMap.WeightOne;
                }
            }
        }

        return weights;
    }
}
