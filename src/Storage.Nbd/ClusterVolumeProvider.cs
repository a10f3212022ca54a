using System.Net;
using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Gateway;
using Storage.Volumes;

namespace Storage.Nbd;

/// <summary>Exports the volumes of a cluster under their names: <c>NAME</c> of the default pool, <c>POOL/NAME</c> of
/// others, and their snapshots as <c>NAME@SNAPSHOT</c>, read-only. A volume's header names the gateway and its clients
/// for as long as it is open; its exclusive lock is taken when a client first writes, and given up when the last one is
/// gone.</summary>
public sealed class ClusterVolumeProvider : IVolumeProvider
{
    // What a command needs at most to move a volume once nobody has it open any more.
    private static readonly TimeSpan s_move = TimeSpan.FromSeconds(1);

    private static readonly TimeSpan s_glance = TimeSpan.FromMilliseconds(20);

    private readonly IObjectClient _client;
    private readonly VolumeStore _store;
    private readonly VolumeGateway? _gateway;
    private readonly Dictionary<VolumeKey, SharedVolume> _open = [];
    private readonly HashSet<SharedVolume> _shared = []; // until closed; also lost ones, whose key another has taken
    private readonly Dictionary<VolumeKey, Task> _releases = [];
    private readonly Dictionary<(long Pool, string Namespace), GroupLimits> _groups = [];
    private readonly Dictionary<string, Task> _leaving = []; // volumes that are being moved, by their ids
    private TaskCompletionSource? _idle;
    private bool _stopping;

    /// <summary>Creates the provider.</summary>
    /// <param name="client">The client, on the server's loop.</param>
    /// <param name="store">Its volumes.</param>
    /// <param name="holder">Who holds the locks: the gateway's name, unique and the same at each start. Null writes
    /// without locks, and opens volumes without a word.</param>
    public ClusterVolumeProvider(IObjectClient client, VolumeStore store, string? holder = null)
        : this(client, store, holder is null ? null : store.Openers.CreateGateway(holder)) { }

    /// <summary>Creates the provider.</summary>
    /// <param name="client">The client, on the server's loop.</param>
    /// <param name="store">Its volumes.</param>
    /// <param name="gateway">The gateway, as others are to see it; null writes without locks, and opens volumes without
    /// a word.</param>
    internal ClusterVolumeProvider(IObjectClient client, VolumeStore store, VolumeGateway? gateway)
    {
        _client = client;
        _store = store;
        Meters = new VolumeMeters(client, store.Time);
        _gateway = gateway;
        if (gateway is not null)
        {
            gateway.ReconnectAsked += OnReconnectAsked;
            gateway.ForgetAsked += OnForgetAsked;
            gateway.LookAsked += OnLookAsked;
            gateway.LeaveAsked += OnLeaveAsked;
        }
    }

    /// <summary>Where passphrases of encrypted volumes are; null to serve none.</summary>
    internal IVolumeKeys? Keys { get; init; }

    internal VolumeMeters Meters { get; }

    /// <summary>Whether the gateway's own identity may read a pool.</summary>
    internal Func<PoolInfo, bool> MayRead { get; init; } = static _ => true;

    /// <summary>Volumes that are open, those included that are kept for clients that were cut off.</summary>
    public int OpenVolumes => _open.Count;

    /// <inheritdoc/>
    public ValueTask<VolumeShare> OpenAsync(string exportName, CancellationToken cancellation) =>
        OpenAsync(exportName, null, cancellation);

    /// <inheritdoc/>
    public ValueTask<VolumeShare> OpenAsync(string exportName, EndPoint? client, CancellationToken cancellation) =>
        OpenForAsync(exportName, client?.ToString() ?? "unknown", cancellation);

    /// <summary>Keeps volumes entered as open for clients of this gateway's earlier life: a guest that does not use its
    /// disk connects again only when it does.</summary>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>When all are entered.</returns>
    public async Task ResumeAsync(CancellationToken cancellation = default)
    {
        if (_gateway is not null)
        {
            ClusterMap map = await _client.WaitForMapAsync(Epoch.None, cancellation);
            await Task.WhenAll(map.Pools.Where(MayRead).Select(pool => ResumeAsync(pool, cancellation)));
        }
    }

