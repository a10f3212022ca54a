using System.Collections.Concurrent;
using Storage.Block;
using Storage.Reactor;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>The volumes that a gateway has open. It opens each one for its first client, and closes it when no client
/// is connected or expected any more.</summary>
/// <param name="registry">Enters the gateway in headers.</param>
/// <param name="options">The gateway's settings.</param>
/// <param name="loop">Its loop; null if the gateway has only one.</param>
internal sealed class OpenVolumeTable(VolumeGateway registry, GatewayOptions options, GatewayLoop? loop)
{
    private readonly Dictionary<OpenVolumeId, OpenVolume> _current = []; // those that new clients join
    private readonly List<OpenVolume> _all = []; // until they are closed; also lost ones that were replaced
    private readonly List<OpenVolume> _closing = []; // several of one volume while its pool takes no writes
    private TaskCompletionSource? _idle;
    private bool _isStopping;

    /// <summary>The number of volumes that new clients can join.</summary>
    public int Count => _current.Count;

    /// <summary>The limits of namespaces, which all loops share.</summary>
    public ConcurrentDictionary<(long Pool, string Namespace), GroupLimits> Groups { get; init; } = [];

    /// <summary>Keeps a volume that is at home on this loop here; null if the gateway has only one loop.</summary>
    public VolumeHome? Keep(VolumeInfo volume) => loop?.All.Claim(volume.Uuid);

    /// <summary>The open volume with an id, and its open snapshots.</summary>
    public OpenVolume[] WithId(string volume) => [.. _current.Values.Where(open => open.Id.Volume == volume)];

    /// <summary>Whether a volume is open, or is still being closed.</summary>
    public bool Contains(OpenVolume open) => _all.Contains(open);

    /// <summary>Adds a client to an open volume, and opens the volume if the client is its first.</summary>
    /// <param name="found">The volume, as it was just looked up.</param>
    /// <param name="client">The client.</param>
    /// <param name="keys">The client's own passphrase; null if it has none.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The volume, to be given to <see cref="Leave"/>, and the client's entry if that still waits. Null if
    /// the caller has to look the volume up again.</returns>
    /// <exception cref="VolumeException">The volume cannot be opened, or not by this client.</exception>
    public async ValueTask<(OpenVolume Open, PendingEntry? Pending)?> TryJoinAsync(
        Volume found,
        VolumeClient client,
        IVolumeKeys? keys,
        CancellationToken cancellation
    )
    {
        LayerStack.ExpectKeys(found.Info, options, keys);
        var id = OpenVolumeId.Of(found.Info);

        // The sessions of a lost volume keep it until they end. A new client gets the volume opened anew.
        OpenVolume? open = _current.GetValueOrDefault(id);
        bool isFirst = open is null || IsUnusable(open);
        if (isFirst)
        {
            var layers = new LayerStack(found, registry, options, GroupOf(found.Info), keys);
            Task earlierClosed = Task.WhenAll(_closing.Where(other => other.Id == id).Select(other => other.Closing!));
            _all.Add(_current[id] = open = new OpenVolume(found, registry, layers, client, earlierClosed));
            open.Home = Keep(found.Info);
        }

        open!.References++;
        bool wasKept = open.GracePeriod is not null;
        open.GracePeriod?.Cancel();
        bool isListed = isFirst;
        try
        {
            await open.Ready.WaitAsync(cancellation);
            if (!isFirst)
            {
                LayerStack.ExpectKeys(open.Volume.Info, options, keys);
                await (keys is null ? Task.CompletedTask : LayerStack.VerifyAsync(open.Volume, options, keys));
            }

            isListed = true;
            PendingEntry? pending = await open.Entry.AdmitAsync(isFirst ? null : client, cancellation);
            open.Limits?.LookAgain();
            OpenVolume.RefuseUnlessAttached(open.Volume.Info, client);
            open.Absent.Forget(absent => absent.Host == client.Host);
            return (open, pending);
        }
        catch (VolumeException e)
            when (isFirst
                    ? open.Volume.IsLost && e.Problem == VolumeProblem.Unreadable // shut out while it read the keys
                    : open.Volume.IsLost || (keys is not null && IsUnusable(open))
            )
        {
            Release(open, isListed ? client : null, mayReturn: false);
            return null;
        }
        catch
        {
            Release(open, isListed ? client : null, mayReturn: wasKept); // a client that was waited for still is
            throw;
        }
    }

    /// <summary>A session has ended.</summary>
    public void Leave(OpenVolume open, VolumeSession session)
    {
        open.Sessions.Remove(session);
        bool mayReturn = session.WasCutOff && !session.IsDetached;
        bool isAbsent = mayReturn && session.WasAskedToReconnect && open.Absent.TryAdd(session.Client);
        if (isAbsent)
        {
            open.Volume.Failures.Watch(ForgetLaterAsync(open, session.Client));
        }

        Release(open, isAbsent ? null : session.Client, mayReturn);
    }

    /// <summary>Stops waiting for clients that are not connected, and closes the volume if no others are left.
    /// </summary>
    public void ForgetAbsent(OpenVolume open, Func<VolumeClient, bool> which)
    {
        bool wasWaiting = open.Absent.Any;
        open.Absent.Forget(which);
        if (wasWaiting && !open.Absent.Any && open.References == 0)
        {
            Close(open, staysListed: false);
        }
    }

