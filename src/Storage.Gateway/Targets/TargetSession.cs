using Storage.Block;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>
/// One iSCSI session's or NVMe controller's use of a target. Each request waits until this gateway holds the volume's
/// lock, and is judged by the reservations then. Properties never take the lock. Offsets and lengths are in bytes. The
/// caller keeps a request's buffers until it has ended, and never changes those of a write. Used on the loop only.
/// </summary>
public sealed class TargetSession : IDisposable
{
    /// <summary>The most bytes that one compare-and-write may cover: 1 MiB.</summary>
    public const int LongestCompareAndWrite = 1 << 20;

    private readonly ExportedVolume _export;
    private readonly TargetHost _host;
    private readonly IDisposable _watch;
    private CancellationTokenSource _withdrawal = new();
    private long _toldSize;
    private bool _isRevoked;
    private bool _isDisposed;

    internal TargetSession(
        ExportedVolume export,
        VolumeSession volume,
        ITargetDirectory directory,
        (Target Target, TargetHost Host, Nexus Nexus) login
    )
    {
        (_export, Volume) = (export, volume);
        (Target, _host, Nexus) = login;
        _toldSize = Size;
        OptimizedPortal = export.Path.PortalFor(Target);
        Reservations = export.Reservations.Join(this);
        _watch = directory.Watch(Target, OnTargetChanged);
        volume.FollowsResize = true;
        volume.Resized += _ => OnResized();
        volume.Revoked += Revoke;
        volume.ReconnectAsked += EndPath;
        volume.Failed += Fail;
    }

    /// <summary>The volume has another size, which is given in bytes. Requests may use it from now on.</summary>
    public event Action<long>? Resized;

    /// <summary><see cref="OptimizedPortal"/> has changed, or a portal has come, gone, or changed its state.</summary>
    public event Action? PathsChanged;

    /// <summary>This path has ended: the volume is being moved, or the gateway was fenced or has been frozen. The
    /// connections are to be closed, and the host may connect again.</summary>
    public event Action? ReconnectAsked;

    /// <summary>The host may no longer use the target, for the reason given. The connections are to end.</summary>
    public event Action<string>? Revoked;

    /// <summary>The volume has failed. The connections are to end at once, since requests may never do so.</summary>
    public event Action? Failed;

    /// <summary>The target, as the directory last gave it.</summary>
    public Target Target { get; private set; }

    /// <summary>Who the session is to reservations.</summary>
    public Nexus Nexus { get; }

    /// <summary>The volume's reservations, and the notices about them that are due to this host.</summary>
    public HostReservations Reservations { get; }

    /// <summary>The id of the portal that the host should use. All gateways name the same one, within a second.
    /// </summary>
    public ushort OptimizedPortal { get; private set; }

    /// <summary>What the volume's header said when it was last read.</summary>
    public VolumeInfo Info => Volume.Info;

    /// <summary>The bytes that the host can use: the volume's whole blocks.</summary>
    public long Size => Volume.Size & -(long)Target.BlockSize;

    /// <summary>The host cannot write: the target, a snapshot, or the host's attachment allows only reading.</summary>
    public bool IsReadOnly => Target.IsReadOnly || Volume.IsReadOnly;

    /// <inheritdoc cref="VolumeSession.ZeroesFast"/>
    public bool ZeroesFast => Volume.ZeroesFast;

    /// <inheritdoc cref="VolumeSession.IsHoldingBack"/>
    public bool IsHoldingBack => Volume.IsHoldingBack;

    /// <summary><see cref="ReconnectAsked"/>, <see cref="Revoked"/> or <see cref="Failed"/> was raised, or
    /// <see cref="HangUp"/> was called. All further requests end with <see cref="TargetStatus.PathError"/>.</summary>
    public bool HasEnded { get; private set; }

    /// <inheritdoc cref="VolumeSession.WasCutOff"/>
    public bool WasCutOff { get; set; }

    /// <summary>The session below, which knows nothing of paths and reservations.</summary>
    internal VolumeSession Volume { get; }

