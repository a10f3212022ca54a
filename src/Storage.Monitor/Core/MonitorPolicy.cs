using System.Globalization;
using Storage.Cluster;

namespace Storage.Monitor.Core;

/// <summary>Rules by which the leader changes the map by itself. Settings in the map of the same meaning take
/// precedence.</summary>
public sealed record MonitorPolicy
{
    /// <summary>See <see cref="KnownSettings.DownOutInterval"/>.</summary>
    public TimeSpan DownOutInterval { get; init; } = KnownSettings.DownOutInterval.Usual;

    /// <summary>See <see cref="KnownSettings.ReportTimeout"/>.</summary>
    public TimeSpan ReportTimeout { get; init; } = KnownSettings.ReportTimeout.Usual;

    /// <summary>See <see cref="KnownSettings.DiskTimeout"/>.</summary>
    public TimeSpan DiskTimeout { get; init; } = KnownSettings.DiskTimeout.Usual;

    /// <summary>See <see cref="KnownSettings.SlowDiskLatency"/>.</summary>
    public TimeSpan SlowDiskLatency { get; init; } = KnownSettings.SlowDiskLatency.Usual;

    /// <summary>See <see cref="KnownSettings.GatewayTimeout"/>.</summary>
    public TimeSpan GatewayTimeout { get; init; } = KnownSettings.GatewayTimeout.Usual;

    /// <summary>See <see cref="KnownSettings.MinDownReporters"/>.</summary>
    public int MinDownReporters { get; init; } = KnownSettings.MinDownReporters.Usual;

    /// <summary>See <see cref="KnownSettings.MinUpRatio"/>.</summary>
    public double MinUpRatio { get; init; } = KnownSettings.MinUpRatio.Usual;

    /// <summary>See <see cref="KnownSettings.MinInRatio"/>.</summary>
    public double MinInRatio { get; init; } = KnownSettings.MinInRatio.Usual;

    /// <summary>See <see cref="KnownSettings.NearFullRatio"/>.</summary>
    public double NearFullRatio { get; init; } = KnownSettings.NearFullRatio.Usual;

    /// <summary>See <see cref="KnownSettings.BackfillFullRatio"/>.</summary>
    public double BackfillFullRatio { get; init; } = KnownSettings.BackfillFullRatio.Usual;

    /// <summary>See <see cref="KnownSettings.FullRatio"/>.</summary>
    public double FullRatio { get; init; } = KnownSettings.FullRatio.Usual;

    /// <summary>See <see cref="KnownSettings.ClockDriftAllowed"/>.</summary>
    public TimeSpan ClockDriftAllowed { get; init; } = KnownSettings.ClockDriftAllowed.Usual;

    /// <summary>How many volumes a pool's <see cref="VolumeBarriers"/> keep, 1 and up. The simulator lowers it, so that
    /// its few volumes overflow the list.</summary>
    public int BarrierVolumes { get; init; } = VolumeBarriers.MostVolumes;

    /// <summary>Settings that a new cluster begins with. Older ones go on as they were.</summary>
    public static IReadOnlyDictionary<string, string> FoundingSettings { get; } =
        new Dictionary<string, string>
        {
            [$"mon/{KnownSettings.Balancer.Name}"] = "on",
            [$"mon/{KnownSettings.SpreadLoad.Name}"] = "on",
        };

    /// <summary>See <see cref="KnownSettings.SpreadLoad"/>.</summary>
    public bool SpreadsLoad { get; init; } = KnownSettings.SpreadLoad.Usual;

    /// <summary>Bytes of disk that a PG's copy has at least, where a pool gets PGs for its load and not for what it
    /// holds. So the pools of small test clusters stay small.</summary>
    public long SmallestGroupBytes { get; init; } = 4L << 30;

    /// <summary>See <see cref="KnownSettings.Balancer"/>.</summary>
    public bool Balances { get; init; } = KnownSettings.Balancer.Usual;