    private async Task ResumeAsync(PoolInfo pool, CancellationToken cancellation)
    {
        foreach (
            (VolumeName volume, VolumeOpener left) in await _gateway!.FindLeftAsync(pool.Id, pool.Name, cancellation)
        )
        {
            foreach (string client in left.Clients)
            {
                try
                {
                    using VolumeShare share = await OpenForAsync(volume.ToString(), client, cancellation);
                    share.AskToReconnect();
                    share.WasCutOff = true;
                }
                catch (VolumeException)
                {
                    // Removed meanwhile: its guest learns that when it comes.
                }
            }
        }
    }

    private async ValueTask<VolumeShare> OpenForAsync(string exportName, string address, CancellationToken cancellation)
    {
        Volume opened = await _store.OpenAsync(Parse(exportName), _gateway?.Name, cancellation);
        var key = new VolumeKey(opened.Info.PoolId, opened.Info.Id, opened.Info.Snapshot?.Id ?? 0);
        while (_releases.TryGetValue(key, out Task? release))
        {
            await release.WaitAsync(cancellation); // else its own lock would look like a dead owner's
        }

        if (_leaving.TryGetValue(opened.Info.Id, out Task? leaving))
        {
            await leaving.WaitAsync(cancellation);
            return await OpenForAsync(exportName, address, cancellation); // it is somewhere else now
        }

        bool isFirst = !_open.TryGetValue(key, out SharedVolume? shared) || shared.Volume.IsLost;
        if (isFirst)
        {
            // Connections that have lost it keep what they have; the volume is as good as new for this one.
            _open[key] = shared = new SharedVolume(opened, _gateway, _store.Time, address, Keys, GroupOf(opened.Info));
            _shared.Add(shared);
        }

        shared!.References++;
        shared.KeepFor?.Cancel();
        try
        {
            await shared.Entered.WaitAsync(cancellation);
            if (!isFirst)
            {
                // A resize since then is seen by this connection and by those that come later.
                await _store.RefreshAsync(shared.Volume, cancellation);
                shared.OnRefreshed();
                shared.Registration?.AddClient(address);
                shared.Welcome(address);
            }
        }
        catch (VolumeException) when (!isFirst && shared.Volume.IsLost)
        {
            Leave(key, shared, null, false);
            // What others had open is gone: this client has it anew, if it is there.
            return await OpenForAsync(exportName, address, cancellation);
        }
        catch
        {
            Leave(key, shared, isFirst ? address : null, wasCutOff: !isFirst); // whoever was waited for still is
            throw;
        }

        VolumeShare? share = null;
        share = new VolumeShare(shared.Served, () =>
        {
            shared.Shares.Remove(share!);
            share!.Meter!.Clients--;
            if (share.WasCutOff && share.WasAskedToReconnect && shared.Await(address))
            {
                _ = ForgetLaterAsync(key, shared, address);
            }

            Leave(key, shared, address, share.WasCutOff);
        })
        {
            Client = address,
            Load = shared.Load,
            Meter = Meters.Attach(opened.Info),
            HungUp = shared.OnHungUp,
            Failures = shared.Volume.Failures,
        };
        shared.Shares.Add(share);
        return share;
    }

    /// <inheritdoc/>
    public async ValueTask<VolumeShare> LookAsync(string exportName, CancellationToken cancellation)
    {
        Volume volume = await _store.OpenAsync(Parse(exportName), null, cancellation);
        if (_gateway is not null && !volume.IsReadOnly)
        {
            LookAtLock(volume.Info);
        }

        return new VolumeShare(volume) { IsLocked = volume.Info.DataOffset > 0 };
    }

    /// <inheritdoc/>
    public void ContainFailures(Action<string, Exception> report) =>
        _store.VolumeFailed = (volume, failure) =>
        {
            report(volume.Info.Name.ToString(), failure);

            // Clones wait for reads from a failed parent that may never end.
            foreach (SharedVolume shared in _shared.Where(shared => shared.Volume.RestsOn(volume)).ToArray())
            {
                shared.Fail();
            }
        };

