using System.Security.Cryptography;
using Storage.Client;
using Storage.Volumes;

namespace Storage.Block;

/// <summary>What a connection keeps for its volumes.</summary>
internal sealed class ClusterVolumes : IAsyncDisposable
{
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(10);

    private readonly StorageCluster _cluster;
    private readonly Action<string>? _warning;

    /// <summary>Made once for each connection.</summary>
    /// <param name="cluster">The connection.</param>
    /// <param name="authority">Who makes snapshots and fences: the monitors.</param>
    internal ClusterVolumes(StorageCluster cluster, IVolumeAuthority authority)
    {
        _cluster = cluster;
        _warning = cluster.Options.Warning;
        var random = new Random(BitConverter.ToInt32(RandomNumberGenerator.GetBytes(4)));
        Store = new VolumeStore(cluster.Inner, cluster.Thread.Loop.TimeProvider, random, authority)
        {
            Waiting = _warning,
        };
        VolumeGateway gateway = Store.Openers.CreateGateway(
            cluster.Options.Name
                ?? $"{AppDomain.CurrentDomain.FriendlyName} at {Environment.MachineName}, "
                    + $"client.{cluster.Objects.ClientId:x}"
        );
        gateway.Warning += text => _warning?.Invoke(text);
        Open = new SharedVolumes(Store, gateway, $"{Environment.MachineName}:{Environment.ProcessId}");
    }

    /// <summary>The volumes; used on the loop only.</summary>
    public VolumeStore Store { get; }

    /// <summary>Those that are open; used on the loop only.</summary>
    public SharedVolumes Open { get; }

    public static ClusterVolumes Of(StorageCluster cluster)
    {
        ArgumentNullException.ThrowIfNull(cluster);
        return cluster.Part(static made => new ClusterVolumes(made, new AdminVolumeAuthority(() => made.Admin)));
    }

    /// <summary>Runs a function on the loop.</summary>
    public Task<T> RunAsync<T>(Func<ClusterVolumes, ValueTask<T>> function) => _cluster.RunAsync(() => function(this));

    /// <summary>Closes a volume once.</summary>
    public Task CloseAsync(SharedVolume shared) => CloseAsync(() => Open.CloseAsync(shared));

    public ValueTask DisposeAsync() => new(CloseAsync(Open.CloseAllAsync));

    // Locks are given up in the cluster, which may be out of reach. Writes that somebody waited for are done already,
    // and others take over a lock whose owner shows no sign of life.
    private async Task CloseAsync(Func<Task> close)
    {
        try
        {
            await _cluster.Thread.InvokeAsync(close).WaitAsync(s_patience).ConfigureAwait(false);
        }
        catch (TimeoutException)
        {
            _warning?.Invoke(
                $"the cluster did not take back the lock of a volume within {s_patience.TotalSeconds:0} s; other "
                    + "programs may have to wait for it"
            );
        }
        catch (ObjectDisposedException)
        {
            // The connection was closed before, and its volumes with it.
        }
    }
}
