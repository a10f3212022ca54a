using Storage.Block;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>
/// One connection's use of an open volume. A protocol turns its client's requests into these calls, and passes the
/// events on as far as it can. A request that the client's rights or the volume's attachments do not allow ends with
/// <see cref="ResultCode.NotPermitted"/>. Used on the loop only.
/// </summary>
public sealed class VolumeSession : IDisposable
{
    private readonly VolumeRights? _rights; // null if the client may do what the gateway may
    private readonly Principal _principal = Principal.Inside;
    private readonly OpenVolume? _open;
    private readonly VolumeMeter? _meter;
    private Action<VolumeSession>? _leave;
    private ClusterMap? _judgedBy;
    private OtherWriters? _writers;
    private Access _byRights = Access.All;
    private Access _byAttachments = Access.All;

    /// <summary>Creates a session that serves a volume as it is, to a client that may do everything.</summary>
    internal VolumeSession(IVolume volume) => (Volume, Client) = (volume, new VolumeClient("", []));

    /// <summary>Creates a session of a client that has joined an open volume.</summary>
    internal VolumeSession(
        OpenVolume open,
        VolumeClient client,
        PendingEntry? pending,
        Principal principal,
        VolumeRights rights,
        VolumeMeter? meter,
        Action<VolumeSession> leave
    )
    {
        (Volume, Client) = (open.Served, client);
        (_open, _principal, _meter, _leave) = (open, principal, meter, leave);
        _rights = principal == Principal.Inside ? null : rights;
        _byAttachments = open.AccessOf(client);
        if (pending is not null)
        {
            var unlisted = new UnlistedVolume(Volume, pending.Watch, this);
            Volume = unlisted;
            open.Volume.Failures.Watch(Listing = FollowAsync(pending, unlisted));
        }
    }

    /// <summary>The volume has another size, which is given in bytes. Requests may use it from now on.</summary>
    public event Action<long>? Resized;

    /// <summary>An operator wants the connection to end in good order, so that its client connects again: to see a new
    /// size where the protocol cannot tell it, or because the volume moves.</summary>
    public event Action? ReconnectAsked;

    /// <summary>The client may no longer use the volume, for the reason given. The connection is to end.</summary>
    public event Action<string>? Revoked;

    /// <summary>The volume has failed. The connection is to end at once, since its requests may never do so.</summary>
    public event Action? Failed;

    /// <summary>Hears of requests that have found no space; may be null.</summary>
    internal NoSpaceWarnings? Warnings { get; init; }

    /// <summary>The timestamp at which the client was let in.</summary>
    internal long OpenedAt { get; init; }

    /// <summary>The client has sent a write, a discard or zeroes.</summary>
    internal bool HasWritten { get; private set; }

    /// <summary>What the volume's header said when it was last read.</summary>
    public VolumeInfo Info => Volume.Info;

    /// <summary>The bytes that the client can use.</summary>
    public long Size => Volume.Size;

    /// <summary>The client cannot write: it has a snapshot, or its rights or its attachment allow only reading.
    /// </summary>
    public bool IsReadOnly => Allowed != Access.All || Volume.IsReadOnly;

    /// <summary>The volume's attachments let the client only read. Any thread may ask.</summary>
    public bool IsAttachedReadOnly => _byAttachments == Access.Read;

    /// <summary>Whether <see cref="Revoked"/> was raised. Asking judges the client by the newest map.</summary>
    public bool IsRevoked => Allowed == Access.None;

    /// <summary>The volume was removed, or this gateway was fenced. Only a new session can use it again.</summary>
    public bool IsLost => _open?.Volume.IsLost == true;

    /// <summary>The session was ended because another gateway has written while this one was silent.</summary>
    public bool WasPassedOver => _open?.LateWrites.HasDropped == true;

    /// <summary>The volume's lock was taken away by force, so no write of this session succeeds any more.</summary>
    public bool HasLostLock => _open?.Volume.Lock?.State == VolumeLockState.Lost;