    /// <summary>The gateway ends, and its clients will come back to its next life: volumes stay entered as open for
    /// them.</summary>
    public void Stop()
    {
        _stopping = true;
        foreach ((VolumeKey key, SharedVolume shared) in _open.Where(item => item.Value.References == 0).ToArray())
        {
            Close(key, shared, comesBack: true);
        }
    }

    /// <summary>Waits until no volume is open and every lock is given up.</summary>
    /// <returns>When that is so.</returns>
    public Task WhenIdleAsync() =>
        _open.Count + _releases.Count == 0 ? Task.CompletedTask : (_idle ??= new TaskCompletionSource()).Task;

    /// <inheritdoc/>
    public async ValueTask<IReadOnlyList<string>> ListAsync(CancellationToken cancellation)
    {
        ClusterMap map = await _client.WaitForMapAsync(Epoch.None, cancellation);
        bool hasMirrors = map.Pools.Any(pool => pool.Application == PoolInfo.MirrorApplication);
        var names = new List<string>();
        foreach (PoolInfo pool in map.Pools)
        {
            if (VolumeName.MayHoldVolumes(pool) && MayRead(pool))
            {
                // Who lists exports opens each, and a mirror's copy would be refused.
                IEnumerable<VolumeName> volumes = hasMirrors
                    ? (await _store.Listing.ReadAsync(pool.Name, "", cancellation))
                        .Where(volume => volume.Info is { Mirror.IsCopy: false })
                        .Select(volume => volume.Name)
                    : await _store.ListAsync(pool.Name, cancellation);
                names.AddRange(volumes.Select(name => name.ToString()));
            }
        }

        return names;
    }

    private GroupLimits? GroupOf(VolumeInfo volume)
    {
        if (volume.Name.Namespace is not { } inside)
        {
            return null;
        }

        if (!_groups.TryGetValue((volume.PoolId, inside), out GroupLimits? group))
        {
            _groups[(volume.PoolId, inside)] = group = new GroupLimits();
        }

        return group;
    }

    private static VolumeName Parse(string exportName) =>
        exportName.Length > 0
            ? VolumeName.Parse(exportName)
            : throw new VolumeException(
                VolumeProblem.NotFound,
                "there is no default export; name a volume, such as NAME, POOL/NAME or NAME@SNAPSHOT"
            );

    private void OnReconnectAsked(string volume)
    {
        foreach ((VolumeKey key, SharedVolume shared) in _open.ToArray())
        {
            if (key.Id == volume)
            {
                shared.Shares.ToList().ForEach(share => share.AskToReconnect());
            }
        }
    }

    private void OnLeaveAsked(string volume)
    {
        foreach ((VolumeKey key, SharedVolume shared) in _open.ToArray())
        {
            if (key.Id == volume && !_leaving.ContainsKey(volume))
            {
                shared.IsLeaving = true;
                _leaving.Add(volume, LeaveAsync(key, shared));
            }
        }
    }

    private async Task LeaveAsync(VolumeKey key, SharedVolume shared)
    {
        Forget(key, shared, [.. shared.Awaited]);
        shared.Shares.ToList().ForEach(share => share.AskToReconnect());
        long began = _gateway!.Time.GetTimestamp();
        while (
            (_open.GetValueOrDefault(key) == shared || _releases.ContainsKey(key))
            && _gateway.Time.GetElapsedTime(began) < _store.LockTimes.Patience
        )
        {
            await Task.Delay(s_glance, _gateway.Time);
        }

        await Task.Delay(s_move, _gateway.Time);
        shared.IsLeaving = false; // if a client has stayed, it goes on as before
        _leaving.Remove(key.Id);
    }

    private void OnForgetAsked(string volume)
    {
        foreach ((VolumeKey key, SharedVolume shared) in _open.ToArray())
        {
            if (key.Id == volume)
            {
                Forget(key, shared, [.. shared.Awaited]);
            }
        }
    }

    private void OnLookAsked(string volume)
    {
        foreach ((VolumeKey key, SharedVolume shared) in _open.ToArray())
        {
            if (key.Id == volume)
            {
                _ = LookAgainAsync(shared);
            }
        }
    }