    /// <summary>The host's name, as the target has it.</summary>
    internal string HostName => _host.Name;

    /// <summary>Is set by each request that needs the lock.</summary>
    internal bool IsBusy { get; set; }

    /// <summary>The volume's header does not list the host yet, so the host may only read.</summary>
    public bool IsUnlisted { get; internal set; }

    /// <summary>Is cancelled when the requests made so far are not to begin any more.</summary>
    internal CancellationToken Withdrawal => _withdrawal.Token;

    /// <summary>Reads a range into <paramref name="into"/>, which is empty before.</summary>
    public ValueTask<TargetOutcome> ReadAsync(long offset, int length, VolumeRead into) =>
        Prepare(TargetRequestKind.Read, offset, length).Submit(read: into);

    /// <summary>Writes a range. The data is durable when the outcome is Ok.</summary>
    public ValueTask<TargetOutcome> WriteAsync(long offset, BufferSegment data) =>
        Prepare(TargetRequestKind.Write, offset, data.Length).Submit(data);

    /// <summary>Makes a range read as zeroes. Its space is freed unless <paramref name="keepAllocated"/>.</summary>
    public ValueTask<TargetOutcome> ZeroAsync(long offset, long length, bool keepAllocated = false) =>
        Prepare(keepAllocated ? TargetRequestKind.ZeroAllocated : TargetRequestKind.Zero, offset, length).Submit();

    /// <summary>Gives the space of a range back. It reads as zeroes from then on, except that an encrypted volume
    /// keeps the sectors of 4 KiB that the range covers only in part.</summary>
    public ValueTask<TargetOutcome> DiscardAsync(long offset, long length) =>
        Prepare(TargetRequestKind.Discard, offset, length).Submit();

    /// <summary>Waits for the writes under way. Those that have ended are durable already.</summary>
    public ValueTask<TargetOutcome> FlushAsync() => Prepare(TargetRequestKind.Flush, 0, 0).Submit();

    /// <summary>Says which parts of a range hold data, as <see cref="IVolume.ListExtentsAsync"/> does.</summary>
    public ValueTask<TargetOutcome> ListExtentsAsync(long offset, long length, List<VolumeExtent> extents, int most) =>
        Prepare(TargetRequestKind.Extents, offset, length).Submit(extents: extents, most: most);

    /// <summary>Writes a range if it holds what is expected. No other change comes in between, through any gateway.
    /// </summary>
    /// <param name="offset">First byte.</param>
    /// <param name="expected">What the range has to hold; at most <see cref="LongestCompareAndWrite"/> bytes.</param>
    /// <param name="data">What to write, of the same length.</param>
    /// <returns>The outcome; <see cref="TargetStatus.OutOfRange"/> also if the lengths are not as stated.</returns>
    public ValueTask<TargetOutcome> CompareAndWriteAsync(long offset, BufferSegment expected, BufferSegment data) =>
        data.Length != expected.Length || data.Length > LongestCompareAndWrite
            ? new(new TargetOutcome(TargetStatus.OutOfRange))
            : Prepare(TargetRequestKind.CompareAndWrite, offset, data.Length).Submit(data, expected);

    /// <summary>Ends this session's requests that still wait for the lock, and its changes that wait for the volume's
    /// limits, with <see cref="TargetStatus.Aborted"/>.</summary>
    /// <returns>When those that had begun have ended too.</returns>
    public Task AbortAsync()
    {
        Task running = _export.Queue.WhenEndedAsync(this);
        EndWaiting(TargetStatus.Aborted);
        return running;
    }

    /// <inheritdoc cref="VolumeSession.MemoryForExtents"/>
    public long MemoryForExtents(long length) => Volume.MemoryForExtents(length);

