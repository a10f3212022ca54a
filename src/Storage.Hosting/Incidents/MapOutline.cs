using Storage.Cluster;
using Storage.Monitor.Core;

namespace Storage.Hosting.Incidents;

public sealed partial class MapOutline
{
    /// <summary>Copies what an incident may hold of a map. Only named fields and known settings are taken, so whatever
    /// the map gains later stays out.</summary>
    public static MapOutline Of(ClusterMap map) =>
        new()
        {
            Epoch = map.Epoch.Value,
            FormatLevel = map.Level,
            Flags = map.Flags.ToString().ToLowerInvariant(),
            Monitors = { map.Monitors.Select(monitor => $"mon.{monitor.Name}") },
            Osds =
            {
                map.Osds.Select(osd => new OsdOutline
                {
                    Id = osd.Id.Value,
                    Up = osd.IsUp,
                    Weight = (double)osd.Weight / OsdInfo.FullWeight,
                    Address = osd.Address.IsNone ? "" : osd.Address.ToString(),
                    Host = map.Crush.GetFailureDomain(osd.Id.Value, "host") ?? "",
                }),
            },
            Pools =
            {
                map.Pools.Select(pool => new PoolOutline
                {
                    Id = pool.Id,
                    Name = pool.Name,
                    Redundancy = pool.Redundancy,
                    MinSize = pool.MinSize,
                    PgNum = pool.PgCount,
                    Rule = pool.RuleId,
                    TierOf = pool.TierOf,
                }),
            },
            Crush = map.Crush.DecompileText(),
            Settings =
            {
                map
                    .Configuration.Where(entry =>
                        entry.Key.Split('/') is [_, var key] && KnownSettings.Find(key) is not null
                    )
                    .ToDictionary(),
            },
            Stretched = map.Stretch is not null,
        };
}