    private async Task LookAgainAsync(SharedVolume shared)
    {
        try
        {
            await _store.RefreshAsync(shared.Volume);
            shared.OnRefreshed();
        }
        catch (Exception e) when (ClusterFailure.Is(e))
        {
            // The volume is gone, which its clients learn from their next request, or the header cannot be read now:
            // then it is when the next client comes.
        }
    }

    private async Task ForgetLaterAsync(VolumeKey key, SharedVolume shared, string client)
    {
        await Task.Delay(_store.LockTimes.Absence, _gateway!.Time);
        Forget(key, shared, [client]);
    }

    private void Forget(VolumeKey key, SharedVolume shared, string[] clients)
    {
        bool wasAwaited = shared.Awaited.Count > 0;
        Array.ForEach(clients, shared.Forget);
        if (wasAwaited && shared.Awaited.Count == 0 && shared.References == 0)
        {
            Close(key, shared, comesBack: false);
        }
    }

    // Another gateway asks about a volume if somebody there wants to write to it (see NbdCall).
    private void LookAtLock(VolumeInfo volume)
    {
        var key = new VolumeKey(volume.PoolId, volume.Id, 0);
        VolumeLock? ours = _open.GetValueOrDefault(key)?.Volume.Lock;
        if (ours is { State: VolumeLockState.Held })
        {
            ours.Look();
        }
        else if (ours is null or { State: VolumeLockState.Free } && !_releases.ContainsKey(key))
        {
            // This gateway's earlier life may have left a lock behind.
            _ = _store.GiveUpLeftLockAsync(volume, _gateway!.Name, owner =>
                _open.GetValueOrDefault(key)?.Volume.Lock?.Owner == owner
            );
        }
    }

    private void Leave(VolumeKey key, SharedVolume shared, string? client, bool wasCutOff)
    {
        shared.References--;
        if (shared.Awaited.Count > 0 && !_stopping)
        {
            if (client is not null && !shared.Awaited.Contains(client))
            {
                shared.Registration?.RemoveClient(client);
            }

            return;
        }

        bool comesBack = wasCutOff && shared.Registration is not null && !shared.Volume.IsLost && !shared.IsLeaving;
        if (shared.References == 0 && (!comesBack || _stopping))
        {
            Close(key, shared, comesBack);
        }
        else
        {
            if (client is not null)
            {
                shared.Registration?.RemoveClient(client);
            }

            if (shared.References == 0)
            {
                _ = KeepAsync(key, shared); // ends by itself
            }
        }
    }

    // A guest whose connection broke comes back within seconds. Its disk is not to be removed in between.
    private async Task KeepAsync(VolumeKey key, SharedVolume shared)
    {
        using var keepFor = new CancellationTokenSource();
        shared.KeepFor = keepFor;
        try
        {
            await Task.Delay(_store.LockTimes.Patience, _gateway!.Time, keepFor.Token);
        }
        catch (OperationCanceledException)
        {
            return; // somebody came, or the gateway ends
        }
        finally
        {
            shared.KeepFor = null;
        }

        if (shared.References == 0)
        {
            Close(key, shared, comesBack: false);
        }
    }

    private void Close(VolumeKey key, SharedVolume shared, bool comesBack)
    {
        shared.KeepFor?.Cancel();
        bool isCurrent = _open.TryGetValue(key, out SharedVolume? current) && ReferenceEquals(current, shared);
        if (isCurrent)
        {
            _open.Remove(key);
        }

        Task release = ReleaseAsync();
        if (isCurrent && !release.IsCompleted)
        {
            _releases.Add(key, release);
        }

        async Task ReleaseAsync()
        {
            try
            {
                await shared.CloseAsync(stays: comesBack && _stopping);
            }
            catch (Exception failure) when (!ClusterFailure.Is(failure) && shared.Volume.Failures.AreContained)
            {
                shared.Volume.Failures.Report(failure);
            }
            finally
            {
                _shared.Remove(shared);
                if (isCurrent)
                {
                    _releases.Remove(key);
                }

                NoteIdle();
            }
        }
    }

    private void NoteIdle()
    {
        if (_open.Count + _releases.Count == 0)
        {
            _idle?.TrySetResult();
            _idle = null;
        }
    }
}