    /// <summary>Completes when the volume's header lists the client, or the client was revoked. Until then its changes
    /// wait. It is complete from the start unless the pool took no writes.</summary>
    public Task Listing { get; } = Task.CompletedTask;

    /// <summary>The session has been disposed of.</summary>
    public bool HasEnded => _open is not null && _leave is null;

    /// <summary>Zeroing a range frees its space, and is faster than writing zeroes.</summary>
    public bool ZeroesFast => Volume.ZeroesFast;

    /// <summary>Requests wait for the volume's limits, so the protocol should not take many more.</summary>
    public bool IsHoldingBack => Volume.IsHoldingBack;

    /// <summary>Some completed writes are not durable before <see cref="FlushAsync"/> has succeeded.</summary>
    public bool HasUnflushedWrites => Volume.HasUnflushedWrites;

    /// <summary>To be set before <see cref="HangUp"/> and disposal if the client did not say goodbye. It may come back
    /// soon, and the volume is kept open for it.</summary>
    public bool WasCutOff { get; set; }

    /// <summary>The protocol tells its client of a new size, so it need not reconnect for that.</summary>
    public bool FollowsResize { get; set; }

    /// <summary>The client is a vhost-user guest, which enters itself in the <see cref="HypervisorRecord"/>.</summary>
    public bool IsVhostGuest { get; set; }

    /// <summary>The open volume that the client has joined.</summary>
    internal OpenVolume Open => _open!;

    /// <summary>The client was asked to reconnect. It does so when its guest next uses the disk, however late.
    /// </summary>
    internal bool WasAskedToReconnect { get; private set; }

    /// <summary>The connection is gone, though some of its requests may not have ended.</summary>
    public bool HasHungUp { get; private set; }

    /// <summary>The attachments no longer let the client in, so there is no use in waiting for it.</summary>
    internal bool IsDetached => _byAttachments == Access.None;

    /// <summary>The number by which the volume's writes can be fenced; 0 for a snapshot.</summary>
    public ulong LockOwner => _open?.Volume.Lock?.Owner ?? 0;

    /// <summary>The top layer of the volume.</summary>
    internal IVolume Volume { get; private set; }

    /// <summary>The client, as the volume's header lists it.</summary>
    internal VolumeClient Client { get; }

    private Access Allowed
    {
        get
        {
            if (_rights is not null && _judgedBy != _rights.Map)
            {
                Judge(_rights);
            }

            return _byRights & _byAttachments;
        }
    }

    private static ValueTask<ResultCode> NotPermitted => new(ResultCode.NotPermitted);

    /// <summary>Describes the volume as this client has it now.</summary>
    public VolumeDescription Describe() => new(Info, Size, IsReadOnly, ZeroesFast);

    /// <inheritdoc cref="Volume.ReadAsync(long, int, VolumeRead, CancellationToken)"/>
    public ValueTask<ResultCode> ReadAsync(
        long offset,
        int length,
        VolumeRead into,
        CancellationToken cancellation = default
    ) => IsRevoked ? NotPermitted : Volume.ReadAsync(offset, length, into, cancellation);

    /// <summary>Writes a range.</summary>
    /// <param name="offset">First byte, any alignment.</param>
    /// <param name="data">The bytes. Their buffer must not be changed any more, only released.</param>
    /// <param name="cancellation">Gives up; what was written is then unknown.</param>
    /// <returns>The outcome. The data is durable then, unless <see cref="HasUnflushedWrites"/>.</returns>
    public ValueTask<ResultCode> WriteAsync(
        long offset,
        BufferSegment data,
        CancellationToken cancellation = default
    ) => AdmitWrite() ? Volume.WriteAsync(offset, data, cancellation) : NotPermitted;

    /// <inheritdoc cref="Volume.ZeroAsync"/>
    public ValueTask<ResultCode> ZeroAsync(
        long offset,
        long length,
        bool keepAllocated = false,
        CancellationToken cancellation = default
    ) => AdmitWrite() ? Volume.ZeroAsync(offset, length, keepAllocated, cancellation) : NotPermitted;