    /// <summary>Time between moves of the automatic balancer.</summary>
    public TimeSpan BalanceInterval { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>PGs that an OSD may be from its share before the automatic balancer moves any: what it costs to move
    /// data has to be worth it. It does not apply with <see cref="SpreadsLoad"/>.</summary>
    public double BalanceTolerance { get; init; } = 5;

    /// <summary>PGs that the automatic balancer moves at once. With <see cref="SpreadsLoad"/> it moves so many of each
    /// pool, or <see cref="TargetMaxMisplacedRatio"/> of the pool if that is more.</summary>
    public int BalanceMoves { get; init; } = 8;

    /// <summary>An OSD from which nothing came for so long does not count among those that could report another
    /// one.</summary>
    public TimeSpan ReporterFreshness { get; init; } = TimeSpan.FromSeconds(4);

    /// <summary>A failure report that is not repeated counts no longer after this.</summary>
    public TimeSpan ReportLifetime { get; init; } = TimeSpan.FromSeconds(60);

    /// <summary>The same process back within this time after it was marked down for silence was merely slow: it is
    /// waited for longer next time.</summary>
    public TimeSpan HastyReturn { get; init; } = TimeSpan.FromSeconds(3);

    /// <summary>The longest that one who is often slow is waited for on top of the reporters' grace.</summary>
    public TimeSpan MostExtraGrace { get; init; } = TimeSpan.FromSeconds(4);

    /// <summary>How long that lasts.</summary>
    public TimeSpan ExtraGraceLifetime { get; init; } = TimeSpan.FromMinutes(10);

    /// <summary>A PG whose primary has not reported it for so long is stale.</summary>
    public TimeSpan StaleAfter { get; init; } = TimeSpan.FromSeconds(15);

    /// <summary>See <see cref="KnownSettings.MaxMisplacedRatio"/>.</summary>
    public double TargetMaxMisplacedRatio { get; init; } = KnownSettings.MaxMisplacedRatio.Usual;

    /// <summary>See <see cref="KnownSettings.GroupsPerOsd"/>.</summary>
    public int GroupsPerOsd { get; init; } = KnownSettings.GroupsPerOsd.Usual;

    /// <summary>Time between looks of the autoscaler.</summary>
    public TimeSpan AutoscaleInterval { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>Default of blocklist entries.</summary>
    public TimeSpan BlocklistDuration { get; init; } = TimeSpan.FromHours(1);

    /// <summary>The policy with the settings that the map holds, section <c>global</c> or <c>mon</c>.</summary>
    /// <param name="map">The map, or null.</param>
    /// <returns>What is in effect.</returns>
    public MonitorPolicy WithSettings(ClusterMap? map)
    {
        if (map is null || map.Configuration.Count == 0)
        {
            return this;
        }

        return this with
        {
            DownOutInterval = KnownSettings.DownOutInterval.In(map, DownOutInterval),
            ReportTimeout = KnownSettings.ReportTimeout.In(map, ReportTimeout),
            DiskTimeout = KnownSettings.DiskTimeout.In(map, DiskTimeout),
            SlowDiskLatency = KnownSettings.SlowDiskLatency.In(map, SlowDiskLatency),
            GatewayTimeout = KnownSettings.GatewayTimeout.In(map, GatewayTimeout),
            MinDownReporters = KnownSettings.MinDownReporters.In(map, MinDownReporters),
            MinUpRatio = KnownSettings.MinUpRatio.In(map, MinUpRatio),
            MinInRatio = KnownSettings.MinInRatio.In(map, MinInRatio),
            NearFullRatio = KnownSettings.NearFullRatio.In(map, NearFullRatio),
            BackfillFullRatio = KnownSettings.BackfillFullRatio.In(map, BackfillFullRatio),
            FullRatio = KnownSettings.FullRatio.In(map, FullRatio),
            ClockDriftAllowed = KnownSettings.ClockDriftAllowed.In(map, ClockDriftAllowed),
            Balances = KnownSettings.Balancer.In(map, Balances),
            SpreadsLoad = KnownSettings.SpreadLoad.In(map, SpreadsLoad),
            GroupsPerOsd = KnownSettings.GroupsPerOsd.In(map, GroupsPerOsd),
            TargetMaxMisplacedRatio = KnownSettings.MaxMisplacedRatio.In(map, TargetMaxMisplacedRatio),
        };
    }

    /// <summary>Whether a setting says how full OSDs may become.</summary>
    /// <param name="key">The setting.</param>
    /// <returns>True for the three ratios, which have to ascend.</returns>
    public static bool IsFullness(string key) =>
        key == KnownSettings.NearFullRatio.Name
        || key == KnownSettings.BackfillFullRatio.Name
        || key == KnownSettings.FullRatio.Name;

    /// <summary>Checks that the ratios of space ascend.</summary>
    /// <param name="configuration">The value of an entry such as <c>mon/mon_osd_full_ratio</c>, or null.</param>
    /// <returns>What is wrong, or null.</returns>
    public string? JudgeFullness(Func<string, string?> configuration)
    {
        ArgumentNullException.ThrowIfNull(configuration);
        double near = KnownSettings.NearFullRatio.In(configuration, NearFullRatio);
        double backfill = KnownSettings.BackfillFullRatio.In(configuration, BackfillFullRatio);
        double full = KnownSettings.FullRatio.In(configuration, FullRatio);
        return near <= backfill && backfill <= full
            ? null
            : string.Create(
                CultureInfo.InvariantCulture,
                $"nearfull ({near}), backfillfull ({backfill}) and full ({full}) would not ascend: to lower them "
                    + $"begin with mon_osd_nearfull_ratio, to raise them with mon_osd_full_ratio"
            );
    }

    internal void Validate()
    {
        if (
            NearFullRatio <= 0
            || NearFullRatio > BackfillFullRatio
            || BackfillFullRatio > FullRatio
            || FullRatio > 1
            || MinDownReporters < 1
        )
        {
            throw new ArgumentException(
                "ratios must ascend: 0 < nearfull <= backfillfull <= full <= 1, and at least one reporter is needed"
            );
        }
    }
}
