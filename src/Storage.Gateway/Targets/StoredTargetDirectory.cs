using Storage.Block;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>The targets that the cluster stores. It keeps nothing between two logins, so a target can be used as soon
/// as it was added. A gateway whose identity is not an operator's finds none. Used on the store's loop.</summary>
public sealed class StoredTargetDirectory : ITargetDirectory
{
    private const int ReadsAtOnce = 16;

    private readonly VolumeStore _store;
    private readonly Action<string> _warn;
    private readonly PacedLookups<TargetId, StoredTarget?> _targets;
    private readonly PacedLookups<string, (List<TargetId> Targets, bool IsWhole)> _hosts;
    private readonly PacedLookups<string, List<StoredTarget>> _discoveries;
    private readonly TargetWatcher _watcher;

    /// <summary>Creates the directory. It asks nothing of the cluster while no host does.</summary>
    /// <param name="store">The cluster's volumes.</param>
    /// <param name="warn">Takes a sentence about a record that cannot be read.</param>
    public StoredTargetDirectory(VolumeStore store, Action<string> warn)
    {
        (_store, _warn) = (store, warn);
        _targets = new(store.Time, async (id, cancellation) => await store.Targets.FindAsync(id, cancellation));
        _hosts = new(store.Time, ListOfHostAsync);
        _discoveries = new(store.Time, ReadAllAsync);
        _watcher = new TargetWatcher(store, host => _hosts.GetAsync(host, default), warn);
    }

    /// <inheritdoc/>
    public async ValueTask<Target?> FindAsync(
        TargetProtocol protocol,
        string targetName,
        CancellationToken cancellation
    ) =>
        TargetId.FromName(protocol, targetName) is { } id
        && await _targets.GetAsync(id, cancellation) is { } stored
        && stored.Record.Protocol == protocol
            ? Target.Of(stored, _store.Client.Map!)
            : null;

    /// <inheritdoc/>
    public async ValueTask<IReadOnlyList<Target>> DiscoverAsync(
        TargetProtocol protocol,
        string hostName,
        CancellationToken cancellation
    )
    {
        string host = HostNames.Fold(protocol, hostName);
        return HostNames.IsValid(protocol, host)
            ?
            [
                .. (await _discoveries.GetAsync(host, cancellation))
                    .Select(stored => Target.Of(stored, _store.Client.Map!))
                    .Where(target => target.FindHost(host) is { AddedBy: null })
                    .OrderBy(target => target.Name, StringComparer.Ordinal),
            ]
            : [];
    }

    /// <inheritdoc/>
    public IDisposable Watch(Target target, Action<Target?> changed) => _watcher.Watch(target, changed);

    /// <inheritdoc/>
    public IDisposable WatchDiscovery(TargetProtocol protocol, string hostName, Action changed)
    {
        string host = HostNames.Fold(protocol, hostName);
        return _watcher.WatchHost(HostNames.IsValid(protocol, host) ? host : null, changed);
    }

    private static async Task<List<TargetId>> ListAsync(PoolRound round, string host, CancellationToken cancellation)
    {
        VolumeTargets targets = round.Store.Targets;
        List<List<TargetId>> listed = await round.EachAsync<List<TargetId>>(
            await targets.PoolsAsync(cancellation),
            async pool => await targets.TableOf(pool).ListOfHostAsync(host, cancellation)
        );
        return [.. listed.SelectMany(ids => ids).Distinct()];
    }

    private async Task<(List<TargetId>, bool)> ListOfHostAsync(string host, CancellationToken cancellation)
    {
        using var round = new PoolRound(_store);
        return (await ListAsync(round, host, cancellation), round.Unread.Count == 0);
    }

    private async Task<List<StoredTarget>> ReadAllAsync(string host, CancellationToken cancellation)
    {
        using var round = new PoolRound(_store);
        var found = new List<StoredTarget>();
        var unread = new SortedSet<string>(StringComparer.Ordinal);
        foreach (TargetId[] some in (await ListAsync(round, host, cancellation)).Chunk(ReadsAtOnce))
        {
            found.AddRange((await Task.WhenAll(some.Select(TryFindAsync))).OfType<StoredTarget>());
        }

        unread.UnionWith(round.Unread);
        foreach (string pool in unread)
        {
            // A host that is told of no target at all would forget those that it has.
            _warn(found.Count > 0 ? $"discovery: {PoolRound.LeftOut(pool)}" : throw new SilentPoolException(pool));
        }

        return found;

        // A tenant can damage the header of its own volume. That must not hide the host's other targets.
        async Task<StoredTarget?> TryFindAsync(TargetId id)
        {
            try
            {
                return await round.Store.Targets.FindAsync(id, cancellation);
            }
            catch (SilentPoolException e)
            {
                unread.Add(e.Pool);
            }
            catch (Exception e) when (e is Wire.MalformedDataException or VolumeException)
            {
                _warn($"discovery leaves target {id} out: {e.Message}");
            }

            return null;
        }
    }
}
