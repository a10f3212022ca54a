using Storage.Block;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>A volume as a client has it whom the header does not list yet. No forced detach could fence that client, so
/// its changes wait for the entry. Each of its reads counts only if no command has come before the read's end.
/// </summary>
/// <param name="served">The volume's top layer.</param>
/// <param name="watch">Notices commands.</param>
/// <param name="session">The client's session.</param>
internal sealed class UnlistedVolume(IVolume served, CommandWatch watch, VolumeSession session) : VolumeLayer(served)
{
    private readonly IVolume _served = served;
    private readonly TaskCompletionSource _released = new();
    private Task _line = Task.CompletedTask; // until the last change that has waited is passed on

    /// <summary>Ends the wait of all changes. They go on, unless the client was revoked or has hung up.</summary>
    public void Release() => _released.TrySetResult();

    /// <summary>Waits until every change so far has been passed on, or refused.</summary>
    public async Task WhenPassedOnAsync()
    {
        while (!_line.IsCompleted)
        {
            await _line;
        }
    }

    public override ValueTask<ResultCode> ReadAsync(
        long offset,
        int length,
        VolumeRead into,
        CancellationToken cancellation = default
    ) => ReadVerifiedAsync(() => _served.ReadAsync(offset, length, into, cancellation), into.Clear);

    public override ValueTask<ResultCode> ListExtentsAsync(
        long offset,
        long length,
        List<VolumeExtent> extents,
        int most,
        CancellationToken cancellation = default
    ) => ReadVerifiedAsync(() => _served.ListExtentsAsync(offset, length, extents, most, cancellation), extents.Clear);

    public override ValueTask<ResultCode> ListChangesAsync(
        long offset,
        long length,
        VolumeSnapshot since,
        List<VolumeExtent> changes,
        CancellationToken cancellation = default
    ) => ReadVerifiedAsync(() => _served.ListChangesAsync(offset, length, since, changes, cancellation), changes.Clear);

    public override async ValueTask<ResultCode> WriteAsync(
        long offset,
        BufferSegment data,
        CancellationToken cancellation = default
    )
    {
        data.Buffer?.Retain();
        try
        {
            return await ChangeLaterAsync(() => _served.WriteAsync(offset, data, cancellation));
        }
        finally
        {
            data.Buffer?.Release();
        }
    }

    public override ValueTask<ResultCode> ZeroAsync(
        long offset,
        long length,
        bool keepAllocated = false,
        CancellationToken cancellation = default
    ) => ChangeLaterAsync(() => _served.ZeroAsync(offset, length, keepAllocated, cancellation));

    public override ValueTask<ResultCode> DiscardAsync(
        long offset,
        long length,
        CancellationToken cancellation = default
    ) => ChangeLaterAsync(() => _served.DiscardAsync(offset, length, cancellation));

    public override async ValueTask<ResultCode> FlushAsync()
    {
        await _line;
        return await _served.FlushAsync();
    }

    // A client that has hung up may have repeated its changes elsewhere long ago, and have overwritten them since.
    private async ValueTask<ResultCode> ChangeLaterAsync(Func<ValueTask<ResultCode>> send)
    {
        Task before = _line;
        var sent = new TaskCompletionSource();
        _line = sent.Task;
        Task<ResultCode> change;
        try
        {
            await before;
            await (IsReadOnly ? Task.CompletedTask : _released.Task);
            change =
                session.IsReadOnly || session.HasHungUp ? Task.FromResult(ResultCode.NotPermitted) : send().AsTask();
        }
        finally
        {
            sent.SetResult();
        }

        return await change;
    }

    private async ValueTask<ResultCode> ReadVerifiedAsync(Func<ValueTask<ResultCode>> read, Action forget)
    {
        try
        {
            if (!await watch.VerifyAsync())
            {
                await _released.Task; // the other gateway gives its cache up when it sees the entry
            }

            ResultCode result = session.IsRevoked || session.HasHungUp ? ResultCode.NotPermitted : await read();
            await watch.VerifyAsync();
            return result;
        }
        catch (Exception e) when (e is VolumeException or Client.ObjectOperationException)
        {
            forget();
            session.Revoke(e.Message);
            return ResultCode.IoError;
        }
    }
}
