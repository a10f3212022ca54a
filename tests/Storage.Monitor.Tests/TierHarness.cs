using Google.Protobuf;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Admin;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using Xunit;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Monitor.Tests;

/// <summary>A leader with three OSDs of the class ssd and six of the class hdd on three hosts, and reports of those
/// OSDs that a test shapes.</summary>
internal sealed class TierHarness
{
    public const long DiskBytes = 1_000_000;
    private const int Osds = 9;

    public TierHarness(byte level = FormatLevel.Newest)
    {
        Core = new CoreHarness(Osds, 3, level: level);
        Do(
            "CrushEdit",
            new CrushEditRequest
            {
                SetClass = new() { DeviceClass = "ssd", Osds = { 0, 1, 2 } },
            }
        );
        Do(
            "CrushEdit",
            new CrushEditRequest
            {
                SetClass = new() { DeviceClass = "hdd", Osds = { 3, 4, 5, 6, 7, 8 } },
            }
        );
        Core.Change(draft => draft.SetConfiguration("global/" + TierTime.Setting, "0.05")); // a grace of 3 s
    }

    public CoreHarness Core { get; }

    public ClusterMap Map => Core.Map;

    /// <summary>The pool <c>vms</c>.</summary>
    public PoolInfo Owner => Map.FindPool("vms")!;

    /// <summary>Its tiers, as in <c>ssd:3 hdd:4+2(drains)</c>.</summary>
    public string Tiers =>
        string.Join(
            ' ',
            Owner.Tiering!.Tiers.Select(tier =>
                $"{tier.Name}:{Map.FindPool(tier.Pool)!.Redundancy}{(tier.IsDraining ? "(drains)" : "")}"
            )
        );

    /// <summary>The bytes that each PG holds, by the id of its pool; one object if there are any.</summary>
    public Dictionary<long, long> BytesPerGroup { get; } = [];

    /// <summary>What a PG's sweep has found; null for no sweep. By default nothing, by the newest map.</summary>
    public Func<PgId, TierSweep, TierSweep?> Sweep { get; set; } = (_, empty) => empty;

    /// <summary>Changes a PG's report.</summary>
    public Func<PgStatistics, PgStatistics> Group { get; set; } = report => report;

    /// <summary>Changes an OSD's report; null keeps it back.</summary>
    public Func<OsdStatistics, OsdStatistics?> Osd { get; set; } = report => report;

    public static PoolTierSpec Spec(string text) =>
        new()
        {
            DeviceClass = text.Split(':')[0],
            Redundancy = text.Split(':')[1],
            PgNum = 4,
        };

    /// <summary>The message of a refusal; empty if the request was carried out.</summary>
    public string Try(string method, IMessage request)
    {
        try
        {
            return Core.Admin(method, request).Refusal.Message;
        }
        catch (RefusedException e)
        {
            return e.Message;
        }
    }

    public void Do(string method, IMessage request) => Assert.Equal("", Try(method, request));

    public TierHarness Create(params string[] tiers)
    {
        Do("PoolCreate", new PoolCreateRequest { Name = "vms", Tiers = { tiers.Select(Spec) } });
        Pass(0.5);
        return this;
    }

    public string Add(string tier, string above = "", string below = "") =>
        Try(
            "PoolTierAdd",
            new PoolTierAddRequest
            {
                Pool = "vms",
                Tier = Spec(tier),
                Above = above,
                Below = below,
            }
        );

    public string Drain(string tier, bool cancel = false) =>
        Try(
            "PoolTierDrain",
            new PoolTierDrainRequest
            {
                Pool = "vms",
                Tier = tier,
                Cancel = cancel,
            }
        );

    public string Set(string key, string value, string pool = "vms") =>
        Try(
            "PoolSet",
            new PoolSetRequest
            {
                Name = pool,
                Key = key,
                Value = value,
            }
        );

    public PoolListing Listing() =>
        new(
            Map,
            Core.Leader.Statistics,
            [.. Core.Leader.Statistics.Views(Map, Core.Now, Core.Leader.Policy.StaleAfter)],
            Core.Leader.Policy,
            PoolContents.None
        );

    public Rpc.Admin.PoolInfo Listed(string name = "vms") =>
        Listing().List(new PoolListRequest { Name = name }).Pools.Single();

    public IEnumerable<string> HealthCodes() => Health().Select(finding => finding.Code);

    public IEnumerable<HealthFinding> Health() =>
        HealthReport.Make(
            Core.State,
            Core.Leader.Statistics,
            new(["a"], ["a"], "a", 1, Core.Now),
            Core.Leader.Policy,
            Core.Now
        );

    /// <summary>Lets time pass while the OSDs report.</summary>
    public void Pass(double seconds)
    {
        for (double at = 0; at < seconds; at += 0.5)
        {
            Report();
            Core.Pass(0.5);
        }
    }

    public void Report()
    {
        PgId[] groups =
        [
            .. Map.Pools.SelectMany(pool =>
                Enumerable.Range(0, pool.PgCount).Select(seed => new PgId(pool.Id, (uint)seed))
            ),
        ];
        foreach (OsdId osd in Map.Osds.Select(osd => osd.Id))
        {
            PgId[] held = [.. groups.Where(group => Map.Locate(group).Acting.Contains(osd))];
            PgId[] led = [.. held.Where(group => Map.Locate(group).Primary == osd)];
            var report = new OsdStatistics(
                osd,
                Map.Epoch,
                DiskBytes,
                held.Sum(PartOf),
                0,
                0,
                0,
                0,
                0,
                0,
                0,
                [.. led.Select(ReportOf)]
            )
            {
                Pools = [.. held.GroupBy(group => group.Pool, (pool, some) => (pool, some.Sum(PartOf)))],
                Shards = held.Where(group => Map.FindPool(group.Pool)!.Layout is not null)
                    .ToDictionary(
                        group => group,
                        group => new ShardStatistics(Array.IndexOf(Map.Locate(group).Acting, osd), PartOf(group))
                    ),
                Tiers = led.GroupBy(group => group.Pool).ToDictionary(pool => pool.Key, FiguresOf),
            };
            if (Osd(report) is { } sent)
            {
                Core.Leader.HandleStatistics(sent, Core.Now);
            }
        }
    }

    private long PartOf(PgId group) =>
        BytesPerGroup.GetValueOrDefault(group.Pool) / (Map.FindPool(group.Pool)!.Layout?.DataShards ?? 1);

    private PgStatistics ReportOf(PgId group)
    {
        OsdId[] members = Map.Locate(group).Acting;
        long bytes = BytesPerGroup.GetValueOrDefault(group.Pool);
        return Group(
            new PgStatistics(group, "active+clean", members, members, default, Math.Sign(bytes), bytes, 0, 0, 0, 0)
        );
    }

    private TierStatistics FiguresOf(IEnumerable<PgId> groups) =>
        new()
        {
            Sweeps = groups
                .Select(group => (group.Seed, Found: Sweep(group, new TierSweep(Map.Epoch, 0, 0, 0, 0))))
                .Where(entry => entry.Found is not null)
                .ToDictionary(entry => entry.Seed, entry => entry.Found!.Value),
        };
}
