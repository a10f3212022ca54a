using Storage.Block;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Volumes;

/// <summary>
/// Acknowledges writes while they are on their way, as a disk with a volatile cache does, if the volume's header asks
/// for that. Writes are sent at once, so a flush waits for one round trip; what touches one that is on its way waits
/// for it. A guest that has never flushed may not know of caches, and gets none.
/// </summary>
public sealed class WriteBackVolume : VolumeLayer
{
    private readonly UnflushedWrites _unflushed;
    private readonly UnflushedMark _mark;
    private Task _line = Task.CompletedTask; // until the last change that had to wait is sent
    private bool _guestFlushes;
    private bool _isSuspended;

    /// <summary>Creates the layer.</summary>
    /// <param name="below">The volume that it stands before.</param>
    /// <param name="image">The volume below all layers, entered as open.</param>
    /// <param name="gateway">Who has entered it.</param>
    public WriteBackVolume(IVolume below, Volume image, VolumeGateway gateway)
        : base(below)
    {
        _unflushed = new UnflushedWrites(below, gateway.CacheMemory, image.Failures);
        _mark = new UnflushedMark(image, gateway, _unflushed);
    }

    /// <inheritdoc/>
    public override bool HasUnflushedWrites => _unflushed.Any;

    /// <inheritdoc/>
    public override ValueTask<ResultCode> ReadAsync(
        long offset,
        int length,
        VolumeRead into,
        CancellationToken cancellation = default
    ) =>
        _unflushed.Touch(offset, length)
            ? ReadLaterAsync(offset, length, into, cancellation)
            : Below.ReadAsync(offset, length, into, cancellation);

    /// <summary>Writes a range.</summary>
    /// <param name="offset">First byte.</param>
    /// <param name="data">The bytes; their buffer is not to be changed any more, only released.</param>
    /// <param name="cancellation">Gives up, unless the write is acknowledged at once.</param>
    /// <returns>The outcome; the data is durable then unless <see cref="HasUnflushedWrites"/>.</returns>
    public override ValueTask<ResultCode> WriteAsync(
        long offset,
        BufferSegment data,
        CancellationToken cancellation = default
    ) =>
        _line.IsCompleted && !_unflushed.Touch(offset, data.Length)
            ? Write(offset, data, cancellation)
            : WriteLaterAsync(offset, data, cancellation);

    /// <inheritdoc/>
    public override ValueTask<ResultCode> ZeroAsync(
        long offset,
        long length,
        bool keepAllocated = false,
        CancellationToken cancellation = default
    ) => ChangeInTurnAsync(offset, length, () => Below.ZeroAsync(offset, length, keepAllocated, cancellation));

    /// <inheritdoc/>
    public override ValueTask<ResultCode> DiscardAsync(
        long offset,
        long length,
        CancellationToken cancellation = default
    ) => ChangeInTurnAsync(offset, length, () => Below.DiscardAsync(offset, length, cancellation));

    /// <inheritdoc/>
    public override async ValueTask<ResultCode> ListExtentsAsync(
        long offset,
        long length,
        List<VolumeExtent> extents,
        int most,
        CancellationToken cancellation = default
    ) =>
        await _unflushed.SettleAsync(offset, length) == ResultCode.Ok
            ? await Below.ListExtentsAsync(offset, length, extents, most, cancellation)
            : ResultCode.IoError;

    /// <inheritdoc/>
    public override async ValueTask<ResultCode> ListChangesAsync(
        long offset,
        long length,
        VolumeSnapshot since,
        List<VolumeExtent> changes,
        CancellationToken cancellation = default
    ) =>
        await _unflushed.SettleAsync(offset, length) == ResultCode.Ok
            ? await Below.ListChangesAsync(offset, length, since, changes, cancellation)
            : ResultCode.IoError;

    /// <summary>Waits until every write that was acknowledged is durable on all copies.</summary>
    /// <returns>Ok, or why one is not; the next flush tries again.</returns>
    public override ValueTask<ResultCode> FlushAsync()
    {
        _guestFlushes = !_isSuspended;
        return _unflushed.Any ? _unflushed.SettleAsync() : Below.FlushAsync();
    }

    /// <summary>Acknowledges no write early until <see cref="Resume"/>, and makes durable those that were. The mark in
    /// the header goes by itself, as it does when the guest stops writing. Writes that were not acknowledged yet are
    /// not waited for.</summary>
    /// <returns>Ok, or why a write is not durable.</returns>
    public ValueTask<ResultCode> SuspendAsync()
    {
        (_isSuspended, _guestFlushes) = (true, false);
        return _unflushed.SettleAsync();
    }

    /// <summary>Caches again from the guest's next flush on.</summary>
    public void Resume() => _isSuspended = false;

    /// <summary>No request comes any more: makes all durable, or leaves the header saying that it is not.</summary>
    public async ValueTask CloseAsync()
    {
        await _mark.CloseAsync();
        await _unflushed.AbandonAsync();
    }

    private ValueTask<ResultCode> Write(long offset, BufferSegment data, CancellationToken cancellation) =>
        _guestFlushes && _mark.Use() && offset >= 0 && offset <= Size - data.Length && _unflushed.TryAdd(offset, data)
            ? new ValueTask<ResultCode>(ResultCode.Ok)
            : Below.WriteAsync(offset, data, cancellation);

    private async ValueTask<ResultCode> ReadLaterAsync(
        long offset,
        int length,
        VolumeRead into,
        CancellationToken cancellation
    ) =>
        await _unflushed.SettleAsync(offset, length) switch
        {
            ResultCode.Ok => await Below.ReadAsync(offset, length, into, cancellation),
            ResultCode.NoSpace => ResultCode.NoSpace, // so the protocol knows that a repetition can succeed
            _ => ResultCode.IoError,
        };

    private async ValueTask<ResultCode> WriteLaterAsync(long offset, BufferSegment data, CancellationToken cancellation)
    {
        data.Buffer?.Retain();
        try
        {
            return await ChangeInTurnAsync(offset, data.Length, () => Write(offset, data, cancellation));
        }
        finally
        {
            data.Buffer?.Release();
        }
    }

    // Changes go below in the order in which they came.
    private async ValueTask<ResultCode> ChangeInTurnAsync(long offset, long length, Func<ValueTask<ResultCode>> send)
    {
        Task before = _line;
        var sent = new TaskCompletionSource();
        _line = sent.Task;
        Task<ResultCode> change;
        try
        {
            await before;
            ResultCode settled = await _unflushed.SettleAsync(offset, length);
            change = settled == ResultCode.Ok ? send().AsTask() : Task.FromResult(settled);
        }
        finally
        {
            sent.SetResult();
        }

        return await change;
    }
}
