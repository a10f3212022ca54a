using Storage.Block;
using Storage.Cluster;
using Storage.Reactor.Metrics;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>
/// Serves a cluster's volumes to the protocols of one process. All clients of a volume share one open volume, and so
/// its lock, cache and limits. The volume's header names the gateway and its clients for as long as it is open. The
/// lock is taken at the first write, and given up when the last client has gone. Used on the store's loop.
/// </summary>
public sealed class GatewayCore : IVolumeProvider
{
    // How long clients have to be nearly idle until the buffers of a busy time go back to the system.
    private static readonly TimeSpan s_idleAfter = TimeSpan.FromSeconds(10);

    private readonly VolumeRights _rights;
    private readonly OpenVolumeTable _table;
    private readonly OperatorRequests _requests;
    private long _refusals;

    /// <summary>Creates the core. It asks nothing of the cluster before a volume is opened.</summary>
    /// <param name="store">The cluster's volumes, with monitors that can fence.</param>
    /// <param name="options">Settings.</param>
    public GatewayCore(VolumeStore store, GatewayOptions options)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(options.RequestMemoryBytes, RequestMemory.LeastBytes);
        (Store, Options) = (store, options);
        Registry = store.Openers.CreateGateway(options.Name, options.Address);
        Registry.Warning += options.Warn;
        Meters = new VolumeMeters(store.Client, store.Time);
        Memory = new RequestMemory(
            options.RequestMemoryBytes,
            new IdleWatch(store.Time, s_idleAfter, Reactor.BufferPool.Shared.Trim)
        );
        _rights = new VolumeRights(store.Client);
        _table = new OpenVolumeTable(Registry, options);
        _requests = new OperatorRequests(Registry, _table);
    }

    /// <summary>The cluster's volumes.</summary>
    public VolumeStore Store { get; }

    /// <summary>Its settings.</summary>
    public GatewayOptions Options { get; }

    /// <inheritdoc/>
    public RequestMemory Memory { get; }

    /// <summary>What clients have asked for, by volume.</summary>
    public VolumeMeters Meters { get; }

    /// <summary>The volumes that are open, including those that are kept for clients that were cut off.</summary>
    public int OpenVolumes => _table.Count;

    /// <summary>Enters the gateway in headers, and shows the cluster that it is alive.</summary>
    internal VolumeGateway Registry { get; }

    /// <inheritdoc/>
    public ValueTask<VolumeSession> OpenAsync(string name, Initiator initiator, CancellationToken cancellation) =>
        OpenAsync(name, initiator, null, cancellation);

    /// <summary>Opens a volume or a snapshot for a client, which may bring a passphrase of its own.</summary>
    /// <param name="name">The volume's name.</param>
    /// <param name="initiator">The client.</param>
    /// <param name="keys">Gives the client's passphrase, which is checked also if the volume is open already. Null
    /// uses <see cref="GatewayOptions.Keys"/>.</param>
    /// <param name="cancellation">The client went away.</param>
    /// <exception cref="VolumeException">As without a passphrase; or the passphrase is wrong, or the volume is not
    /// encrypted.</exception>
    public async ValueTask<VolumeSession> OpenAsync(
        string name,
        Initiator initiator,
        IVolumeKeys? keys,
        CancellationToken cancellation
    )
    {
        var client = new VolumeClient(initiator.Address, [.. initiator.Names]);
        while (true)
        {
            Volume found = await FindAsync(name, initiator, Registry.Name, cancellation);

            // This spares the header a client that will be refused. The check that counts comes after it is listed.
            _refusals += OpenVolume.AccessOf(found.Info, client) == Access.None ? 1 : 0;
            OpenVolume.RefuseUnlessAttached(found.Info, client);
            if (
                !await _requests.WaitIfMovingAsync(found.Info, cancellation)
                && await _table.TryJoinAsync(found, client, keys, cancellation) is { } open
            )
            {
                VolumeMeter? meter = Options.UsesMeters ? Meters.AddClient(found.Info) : null;
                var session = new VolumeSession(open, client, initiator.Principal, _rights, meter, ended =>
                    _table.Leave(open, ended)
                );
                open.Sessions.Add(session);
                return session;
            }
        }
    }

    /// <inheritdoc/>
    public async ValueTask<VolumeDescription> InspectAsync(
        string name,
        Initiator initiator,
        CancellationToken cancellation
    )
    {
        Volume volume = await FindAsync(name, initiator, null, cancellation);
        VolumeInfo info = volume.Info;
        if (!volume.IsReadOnly)
        {
            // Another gateway inspects a volume here when one of its clients waits for the lock.
            _table.PollLock(info);
        }

        bool isReadOnly =
            volume.IsReadOnly
            || _rights.AccessOf(initiator.Principal, info) != Access.All
            || info.Attachments.AccessOf(initiator.Names) == Access.Read;
        return new VolumeDescription(info, info.UsableSize, isReadOnly, ZeroesFast: info.DataOffset == 0);
    }

    /// <inheritdoc/>
    public async ValueTask<IReadOnlyList<string>> ListAsync(Initiator initiator, CancellationToken cancellation)
    {
        ClusterMap map = await Store.Client.WaitForMapAsync(Epoch.None, cancellation);
        bool hasMirrors = map.Pools.Any(pool => pool.Application == PoolInfo.MirrorApplication);
        var names = new List<VolumeName>();
        foreach (PoolInfo pool in ReadablePools(map).Where(VolumeName.MayHoldVolumes))
        {
            // Tools open each volume that they are shown, and a mirror's copy would be refused.
            names.AddRange(
                hasMirrors
                    ? (await Store.Listing.ReadAsync(pool.Name, "", cancellation))
                        .Where(volume => volume.Info is { Mirror.IsCopy: false })
                        .Select(volume => volume.Name)
                    : await Store.ListAsync(pool.Name, cancellation)
            );
        }

        return
        [
            .. names
                .Where(name => _rights.AccessOf(initiator.Principal, name) != Access.None)
                .Select(name => name.ToString()),
        ];
    }

    /// <inheritdoc/>
    public void ContainFailures(Action<string, Exception> report) =>
        Store.VolumeFailed = (volume, failure) =>
        {
            report(volume.Info.Name.ToString(), failure);
            _table.Fail(volume);
        };

    /// <summary>Adds the figures of the core and of its volumes to a page of metrics.</summary>
    public void WriteMetrics(MetricPage page)
    {
        Meters.Write(page);
        page.Gauge("storage_gateway_request_memory_bytes", "Held by requests").Add(Memory.Lent);
        page.Gauge("storage_gateway_request_memory_short", "Requests wait for memory").Add(Memory.IsShort);
        page.Counter("storage_gateway_attachment_refusals_total", "Clients that attachments have kept out")
            .Add(_refusals);
    }

    /// <summary>Opens the volumes again that the gateway had open before it restarted, and keeps them for their
    /// clients. A guest that does not use its disk connects again only when it does.</summary>
    /// <param name="cancellation">Gives up.</param>
    public async Task ResumeAsync(CancellationToken cancellation = default)
    {
        ClusterMap map = await Store.Client.WaitForMapAsync(Epoch.None, cancellation);
        await Task.WhenAll(ReadablePools(map).Select(pool => ResumeAsync(pool, cancellation)));
    }

    /// <summary>The gateway ends, and its clients will come back after its restart: headers go on listing the clients
    /// that are cut off from now on.</summary>
    public void Stop() => _table.Stop();

    /// <summary>Waits until no volume is open and every lock is given up.</summary>
    public Task WhenIdleAsync() => _table.WhenIdleAsync();

    private IEnumerable<PoolInfo> ReadablePools(ClusterMap map) =>
        map.VisiblePools.Where(pool =>
            Options.ClientIdentity is not { } own || own.RightsIn(map)?.Reaches(pool) != false
        );

    // The rights are checked twice, because the old name of a moved volume leads into another pool.
    private async ValueTask<Volume> FindAsync(
        string name,
        Initiator initiator,
        string? lockHolder,
        CancellationToken cancellation
    )
    {
        VolumeName parsed =
            name.Length > 0
                ? VolumeName.Parse(name)
                : throw new VolumeException(
                    VolumeProblem.NotFound,
                    "there is no default export; name a volume, such as NAME, POOL/NAME or NAME@SNAPSHOT"
                );
        Principal who = initiator.Principal;
        Volume? volume = _rights.MayLookUp(who, parsed)
            ? await Store.OpenAsync(parsed, lockHolder, cancellation)
            : null;
        return volume is not null && _rights.AccessOf(who, volume.Info) != Access.None
            ? volume
            : throw VolumeRights.Refusal(who, name);
    }

    private async Task ResumeAsync(PoolInfo pool, CancellationToken cancellation)
    {
        foreach (
            (VolumeName volume, VolumeOpener left) in await Registry.FindLeftAsync(pool.Id, pool.Name, cancellation)
        )
        {
            foreach ((string address, IReadOnlyList<string> names) in left.Clients.Zip(left.ClientNames))
            {
                if (names.Any(HostNames.IsOfHost))
                {
                    continue; // It connects again by itself, and its target protects the volume meanwhile.
                }

                try
                {
                    using VolumeSession session = await OpenAsync(volume.ToString(), new(address, names), cancellation);
                    session.WasCutOff = true;
                    session.AskToReconnect();
                }
                catch (Exception e) when (e is VolumeException or Wire.MalformedDataException)
                {
                    // The volume was removed, detached or damaged meanwhile. Its guest is told so when it connects.
                }
            }
        }
    }
}
