using Storage.Block;
using Storage.Cluster;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>Tells open volumes apart. Clients that ask for the same one share it.</summary>
/// <param name="Pool">The pool's id.</param>
/// <param name="Volume">The volume's id.</param>
/// <param name="Snapshot">The snapshot's id; 0 for the volume itself.</param>
internal readonly record struct OpenVolumeId(long Pool, string Volume, ulong Snapshot)
{
    public static OpenVolumeId Of(VolumeInfo info) => new(info.PoolId, info.Id, info.Snapshot?.Id ?? 0);
}

/// <summary>A volume or snapshot that the gateway has open: its entry in the header, its layers, and its clients.
/// </summary>
internal sealed class OpenVolume
{
    // How long each step of closing may take after a failure, since it may wait for requests that never end.
    private static readonly TimeSpan s_afterFailure = TimeSpan.FromSeconds(2);

    private readonly VolumeGateway _registry;
    private readonly LayerStack _layers;
    private readonly TaskCompletionSource _failed = new();
    private long _knownSize;

    /// <summary>Begins to enter the gateway in the volume's header and to stack the layers.</summary>
    /// <param name="volume">The volume.</param>
    /// <param name="registry">Enters the gateway.</param>
    /// <param name="layers">The layers, which are not stacked yet.</param>
    /// <param name="first">The client that it is opened for.</param>
    /// <param name="earlierClosed">Completes when the gateway's earlier uses of the volume are closed.</param>
    public OpenVolume(Volume volume, VolumeGateway registry, LayerStack layers, VolumeClient first, Task earlierClosed)
    {
        (Volume, _registry, _layers) = (volume, registry, layers);
        Id = OpenVolumeId.Of(volume.Info);
        Load = new VolumeLoad(registry.Time);
        Absent = new AbsentClients(this);
        LateWrites = new LateWrites(this, registry);
        volume.HeaderRead = OnHeaderRead;
        if (volume.Lock is { } exclusive)
        {
            LockWaiters.AfterStall(exclusive, LateWrites.OnLockTakenAfterStall);
        }

        Registration = registry.Prepare(volume, first, Load);
        Registration.HeaderRestored += () =>
        {
            // A client whose connection ends repeats its requests. One that gets errors hands them to its guest.
            registry.Warn($"the clients of volume {Volume.Info.Name} have to connect again: its header was restored");
            Fail();
        };
        Entry = new HeaderEntry(registry, Registration, earlierClosed);
        Ready = BuildAsync();
    }

    public OpenVolumeId Id { get; }

    /// <summary>Keeps it on its loop until it is closed; null if the gateway has only one.</summary>
    public VolumeHome? Home { get; set; }

    /// <summary>The volume below all layers.</summary>
    public Volume Volume { get; }

    /// <summary>The top layer, once the volume is <see cref="Ready"/>.</summary>
    public IVolume Served => _layers.Top;

    /// <inheritdoc cref="LayerStack.Limits"/>
    public LimitedVolume? Limits => _layers.Limits;

    /// <summary>The layers between clients and <see cref="Volume"/>.</summary>
    public LayerStack Layers => _layers;

    /// <summary>What its iSCSI and NVMe sessions share; null if it has none.</summary>
    public ExportedVolume? Export { get; set; }

    /// <summary>Counts what clients do with it.</summary>
    public VolumeLoad Load { get; }

    /// <summary>Completes when the volume may be read and the layers stand; fails if it cannot be opened.</summary>
    public Task Ready { get; }

    /// <summary>Enters the gateway and its clients in the header.</summary>
    public HeaderEntry Entry { get; }

    /// <summary>What the header says of the gateway, or will say.</summary>
    public VolumeRegistration Registration { get; }

    /// <summary>Drops the writes that clients may have repeated at another gateway.</summary>
    public LateWrites LateWrites { get; }

    public List<VolumeSession> Sessions { get; } = [];

    /// <summary>The number of sessions, and of clients that are still opening it.</summary>
    public int References { get; set; }

    /// <summary>Clients that are expected to connect again.</summary>
    public AbsentClients Absent { get; }

