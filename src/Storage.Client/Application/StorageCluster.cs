using System.Diagnostics.CodeAnalysis;
using System.Security.Cryptography;
using Grpc.Core;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;
using Storage.Messaging.Tcp;
using Storage.Reactor;
using Storage.Rpc.Admin;
using Storage.Security;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Client;

/// <summary>
/// A program's connection to a cluster: the way to its pools of objects and, with <c>Storage.Block</c>, to its volumes.
/// Make one per program and share it; every member may be called from any thread.
/// </summary>
/// <remarks>
/// A call waits for as long as the cluster cannot serve it (too few OSDs are up, or the monitors have no majority) and
/// then goes on by itself: there is no timeout but the caller's cancellation. Connections that break are made again,
/// and what was under way is carried out once.
/// </remarks>
public sealed class StorageCluster : IAsyncDisposable
{
    // A monitor of another cluster has answered: its port may have changed hands, and the others be as they were.
    private static readonly TimeSpan s_graceForOthers = TimeSpan.FromSeconds(2);

    private readonly StorageClusterOptions _options;
    private readonly LoopThread _thread;
    private readonly IObjectClient _inner;
    private readonly MapAdmin _admin;
    private readonly Dictionary<Type, IAsyncDisposable> _parts = [];
    private readonly Lock _lock = new();
    private ClusterMap? _shown; // threads that race for it make equal ones
    private bool _disposed;

    internal StorageCluster(
        StorageClusterOptions options,
        LoopThread thread,
        IObjectClient inner,
        IdentityFolder? identity = null
    )
    {
        _options = options;
        _thread = thread;
        _inner = inner;
        _admin = new MapAdmin(inner, identity);
        IdentityName = identity?.Current?.Own.Principal.Name;
        Objects = new LoopObjectClient(thread.Calls, inner);
    }

    /// <summary>The client that pools and volumes use, for what <see cref="StoragePool"/> has no method for.</summary>
    public IObjectClient Objects { get; }

    /// <summary>The newest cluster map that has come: pools, OSDs and where objects lie. Changes by itself. A pool
    /// that was converted shows the number of PGs by which <see cref="IObjectClient.ListObjectsAsync"/> lists
    /// it.</summary>
    public ClusterMap Map
    {
        get
        {
            ClusterMap newest = _inner.Map!;
            return _shown is { } shown && shown.Epoch == newest.Epoch
                ? shown
                : _shown = newest.WithPgCountsOfDirectories();
        }
    }

    /// <summary>The name of the program's identity; null if it has none.</summary>
    [Experimental(NoPromise.Id)]
    public string? IdentityName { get; }

    /// <summary>The settings that it was connected with.</summary>
    [Experimental(NoPromise.Id)]
    public StorageClusterOptions Options => _options;

    /// <summary>The client's loop, for what lives on it.</summary>
    [Experimental(NoPromise.Id)]
    public LoopThread Thread => _thread;

    /// <summary>The monitors' admin API; used on the loop only.</summary>
    [Experimental(NoPromise.Id)]
    public AdminClient Admin => _admin.Client;

    /// <summary>The client itself; used on the loop only.</summary>
    [Experimental(NoPromise.Id)]
    public IObjectClient Inner => _inner;

    /// <summary>Connects to a cluster.</summary>
    /// <param name="cluster">The data folder of a cluster on this machine, or the path of a <c>cluster.json</c>, or
    /// monitors' addresses, HOST:PORT, separated by commas.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The connection, to be disposed of at the end.</returns>
    /// <exception cref="FileNotFoundException">There is no such cluster.</exception>
    /// <exception cref="InvalidDataException">Its file is damaged.</exception>
    /// <exception cref="ClusterUnreachableException">No monitor answered in time.</exception>
    public static Task<StorageCluster> ConnectAsync(string cluster, CancellationToken cancellation = default) =>
        ConnectAsync(StorageClusterOptions.Find(cluster), cancellation);