    /// <inheritdoc cref="Volume.DiscardAsync"/>
    public ValueTask<ResultCode> DiscardAsync(long offset, long length, CancellationToken cancellation = default) =>
        AdmitWrite() ? Volume.DiscardAsync(offset, length, cancellation) : NotPermitted;

    /// <inheritdoc cref="ComparingVolume.CompareAndWriteAsync"/>
    internal ValueTask<(ResultCode Result, int Difference)> CompareAndWriteAsync(
        long offset,
        BufferSegment expected,
        BufferSegment data,
        CancellationToken cancellation
    ) =>
        AdmitWrite() && Volume is ComparingVolume comparing
            ? comparing.CompareAndWriteAsync(offset, expected, data, cancellation)
            : new((ResultCode.NotPermitted, 0));

    /// <summary>Runs a request so that no other gateway writes from its start to its end, unless it has fenced this
    /// one. For rare requests only: a stream of them would keep the volume's lock for ever.</summary>
    /// <returns>The request's outcome, or why the lock cannot be had.</returns>
    public async ValueTask<ResultCode> KeepLockThroughAsync(Func<ValueTask<ResultCode>> request)
    {
        await Listing;
        return IsReadOnly || HasEnded ? ResultCode.NotPermitted
            : _open?.Volume.Lock is { } exclusive ? await exclusive.KeepThroughAsync(request)
            : await request();
    }

    /// <summary>Waits until every write that has completed is durable.</summary>
    public ValueTask<ResultCode> FlushAsync() => Volume.FlushAsync();

    /// <summary>Waits until every write that was issued is durable, also those that the limits hold back.</summary>
    public async ValueTask<ResultCode> FlushIssuedAsync()
    {
        await ((Volume as UnlistedVolume)?.WhenPassedOnAsync() ?? Task.CompletedTask);
        await (_open?.Limits?.WhenWritesHaveBegunAsync() ?? ValueTask.CompletedTask);
        return await Volume.FlushAsync();
    }

    /// <inheritdoc cref="IVolume.ListExtentsAsync"/>
    public ValueTask<ResultCode> ListExtentsAsync(
        long offset,
        long length,
        List<VolumeExtent> extents,
        int most,
        CancellationToken cancellation = default
    ) => IsRevoked ? NotPermitted : Volume.ListExtentsAsync(offset, length, extents, most, cancellation);

    /// <inheritdoc cref="IVolume.ListChangesAsync"/>
    public ValueTask<ResultCode> ListChangesAsync(
        long offset,
        long length,
        VolumeSnapshot since,
        List<VolumeExtent> changes,
        CancellationToken cancellation = default
    ) => IsRevoked ? NotPermitted : Volume.ListChangesAsync(offset, length, since, changes, cancellation);

    /// <inheritdoc cref="IVolume.MemoryForExtents"/>
    public long MemoryForExtents(long length) => Volume.MemoryForExtents(length);

    /// <summary>Counts a request that has ended, for metrics, bills, <c>volume top</c> and guarantees. One request of
    /// a protocol may have been several calls.</summary>
    /// <param name="operation">What was asked for.</param>
    /// <param name="bytes">The length of its range.</param>
    /// <param name="result">Its outcome.</param>
    /// <param name="took">The time from its start to its outcome.</param>
    /// <param name="isTransfer">False if the range's bytes did not travel between client and gateway, as in a copy or
    /// a verification. They are not billed then.</param>
    public void Count(VolumeOperation operation, long bytes, ResultCode result, TimeSpan took, bool isTransfer = true)
    {
        _meter?.Count(operation, isTransfer ? bytes : 0, result, took);
        if (result == ResultCode.NoSpace)
        {
            Warnings?.OnRefused(Info);
        }

        if (operation == VolumeOperation.Read)
        {
            _open?.Load.NoteRead(bytes, took);
        }
        else if (operation != VolumeOperation.Other)
        {
            _open?.Load.NoteWrite(operation == VolumeOperation.Write ? bytes : 0, took);
        }
    }

