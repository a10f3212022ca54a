using Storage.Gateway;
using Storage.Volumes;

namespace Storage.Targets.Tests;

/// <summary>Targets in memory, which all gateways of a test share. Used on their loop.</summary>
public sealed class MemoryTargetDirectory : ITargetDirectory
{
    private readonly SortedDictionary<string, Target> _targets = new(StringComparer.Ordinal);
    private readonly List<Watcher> _watchers = [];

    /// <summary>The number of watches that have not been disposed of.</summary>
    public int Watches => _watchers.Count;

    /// <summary>Adds a target or replaces the one of its name, and tells the watchers at once.</summary>
    public void Put(Target target)
    {
        _targets[target.Name] = target;
        Tell(target.Name);
    }

    public void Remove(Target target)
    {
        _targets.Remove(target.Name);
        Tell(target.Name);
    }

    public ValueTask<Target?> FindAsync(TargetProtocol protocol, string targetName, CancellationToken cancellation)
    {
        string name = protocol == TargetProtocol.Iscsi ? targetName.ToLowerInvariant() : targetName;
        return new(_targets.GetValueOrDefault(name) is { } found && found.Protocol == protocol ? found : null);
    }

    public ValueTask<IReadOnlyList<Target>> DiscoverAsync(
        TargetProtocol protocol,
        string hostName,
        CancellationToken cancellation
    ) => new([.. _targets.Values.Where(each => each.Protocol == protocol && each.FindHost(hostName) is not null)]);

    public IDisposable Watch(Target target, Action<Target?> changed) =>
        new Watcher(_watchers, target.Name, () => changed(_targets.GetValueOrDefault(target.Name)));

    public IDisposable WatchDiscovery(TargetProtocol protocol, string hostName, Action changed) =>
        new Watcher(_watchers, null, changed);

    private void Tell(string name) =>
        _watchers.FindAll(watcher => (watcher.Target ?? name) == name).ForEach(watcher => watcher.Changed());

    private sealed class Watcher : IDisposable
    {
        private readonly List<Watcher> _all;

        public Watcher(List<Watcher> all, string? target, Action changed)
        {
            (_all, Target, Changed) = (all, target, changed);
            all.Add(this);
        }

        public string? Target { get; }

        public Action Changed { get; }

        public void Dispose() => _all.Remove(this);
    }
}
