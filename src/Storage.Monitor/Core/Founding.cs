using Storage.Cluster;
using Storage.Wire;

namespace Storage.Monitor.Core;

/// <summary>What a single monitor begins with: that of a cluster which is secure from its first moment, or the
/// successor of monitors that are all lost.</summary>
/// <param name="Map">The newest map there was.</param>
/// <param name="Change">The encoded increment that makes this monitor the only one.</param>
public sealed record Founding(ClusterMap Map, byte[] Change)
{
    private const byte FormatVersion = 1;

    /// <summary>The map with the change.</summary>
    public ClusterMap Result => Map.Apply(ClusterMapIncrement.Decode(Change));

    /// <summary>The map of a cluster that has nothing yet.</summary>
    /// <param name="fsid">Its id.</param>
    /// <param name="unixMilliseconds">Now.</param>
    /// <returns>The map.</returns>
    public static ClusterMap Empty(Guid fsid, long unixMilliseconds) =>
        ClusterMap.Create(fsid, unixMilliseconds, [], CrushPlan.Initial(), MonitorPolicy.FoundingSettings);

    /// <summary>Plans it.</summary>
    /// <param name="map">The newest map there was.</param>
    /// <param name="monitor">Name and addresses; it gets a number that no monitor had.</param>
    /// <param name="security">Who may do what from now on.</param>
    /// <param name="unixMilliseconds">Now.</param>
    /// <returns>The plan.</returns>
    public static Founding After(ClusterMap map, MonitorInfo monitor, ClusterSecurity security, long unixMilliseconds)
    {
        var draft = new MapDraft(map, unixMilliseconds, unixMilliseconds) { Security = security };
        draft.SetMonitors([monitor with { Id = MonitorInfo.FirstAddedId + draft.Epoch.Value }]);
        Pools.PoolTrash.RestartTimes(draft);
        ClusterMapIncrement change = draft.Build()!;
        map.Lineage.Seal(change, beginsBranch: true);
        return new Founding(map, change.ToArray());
    }

    internal byte[] Encode()
    {
        var writer = new WireWriter();
        writer.WriteByte(FormatVersion);
        writer.WriteBytes(Map.Encode());
        writer.WriteBytes(Change);
        return writer.ToArray();
    }

    internal static Founding Decode(ReadOnlySpan<byte> bytes)
    {
        var reader = new WireReader(bytes);
        reader.ReadVersion(FormatVersion, "founding map");
        return new Founding(ClusterMap.Decode(reader.ReadBytes()), reader.ReadBytes().ToArray());
    }
}