    /// <summary>Counts a command that has ended, as <see cref="VolumeSession.Count"/> does. A miscompare and a conflict
    /// are answers that cluster software asks for, so they do not count as errors. A command that a reservation has
    /// refused is not billed either.</summary>
    public void Count(VolumeOperation operation, long bytes, TargetStatus status, TimeSpan took, bool isTransfer = true)
    {
        ResultCode result = status switch
        {
            TargetStatus.Ok or TargetStatus.Miscompare or TargetStatus.ReservationConflict => ResultCode.Ok,
            TargetStatus.ReadOnly => ResultCode.NotPermitted,
            TargetStatus.NoSpace => ResultCode.NoSpace,
            TargetStatus.OutOfRange => ResultCode.Invalid,
            _ => ResultCode.IoError,
        };
        operation = status == TargetStatus.ReservationConflict ? VolumeOperation.Other : operation;
        Volume.Count(operation, status == TargetStatus.Ok ? bytes : 0, result, took, isTransfer);
    }

    /// <inheritdoc cref="VolumeSession.TryReportFailure"/>
    public bool TryReportFailure(Exception failure) => Volume.TryReportFailure(failure);

    /// <summary>The connections are gone. Requests that have not begun never will: the host sends them again on
    /// another path.</summary>
    public void HangUp()
    {
        HasEnded = true;
        EndWaiting(TargetStatus.PathError);
        Volume.HangUp();
    }

    /// <summary>Ends the session, after its last request has ended. Does nothing the second time.</summary>
    public void Dispose()
    {
        if (!_isDisposed)
        {
            // The volume is not kept open for a host that this gateway has sent away.
            Volume.WasCutOff = WasCutOff && !_isRevoked && !Volume.WasAskedToReconnect;
            (_isDisposed, HasEnded) = (true, true);
            _watch.Dispose();
            Reservations.Dispose();
            _export.Leave(this);
            Volume.Dispose();
        }
    }

    /// <summary>Raises <see cref="ReconnectAsked"/>, unless the session has ended.</summary>
    internal void EndPath() => End(() => ReconnectAsked?.Invoke());

    /// <summary>Raises <see cref="PathsChanged"/> if another portal is optimized now, or if the portals have changed.
    /// </summary>
    /// <returns>Whether another portal is optimized.</returns>
    internal bool OnPathsChanged(bool havePortalsChanged)
    {
        ushort before = OptimizedPortal;
        OptimizedPortal = _export.Path.PortalFor(Target);
        if (!HasEnded && (havePortalsChanged || OptimizedPortal != before))
        {
            PathsChanged?.Invoke();
        }

        return OptimizedPortal != before;
    }

    /// <summary>Takes over the target as the directory has it now; null if it is gone.</summary>
    internal void OnTargetChanged(Target? now)
    {
        if (now is null || now.BlockSize != Target.BlockSize)
        {
            Revoke($"target {Target.Name} was removed");
        }
        else if (now.FindHost(_host.Name) is null)
        {
            Revoke($"host {_host.Name} may no longer use target {Target.Name}");
        }
        else
        {
            Target = now;
        }
    }

    private TargetRequest Prepare(TargetRequestKind kind, long offset, long length)
    {
        IsBusy = true;
        return _export.Queue.Rent().Prepare(this, kind, offset, length);
    }

    private void EndWaiting(TargetStatus status)
    {
        // The old source is not disposed of, since requests still hold its token. It has no timer.
        _withdrawal.Cancel();
        _withdrawal = new CancellationTokenSource();
        _export.Queue.EndWaiting(this, status);
        Volume.Open.Limits?.DropWithdrawn();
    }

    private void OnResized()
    {
        if (_toldSize != Size && !HasEnded)
        {
            _toldSize = Size;
            Resized?.Invoke(Size);
        }
    }

    // Also after another ending, since the protocol may still wait for requests.
    private void Fail()
    {
        HasEnded = true;
        Failed?.Invoke();
        EndWaiting(TargetStatus.PathError);
    }

    private void Revoke(string reason)
    {
        _isRevoked = true;
        End(() => Revoked?.Invoke(reason));
    }

    // The protocol hears first, so that it can drop the connection and need not answer the requests that wait.
    private void End(Action tell)
    {
        if (!HasEnded)
        {
            HasEnded = true;
            tell();
            EndWaiting(TargetStatus.PathError);
        }
    }
}