    /// <summary>Connects to a cluster.</summary>
    /// <param name="options">Which one, and how.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The connection, to be disposed of at the end.</returns>
    /// <exception cref="ClusterUnreachableException">No monitor answered within
    /// <see cref="StorageClusterOptions.ConnectTimeout"/>, or it belongs to another cluster.</exception>
    public static async Task<StorageCluster> ConnectAsync(
        StorageClusterOptions options,
        CancellationToken cancellation = default
    )
    {
        ArgumentNullException.ThrowIfNull(options);
        IdentityFolder? identity = options.Identity is { } folder ? new IdentityFolder(folder) : null;
        IdentityKeeper? keeper = identity is null ? null : new(identity, () => options.AdminAddresses, options.Warning);
        await (keeper?.LookAsync(cancellation) ?? Task.CompletedTask).ConfigureAwait(false);
        var refused = new TaskCompletionSource<string>(TaskCreationOptions.RunContinuationsAsynchronously);
        var thread = new LoopThread(
            "storage client",
            error => options.Warning?.Invoke($"the client has failed and must be made anew: {error}"),
            options.Warning,
            new ReactorOptions { IdleLatency = null } // the machine is the program's, not ours to tune
        );
        StorageCluster? cluster = null;
        try
        {
            ObjectClient inner = await thread
                .InvokeAsync(() => Task.FromResult(CreateClient(thread.Loop, options, identity, refused)))
                .ConfigureAwait(false);
            cluster = new StorageCluster(options, thread, inner, identity);
            if (keeper is not null)
            {
                keeper.Map = () => inner.Map;
                cluster.Part(_ => keeper).Start();
            }

            await cluster.WaitForMonitorAsync(refused.Task, cancellation).ConfigureAwait(false);
            return cluster;
        }
        catch
        {
            if (cluster is not null)
            {
                await cluster.DisposeAsync().ConfigureAwait(false);
            }

            thread.Dispose();
            throw;
        }
    }

    /// <summary>Creates a replicated pool with the cluster's defaults, unless there is one of that name.
    /// <c>storage pool create</c> has more to choose from.</summary>
    /// <param name="name">Its name.</param>
    /// <param name="cancellation">Gives up; whether it was made is then unknown.</param>
    /// <returns>The pool; needs no closing.</returns>
    /// <exception cref="ClusterUnreachableException">The monitors did not answer.</exception>
    /// <exception cref="IOException">The monitors refuse it, and say why.</exception>
    public async Task<StoragePool> CreatePoolAsync(string name, CancellationToken cancellation = default)
    {
        ArgumentException.ThrowIfNullOrEmpty(name);
        var request = new PoolCreateRequest
        {
            Name = name,
            IfNotExists = true,
            Type = PoolType.Replicated,
        };
        PoolCreateReply reply = await RunAsync(async () =>
                await Admin.PoolCreateAsync(request, cancellationToken: cancellation).ConfigureAwait(true)
            )
            .ConfigureAwait(false);
        await Objects.WaitForMapAsync(new Epoch(reply.Epoch), cancellation).ConfigureAwait(false);
        return await OpenPoolAsync(name, cancellation).ConfigureAwait(false);
    }

    /// <summary>Opens a pool of objects.</summary>
    /// <param name="name">Its name.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The pool; needs no closing.</returns>
    /// <exception cref="ObjectOperationException">There is no such pool
    /// (<see cref="ResultCode.NoSuchPool"/>).</exception>
    public async Task<StoragePool> OpenPoolAsync(string name, CancellationToken cancellation = default)
    {
        ArgumentException.ThrowIfNullOrEmpty(name);
        ObjectDisposedException.ThrowIf(_disposed, this);
        PoolInfo pool = Map.FindPool(name)
            ?? (await Objects.ConfirmMapAsync(cancellation).ConfigureAwait(false)).FindPool(name)
            ?? throw new ObjectOperationException(
                ResultCode.NoSuchPool,
                $"the cluster has no pool '{name}': 'storage pool create {name}' makes it, 'storage pool ls' shows "
                    + "those that exist"
            );
        return new StoragePool(Objects, pool);
    }