    /// <summary>The volume is being moved: no client is waited for, and new clients wait for its new place.</summary>
    public bool IsMoving { get; set; }

    /// <summary>Ends the wait for a client that was cut off; null unless the volume is kept open for one.</summary>
    public CancellationTokenSource? GracePeriod { get; set; }

    /// <summary>Completes when it is closed; null until closing begins.</summary>
    public Task? Closing { get; set; }

    /// <summary>What a volume's attachments allow a client. Snapshots are open to all.</summary>
    public static Access AccessOf(VolumeInfo info, VolumeClient client) =>
        info.Snapshot is null ? info.Attachments.AccessOf(client.Names) : Access.All;

    /// <summary>Refuses a client that the volume's attachments do not let in.</summary>
    /// <exception cref="VolumeException">The client is refused.</exception>
    public static void RefuseUnlessAttached(VolumeInfo info, VolumeClient client)
    {
        if (AccessOf(info, client) == Access.None)
        {
            throw info.Attachments.Refusal(info.Name, client.Names);
        }
    }

    /// <summary>What the attachments allow a client, as the header was last read.</summary>
    public Access AccessOf(VolumeClient client) => AccessOf(Volume.Info, client);

    /// <summary>A connection is gone. Once all are, requests that wait for the limits are given up. So are
    /// those that wait for the lock, if the connections have broken.</summary>
    public void OnHungUp()
    {
        if (Sessions.TrueForAll(session => session.HasHungUp))
        {
            _layers.Limits?.GiveUpWaiting();
            if (
                Volume.Lock is { } exclusive
                && !Served.HasUnflushedWrites
                && Sessions.TrueForAll(session => session.WasCutOff)
            )
            {
                LockWaiters.Drop(exclusive);
            }
        }
    }

    /// <summary>Its state in memory can no longer be trusted, so all its sessions end. A client that connects again
    /// gets the volume opened anew.</summary>
    public void Fail()
    {
        Volume.Lose();
        _failed.TrySetResult();
        Sessions.ToList().ForEach(session => session.Fail());
    }

    /// <summary>Reads the header again, so that new limits, a new size and changed attachments take effect.</summary>
    /// <exception cref="VolumeException">The volume is lost.</exception>
    public async ValueTask RefreshAsync(CancellationToken cancellation = default)
    {
        await _registry.Store.RefreshAsync(Volume, cancellation);
        _layers.Limits?.LookAgain();
    }

    /// <summary>Stores the cache, gives the lock up, and takes the gateway's entry out of the header.</summary>
    /// <param name="staysListed">Leave the entry, for clients that come back after the gateway's restart.</param>
    public async Task CloseAsync(bool staysListed)
    {
        await Entry.SettleAsync();
        await Ready.ConfigureAwait(
            ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext
        );
        await UnlessStuckAsync(_layers.DrainAsync());
        if (Volume.Lock is { } held)
        {
            await UnlessStuckAsync(held.ReleaseAsync());
        }

        _layers.Dispose();
        if (Entry.IsWritten && !staysListed)
        {
            await Registration.LeaveAsync();
        }
    }

    private async Task BuildAsync()
    {
        await Entry.BeginAsync();
        await _layers.BuildAsync(Load);
    }

    private void OnHeaderRead()
    {
        if (Registration.TryTakePassedOverMark())
        {
            LateWrites.OnPassedOver();
        }

        bool wasResized = _knownSize != Volume.Size;
        _knownSize = Volume.Size;
        Sessions.ToList().ForEach(session => session.OnHeaderRead(wasResized));
        Export?.OnHeaderRead();
    }

    // A step that is given up leaves what a dead gateway leaves: the next writer fences the lock's owner, and the mark
    // of unflushed writes keeps guests away.
    private async Task UnlessStuckAsync(ValueTask closing)
    {
        Task step = closing.AsTask();
        if (
            await Task.WhenAny(step, _failed.Task) == step
            || await Task.WhenAny(step, Task.Delay(s_afterFailure, _registry.Time)) == step
        )
        {
            await step;
        }
    }
}
