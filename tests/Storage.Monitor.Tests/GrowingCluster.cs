using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Core;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using Xunit;
using OsdInfo = Storage.Cluster.OsdInfo;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Monitor.Tests;

/// <summary>A leader with the settings of a new cluster, whose OSDs have moved their data as soon as the map asks for
/// it.</summary>
internal sealed class GrowingCluster
{
    public const long Tebi = 1L << 40;

    private readonly List<long> _disks = [];
    private readonly Dictionary<string, PoolUsage> _contents = [];

    /// <param name="isUpgraded">Release 1.5 has made the cluster, and the upgrade is not finished.</param>
    public GrowingCluster(bool isUpgraded = false)
    {
        Core = new CoreHarness(level: isUpgraded ? FormatLevel.SickDisks : FormatLevel.Newest);
        Core.Change(draft =>
        {
            foreach ((string key, string value) in MonitorPolicy.FoundingSettings)
            {
                draft.SetConfiguration(key, isUpgraded && key != "mon/mon_balancer" ? null : value);
            }
        });
    }

    public CoreHarness Core { get; }

    public ClusterMap Map => Core.Map;

    public PoolInfo this[string name] => Map.FindPool(name)!;

    /// <summary>Adds the hosts one after the other, and their disks one by one.</summary>
    public GrowingCluster AddHosts(int hosts, int disks, long bytes = 8 * Tebi, string kind = "ssd", int first = 0)
    {
        for (int osd = 0; osd < hosts * disks; osd++)
        {
            var create = new OsdCreateRequest
            {
                Uuid = CoreHarness.Uuid(_disks.Count).ToString(),
                CrushWeight = Math.Max(0.01, (double)bytes / Tebi),
                DeviceClass = kind,
                Location = { ["root"] = "default", ["host"] = $"host{first + (osd / disks)}" },
            };
            Assert.Equal(Refusal.None, Core.Admin("OsdCreate", create).Refusal);
            Core.Boot(_disks.Count, 100);
            _disks.Add(bytes);
            Core.Settle();
        }

        return this;
    }

    /// <summary>Creates a pool as the first node does, whether or not there are OSDs.</summary>
    public void Create(string name, string use = "object", Action<PoolCreateRequest>? edit = null)
    {
        var request = new PoolCreateRequest
        {
            Name = name,
            FailureDomain = "host",
            Application = use,
            Confirmed = true,
        };
        edit?.Invoke(request);
        Assert.Equal(Refusal.None, Core.Admin("PoolCreate", request).Refusal);
    }

    /// <summary>Lets a pool, and each of its tiers, hold so much.</summary>
    public void Fill(string name, long bytes, long? objects = null) =>
        _contents[name] = new PoolUsage(objects ?? (bytes >> 22), bytes);

    public void Set(string key, string value) =>
        Assert.Equal(
            Refusal.None,
            Core.Admin(
                "ConfigSet",
                new ConfigSetRequest
                {
                    Section = "mon",
                    Key = key,
                    Value = value,
                }
            ).Refusal
        );

    /// <summary>Lets time pass until the map has not changed for two rounds of the balancer.</summary>
    /// <returns>The seconds until the last change.</returns>
    public double Rest()
    {
        TimeSpan began = Core.Now,
            changed = began;
        while (Core.Now - changed < TimeSpan.FromSeconds(65))
        {
            Assert.True(Core.Now - began < TimeSpan.FromMinutes(20), "the map does not come to rest");
            Epoch epoch = Map.Epoch;
            Report();
            Core.Pass(2);
            changed = Map.Epoch == epoch ? changed : Core.Now;
        }

        return (changed - began).TotalSeconds;
    }

    public IReadOnlyList<HealthFinding> Health() =>
        HealthReport.Make(Core.State, Core.Leader.Statistics, Core.Quorum(), Core.Leader.Policy, Core.Now);

    public OsdId[][] UpSets(params IEnumerable<PoolInfo> pools) =>
        [.. pools.SelectMany(GroupsOf).Select(group => Map.Locate(group).Up)];

    /// <summary>Counts some pools together, by the placement that clients compute, on OSDs of one size.</summary>
    /// <returns>The busiest OSD over the mean in copies and in primaries, and the mean load over the busiest OSD's.
    /// </returns>
    public (double Copies, double Primaries, double Usable) Count(int osds, params IEnumerable<PoolInfo> pools)
    {
        OsdId[][] sets = UpSets(pools);
        return (
            Busiest(sets.SelectMany(up => up.Select(osd => (osd, 1.0)))),
            Busiest(sets.Select(up => (up[0], 1.0))),
            1 / Busiest(sets.SelectMany(up => up.Select(osd => (osd, osd == up[0] ? 1.5 : 1))))
        );

        double Busiest(IEnumerable<(OsdId Osd, double Load)> loads)
        {
            double[] sums = [.. loads.GroupBy(one => one.Osd, one => one.Load).Select(each => each.Sum())];
            return sums.Max() / (sums.Sum() / osds);
        }
    }

    private static IEnumerable<PgId> GroupsOf(PoolInfo pool) =>
        Enumerable.Range(0, pool.PgCount).Select(seed => new PgId(pool.Id, (uint)seed));

    private void Report()
    {
        ILookup<OsdId, PgStatistics> led = Map
            .Pools.SelectMany(GroupsOf)
            .ToLookup(group => Map.Locate(group).Primary, StatisticsOf);
        foreach (OsdInfo osd in Map.Osds.Where(osd => osd.IsUp))
        {
            Core.Leader.HandleStatistics(
                new OsdStatistics(
                    osd.Id,
                    Map.Epoch,
                    _disks[osd.Id.Value],
                    1 << 20,
                    0,
                    0,
                    0,
                    0,
                    0,
                    0,
                    0,
                    [.. led[osd.Id]]
                ),
                Core.Now
            );
        }
    }

    private PgStatistics StatisticsOf(PgId group)
    {
        (PoolInfo pool, PgMapping mapping) = (Map.FindPool(group.Pool)!, Map.Locate(group));
        PoolUsage content = _contents.GetValueOrDefault(Map.OwnerOf(pool).Name);
        return new PgStatistics(
            group,
            mapping.Up.Length == pool.Size ? "active+clean" : "undersized",
            mapping.Up,
            mapping.Acting,
            PgVersion.Zero,
            (content.Objects + group.Seed) / pool.PgCount,
            content.Bytes / pool.PgCount,
            0,
            0,
            0,
            0
        );
    }
}
