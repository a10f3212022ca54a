using System.Security.Cryptography;
using Storage.Client;
using Storage.Gateway;
using Storage.Volumes;

namespace Storage.Block;

/// <summary>What a connection keeps for its volumes.</summary>
internal sealed class ClusterVolumes : IAsyncDisposable
{
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(10);

    private readonly StorageCluster _cluster;
    private readonly Action<string>? _warning;
    private readonly GatewayCore _core;
    private readonly HashSet<StorageVolume> _open = []; // used on the loop only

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
        string name = cluster.Options.Name
            ?? $"{AppDomain.CurrentDomain.FriendlyName} at {Environment.MachineName}, "
                + $"client.{cluster.Objects.ClientId:x}";
        _core = new GatewayCore(
            Store,
            new GatewayOptions(name)
            {
                AdviceWithoutKeys = "no passphrase was given: pass one to OpenVolumeAsync, or use an NBD gateway",
                UsesCaches = false, // programs are promised that a completed write is durable
                UsesMeters = false,
                Warn = text => _warning?.Invoke(text),
            }
        );
    }

    /// <summary>The volumes; used on the loop only.</summary>
    public VolumeStore Store { get; }

    public static ClusterVolumes Of(StorageCluster cluster)
    {
        ArgumentNullException.ThrowIfNull(cluster);
        return cluster.Part(static made => new ClusterVolumes(made, new AdminVolumeAuthority(() => made.Admin)));
    }

    /// <summary>Runs a function on the loop.</summary>
    public Task<T> RunAsync<T>(Func<ClusterVolumes, ValueTask<T>> function) => _cluster.RunAsync(() => function(this));

    /// <summary>Opens a volume; called on the loop.</summary>
    /// <param name="name">Its name.</param>
    /// <param name="passphrase">Its passphrase; null if it is not encrypted.</param>
    /// <param name="cancellation">Gives up.</param>
    public async ValueTask<StorageVolume> OpenAsync(
        VolumeName name,
        ReadOnlyMemory<byte>? passphrase,
        CancellationToken cancellation
    )
    {
        IReadOnlyList<string> machine = Initiator.NamesOfThisMachine();
        var program = new Initiator(
            $"{Environment.MachineName}:{Environment.ProcessId}",
            _cluster.IdentityName is { } identity ? [identity, .. machine] : machine
        )
        {
            Kind = ClientKinds.Library,
        };
        IVolumeKeys? keys = passphrase is { } given ? new GivenPassphrase(given) : null;
        var volume = new StorageVolume(
            this,
            await _core.OpenAsync(name.ToString(), program, keys, cancellation).ConfigureAwait(true)
        );
        _open.Add(volume);
        return volume;
    }

    /// <summary>Closes a volume.</summary>
    public Task CloseAsync(StorageVolume volume) => CloseAsync(() => EndAsync(volume));

    public ValueTask DisposeAsync() => new(CloseAsync(() => Task.WhenAll(_open.ToArray().Select(EndAsync))));

    private async Task EndAsync(StorageVolume volume)
    {
        await volume.EndSessionAsync().ConfigureAwait(true);
        _open.Remove(volume);
    }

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

    private sealed class GivenPassphrase(ReadOnlyMemory<byte> passphrase) : IVolumeKeys
    {
        public Task<byte[]> FindAsync(VolumeName volume, CancellationToken cancellation) =>
            Task.FromResult(passphrase.ToArray());
    }
}
