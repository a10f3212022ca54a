using Storage.Cluster;
using Storage.Monitor.Core;

namespace Storage.Monitor.Gateways;

/// <summary>Gives each gateway that serves iSCSI or NVMe/TCP an id that no other gateway of the map has.</summary>
internal static class PortalIds
{
    /// <summary>The id that a gateway has, or else the lowest free one.</summary>
    /// <param name="known">Its record so far, if it has one.</param>
    /// <param name="all">The records of all gateways.</param>
    /// <returns>0 if none is free.</returns>
    public static int Choose(GatewayRecord? known, IEnumerable<GatewayRecord> all) =>
        known is { PortalId: > 0 }
            ? known.PortalId
            : Enumerable.Range(1, GatewayPortals.HighestId).Except(all.Select(one => one.PortalId)).FirstOrDefault();

    /// <summary>All gateways as a draft has them, with those that the same draft has entered.</summary>
    public static IEnumerable<GatewayRecord> GatewaysOf(MapDraft draft) =>
        draft
            .Base.Configuration.Keys.Union(draft.ChangedConfiguration)
            .Select(key => GatewayRecord.OfSetting(key, draft.GetConfiguration(key)))
            .OfType<GatewayRecord>();
}