    /// <summary>Closes volumes that are still open, then all connections. Calls under way fail with an
    /// <see cref="ObjectDisposedException"/>; whether their writes happened is then unknown.</summary>
    /// <returns>When that is done.</returns>
    public async ValueTask DisposeAsync()
    {
        IAsyncDisposable[] parts;
        lock (_lock)
        {
            if (_disposed)
            {
                return;
            }

            _disposed = true;
            parts = [.. _parts.Values];
        }

        try
        {
            foreach (IAsyncDisposable part in parts)
            {
                await part.DisposeAsync().ConfigureAwait(false);
            }

            await _thread
                .InvokeAsync(() =>
                {
                    _thread.Calls.Close(new ObjectDisposedException(typeof(StorageCluster).FullName));
                    (_inner as IDisposable)?.Dispose();
                })
                .ConfigureAwait(false);
            _admin.Dispose();
        }
        catch (IOException)
        {
            // The loop has failed before, and told so: nothing is left to close in good order.
        }
        finally
        {
            _thread.Dispose();
        }
    }

    /// <summary>What another layer keeps for this connection, made at its first use and disposed of before the
    /// connection closes.</summary>
    [Experimental(NoPromise.Id)]
    public T Part<T>(Func<StorageCluster, T> make)
        where T : IAsyncDisposable
    {
        lock (_lock)
        {
            ObjectDisposedException.ThrowIf(_disposed, this);
            if (!_parts.TryGetValue(typeof(T), out IAsyncDisposable? part))
            {
                _parts.Add(typeof(T), part = make(this));
            }

            return (T)part;
        }
    }

    /// <summary>Runs a function on the loop. What monitors refuse, or do not answer, is told in the library's own
    /// terms.</summary>
    [Experimental(NoPromise.Id)]
    public async Task<T> RunAsync<T>(Func<ValueTask<T>> function)
    {
        try
        {
            return await _thread.Calls.InvokeAsync(function).ConfigureAwait(false);
        }
        catch (RpcException e) when (e.StatusCode is StatusCode.Unavailable or StatusCode.DeadlineExceeded)
        {
            throw new ClusterUnreachableException(
                "the monitors did not answer, and whether it was done is open; call again to make sure: "
                    + e.Status.Detail,
                e
            );
        }
        catch (RpcException e)
        {
            throw new IOException(e.Status.Detail, e);
        }
    }

    private static ObjectClient CreateClient(
        ReactorLoop loop,
        StorageClusterOptions options,
        IdentityFolder? identity,
        TaskCompletionSource<string> refused
    )
    {
        ulong id = RandomNumber();
        var transport = new TcpTransport(
            loop,
            new PeerIdentity(EntityKind.Client, id, RandomNumber()),
            options.Fsid,
            new TcpTransportOptions { Identity = identity }
        );
        transport.Warning += text => options.Warning?.Invoke(text);
        transport.Foreign += (_, fsid) =>
            refused.TrySetResult(
                $"what answers at {string.Join(", ", options.Monitors)} belongs to cluster {fsid}, not to "
                    + $"{options.Fsid}"
            );
        transport.Refused += why => refused.TrySetResult(why);
        var client = new ObjectClient(
            loop,
            transport,
            new ClientOptions { MonitorAddresses = options.Monitors, ClientId = id },
            new Random((int)RandomNumber())
        );
        transport.Map = () => client.Map;
        return client;
    }

    /// <summary>A number that no other process draws; not 0.</summary>
    private static ulong RandomNumber() => BitConverter.ToUInt64(RandomNumberGenerator.GetBytes(8)) | 1;

    private async Task WaitForMonitorAsync(Task<string> refused, CancellationToken cancellation)
    {
        using var patience = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        patience.CancelAfter(_options.ConnectTimeout);
        Task<ClusterMap> map = Objects.WaitForMapAsync(Epoch.None, patience.Token).AsTask();
        if (await Task.WhenAny(map, refused).ConfigureAwait(false) == refused)
        {
            patience.CancelAfter(s_graceForOthers);
        }

        try
        {
            await map.ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            cancellation.ThrowIfCancellationRequested();
            string monitors = string.Join(", ", _options.Monitors);
            throw new ClusterUnreachableException(
                refused.IsCompleted
                    ? await refused.ConfigureAwait(false)
                    : $"no monitor answered at {monitors} within {_options.ConnectTimeout.TotalSeconds:0.#} s. Is the "
                        + "cluster up, and are these the monitors' ports for messages, as in its cluster.json? "
                        + "A secure cluster answers nobody without an identity."
            );
        }
    }
}
