using Storage.Cluster;
using Storage.Consensus;

namespace Storage.Monitor.Quorum;

/// <summary>Tells which monitors belong to the cluster. The map changes first and Raft's configuration follows, so a
/// monitor can be in one and not in the other.</summary>
internal sealed class MonitorRoster(MonitorContext context)
{
    /// <summary>The monitors of the map, or those of the monitor's settings until there is a map.</summary>
    public IReadOnlyList<MonitorInfo> Monitors =>
        context.Map is { Monitors.Count: > 0 } map ? map.Monitors : context.Options.Monitors;

    /// <summary>This monitor's entry.</summary>
    public MonitorInfo SelfInfo =>
        context.Map?.Monitors.FirstOrDefault(monitor => monitor.Id == context.Id) ?? context.Options.Self;

    /// <summary>Whether the map has dropped this monitor. It may still have to vote, until Raft drops it too.</summary>
    public bool IsRemoved => IsDropped(context.Id);

    /// <summary>Returns a monitor's name, its number if the name is unknown, or "" for the id 0.</summary>
    public string NameOf(ulong id) =>
        Monitors.FirstOrDefault(monitor => monitor.Id == id)?.Name
        ?? (id == 0 ? "" : id.ToString(System.Globalization.CultureInfo.InvariantCulture));

    /// <summary>Returns whether the map or Raft's configuration has a monitor.</summary>
    public bool IsMember(ulong id) =>
        Monitors.Any(monitor => monitor.Id == id) || context.Raft.Configuration.Contains(new NodeId(id));

    /// <summary>Returns whether the map had a monitor and has it no more. A new monitor that catches up applies maps
    /// from before it was added; those do not count. Its id tells the epoch in which it was added.</summary>
    public bool IsDropped(ulong id) =>
        context.Map is { } map
        && map.Monitors.Count > 0
        && map.Monitors.All(monitor => monitor.Id != id)
        && (id < MonitorInfo.FirstAddedId || map.Epoch.Value >= id - MonitorInfo.FirstAddedId);

    /// <summary>Returns whether a monitor has left both the map and Raft for good, so that nobody needs its vote again.
    /// A new monitor has a map before it has a configuration, and cannot tell until then.</summary>
    public bool IsGone(ulong id) =>
        IsDropped(id)
        && context.Raft.Configuration is { Voters.IsEmpty: false } members
        && !members.Contains(new NodeId(id))
        && context.Raft.IsConfigurationCommitted;

    /// <summary>Returns the error with which a removed monitor ends.</summary>
    public MonitorRemovedException RemovedFailure() =>
        new(
            $"mon.{context.Name} (id {context.Id}) was removed from the cluster; its folder is of no use any "
                + "more, and a new monitor needs a new one (mon add)"
        );
}
