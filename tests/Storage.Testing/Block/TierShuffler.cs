using Storage.Client;
using Storage.Cluster;
using Storage.Osd;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Tests.Kit.Block;

/// <summary>Moves the objects of an <see cref="OsdCluster"/>'s pool between its tiers, in place of the OSDs' policy.
/// Used on the cluster's loop.</summary>
internal sealed class TierShuffler
{
    private readonly ObjectClient _client;
    private readonly ObjectMover _mover;
    private readonly Random _random = new(11);

    /// <param name="cluster">The cluster.</param>
    /// <param name="principal">On a secure cluster: an identity that may move objects.</param>
    public TierShuffler(OsdCluster cluster, Principal? principal = null)
    {
        _client = cluster.NewClient(900, principal);
        _mover = new ObjectMover(_client, _random, step => Reached?.Invoke(step));
    }

    /// <summary>Told of each durable step of a move.</summary>
    public Action<RarePath>? Reached { get; set; }

    /// <summary>Moves that have succeeded.</summary>
    public int Count { get; private set; }

    /// <summary>Moves an object from wherever it is; false if it is there already, or has given way.</summary>
    public async Task<bool> TryMoveAsync(string name, long to, CancellationToken cancellation = default)
    {
        foreach (PoolTier from in await TiersAsync())
        {
            MoveResult result = await _mover.MoveAsync(OsdCluster.Pool, name, from.Pool, to, default, cancellation);
            Assert.True(result.Outcome is not (MoveOutcome.Failed or MoveOutcome.Refused), $"{name}: {result}");
            if (result.Outcome == MoveOutcome.Moved)
            {
                Count++;
                return true;
            }
        }

        return false;
    }

    /// <summary>Brings all objects into one tier, and clears away the records of removed ones.</summary>
    public async Task MoveAllAsync(long to)
    {
        foreach (string name in await NamesAsync())
        {
            await _mover.SettleAsync(OsdCluster.Pool, name);
            await TryMoveAsync(name, to);
        }
    }

    /// <summary>Moves objects to random tiers for as long as some work takes.</summary>
    public async Task ShuffleDuringAsync(Task work)
    {
        while (!work.IsCompleted)
        {
            IReadOnlyList<PoolTier> tiers = await TiersAsync();
            await Task.WhenAll(
                (await NamesAsync()).Select(name => TryMoveAsync(name, tiers[_random.Next(tiers.Count)].Pool))
            );
        }

        await work;
    }

    private async Task<IReadOnlyList<PoolTier>> TiersAsync() =>
        (await _client.ConfirmMapAsync()).FindPool(OsdCluster.Pool)!.Tiering!.Tiers;

    private async Task<SortedSet<string>> NamesAsync()
    {
        var names = new SortedSet<string>(StringComparer.Ordinal);
        await foreach (StoredStretch stretch in _client.EnumerateStoredAsync(OsdCluster.Pool, ""))
        {
            names.UnionWith(stretch.Objects.Select(found => found.Id.Name));
        }

        return names;
    }
}