    /// <summary>Closes a volume that is only kept open for a client whose connection has broken.</summary>
    public void EndGracePeriod(OpenVolume open)
    {
        if (open.GracePeriod is not null && open.References == 0)
        {
            Close(open, staysListed: false);
        }
    }

    /// <summary>Another gateway wants a volume's lock: looks at once, and not with the next renewal.</summary>
    public void PollLock(VolumeInfo volume)
    {
        var id = OpenVolumeId.Of(volume);
        VolumeLock? ours = _current.GetValueOrDefault(id)?.Volume.Lock;
        if (ours is { State: VolumeLockState.Held or VolumeLockState.Waiting })
        {
            ours.Look();
        }
        else if (ours is null or { State: VolumeLockState.Free } && !_closing.Exists(other => other.Id == id))
        {
            // The gateway may have left a lock behind before it restarted. By the time that the lock is read, it may
            // also be that of another loop, which has opened the volume meanwhile.
            registry
                .Store.Locks.GiveUpLeftLockAsync(volume, registry.Name, owner =>
                    _current.GetValueOrDefault(id)?.Volume.Lock?.Owner == owner
                    || (loop?.All.HomeOf(volume.Uuid) is { } home && home != loop.Number)
                )
                .Watch();
        }
    }

    /// <summary>Ends the sessions of a volume that has failed, and those of its clones: they wait for reads from it
    /// that may never end.</summary>
    public void Fail(Volume failed) => _all.FindAll(open => open.Volume.RestsOn(failed)).ForEach(open => open.Fail());

    /// <inheritdoc cref="GatewayCore.Stop"/>
    public void Stop()
    {
        _isStopping = true;
        foreach (OpenVolume open in _current.Values.Where(open => open.References == 0).ToArray())
        {
            Close(open, staysListed: true);
        }
    }

    /// <inheritdoc cref="GatewayCore.WhenIdleAsync"/>
    public Task WhenIdleAsync() => IsIdle ? Task.CompletedTask : (_idle ??= new TaskCompletionSource()).Task;

    private bool IsIdle => _current.Count + _closing.Count == 0;

    private static bool IsUnusable(OpenVolume open) => open.Volume.IsLost || open.Ready.IsFaulted;

    private GroupLimits? GroupOf(VolumeInfo volume) =>
        volume.Name.Namespace is { } inside ? Groups.GetOrAdd((volume.PoolId, inside), static _ => new()) : null;

    // Drops one reference. The client is the one to take out of the header, if any.
    private void Release(OpenVolume open, VolumeClient? client, bool mayReturn)
    {
        bool isLast = --open.References == 0 && (!open.Absent.Any || _isStopping);
        mayReturn &=
            (open.Entry.IsWritten || open.Ready.IsCompletedSuccessfully) && !open.Volume.IsLost && !open.IsMoving;
        if (isLast && (!mayReturn || _isStopping))
        {
            Close(open, staysListed: mayReturn && _isStopping);
            return;
        }

        if (client is not null)
        {
            open.Registration.RemoveClient(client);
        }

        if (isLast)
        {
            open.Volume.Failures.Watch(KeepAsync(open));
        }
    }

    // A guest whose connection has broken comes back within seconds. Its disk must not be removed in between.
    private async Task KeepAsync(OpenVolume open)
    {
        using var grace = new CancellationTokenSource();
        open.GracePeriod = grace;
        try
        {
            await Task.Delay(registry.Store.LockTimes.Patience, registry.Time, grace.Token);
            EndGracePeriod(open);
        }
        catch (OperationCanceledException)
        {
            // A client has come, or the volume was closed.
        }
        finally
        {
            open.GracePeriod = open.GracePeriod == grace ? null : open.GracePeriod;
        }
    }

    private async Task ForgetLaterAsync(OpenVolume open, VolumeClient client)
    {
        await Task.Delay(registry.Store.LockTimes.Absence, registry.Time);
        ForgetAbsent(open, absent => ReferenceEquals(absent, client));
    }

    private void Close(OpenVolume open, bool staysListed)
    {
        if (open.Closing is not null)
        {
            return;
        }

        open.GracePeriod?.Cancel();
        bool isCurrent = _current.GetValueOrDefault(open.Id) == open && _current.Remove(open.Id);
        open.Closing = CloseAsync(open, staysListed);
        if (isCurrent && !open.Closing.IsCompleted)
        {
            _closing.Add(open);
        }
    }

    private async Task CloseAsync(OpenVolume open, bool staysListed)
    {
        try
        {
            await open.CloseAsync(staysListed);
        }
        catch (Exception failure) when (!ClusterFailure.Is(failure) && open.Volume.Failures.AreContained)
        {
            open.Volume.Failures.Report(failure);
        }
        finally
        {
            _all.Remove(open);
            open.Home?.Dispose();
            _closing.Remove(open);
            if (IsIdle && _idle is { } idle)
            {
                _idle = null;
                idle.SetResult();
            }
        }
    }
}