    /// <summary>Serving the client has thrown an unexpected exception, so the volume's state in memory cannot be
    /// trusted. All its sessions get <see cref="Failed"/>.</summary>
    /// <returns>False if failures are not contained: then the caller has to report it.</returns>
    public bool TryReportFailure(Exception failure)
    {
        if (_open?.Volume.Failures is not { AreContained: true } failures)
        {
            return false;
        }

        failures.Report(failure);
        return true;
    }

    /// <summary>Ends a new session if it has joined a volume that was fenced under other clients, who keep it open.
    /// </summary>
    /// <returns>True if it has. The next session then gets the volume opened anew.</returns>
    public bool EndIfFencedBefore()
    {
        if (!HasLostLock)
        {
            return false;
        }

        _open!.Volume.Lose();
        Dispose();
        return true;
    }

    /// <summary>The connection is gone, and nobody waits for the answers to its requests.</summary>
    public void HangUp()
    {
        HasHungUp = true;
        (Volume as UnlistedVolume)?.Release();
        _open?.OnHungUp();
    }

    /// <summary>Ends the session, after its last request has ended.</summary>
    /// <returns>When the lock is given up, if this was the volume's last session.</returns>
    public Task CloseAsync()
    {
        Dispose();
        return _open is { Entry.IsWritten: true, Closing: { } closing } ? closing : Task.CompletedTask;
    }

    /// <summary>Ends the session, after its last request has ended. Does nothing the second time.</summary>
    public void Dispose()
    {
        if (_leave is { } leave)
        {
            _leave = null;
            _writers?.Leave();
            _meter?.AddClients(-1);
            leave(this);
        }
    }

    /// <summary>Raises <see cref="ReconnectAsked"/>.</summary>
    internal void AskToReconnect()
    {
        WasAskedToReconnect = true;
        ReconnectAsked?.Invoke();
    }

    /// <summary>Raises <see cref="Failed"/>.</summary>
    internal void Fail() => Failed?.Invoke();

    /// <summary>The volume's header was read again.</summary>
    internal void OnHeaderRead(bool wasResized)
    {
        if (IsDetached)
        {
            return; // for good: a later attachment is for a new connection
        }

        _byAttachments = _open!.AccessOf(Client);
        if (IsDetached)
        {
            Revoked?.Invoke(Info.Attachments.Refusal(Info.Name, Client.Names).Message);
        }
        else if (wasResized)
        {
            Resized?.Invoke(Size);
        }
    }

    /// <summary>Shuts the client out for good, and raises <see cref="Revoked"/>.</summary>
    internal void Revoke(string reason)
    {
        if (!IsDetached)
        {
            _byAttachments = Access.None;
            if (!HasEnded)
            {
                Revoked?.Invoke(reason);
            }

            // Only after the connection has ended: a client repeats the requests of a broken connection, but it would
            // hand their refusal to its guest as an I/O error.
            (Volume as UnlistedVolume)?.Release();
        }
    }

    private bool AdmitWrite()
    {
        if (Allowed != Access.All)
        {
            return false;
        }

        if (!HasWritten)
        {
            HasWritten = true;
            _open?.LateWrites.OnFirstWrite(this);
            _writers = IsVhostGuest || HasEnded || _open is null ? null : OtherWriters.Join(_open.Volume);
        }

        return true;
    }

    private async Task FollowAsync(PendingEntry pending, UnlistedVolume unlisted)
    {
        if (await pending.Refusal is { } reason)
        {
            Revoke(reason);
        }

        unlisted.Release();
        await unlisted.WhenPassedOnAsync();
        Volume = _open!.Served;
    }

    private void Judge(VolumeRights rights)
    {
        _judgedBy = rights.Map;
        if (_byRights != Access.None)
        {
            Access access = rights.AccessOf(_principal, Info);
            _byRights = access is Access.None or Access.All ? access : Access.Read;
            if (access == Access.None)
            {
                Revoked?.Invoke($"{_principal.Name} may no longer use volume {Info.Name}");
            }
        }
    }
}
