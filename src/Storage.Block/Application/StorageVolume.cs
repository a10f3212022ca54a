using Storage.Gateway;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Block;

/// <summary>
/// An open volume: a disk of so many bytes, read and written in ranges of any alignment, or as a stream. Every member
/// may be called from any thread, several at a time. A write is on all copies' disks when its task completes; there is
/// no cache to lose. The limits of the volume and of its namespace hold as in a gateway.
/// </summary>
/// <remarks>
/// Each call may end with a <see cref="VolumeException"/>: <see cref="VolumeProblem.Full"/>,
/// <see cref="VolumeProblem.Lost"/> if another program has taken the volume over or it was removed,
/// <see cref="VolumeProblem.Unreadable"/>, or <see cref="VolumeProblem.Invalid"/> for a write to a snapshot. Calls wait
/// for as long as the cluster cannot serve them.
/// </remarks>
public sealed class StorageVolume : IAsyncDisposable
{
    private const int LongestPiece = 4 << 20;

    private readonly ClusterVolumes _volumes;
    private readonly VolumeSession _session;
    private int _closed;

    // Used on the loop only.
    private int _underWay;
    private bool _isEnding;
    private TaskCompletionSource? _drained;

    internal StorageVolume(ClusterVolumes volumes, VolumeSession session)
    {
        _volumes = volumes;
        _session = session;
    }

    /// <summary>Its name, with the snapshot if it is one.</summary>
    public VolumeName Name =>
        _session.Info.Snapshot is { } snapshot
            ? _session.Info.Name with
            {
                Snapshot = snapshot.Name,
            }
            : _session.Info.Name;

    /// <summary>Bytes.</summary>
    public long Size => _session.Size;

    /// <summary>Whether it is a snapshot, or is attached read-only.</summary>
    public bool IsReadOnly => _session.IsReadOnly;

    /// <summary>Reads a range.</summary>
    /// <param name="offset">First byte.</param>
    /// <param name="destination">Filled whole; what was never written, or was discarded, reads as zeroes.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>When it is filled.</returns>
    /// <exception cref="ArgumentOutOfRangeException">The range is not within the volume.</exception>
    public async Task ReadAsync(long offset, Memory<byte> destination, CancellationToken cancellation = default)
    {
        Check(offset, destination.Length);
        for (int done = 0, length; done < destination.Length; done += length)
        {
            length = Math.Min(destination.Length - done, LongestPiece);
            (long from, int count, var read) = (offset + done, length, new VolumeRead());
            await RunAsync("read", VolumeOperation.Read, from, count, () =>
                    UnlessGivenUpAsync(_session.ReadAsync(from, count, read, cancellation), cancellation)
                )
                .ConfigureAwait(false);
            read.CopyTo(destination.Span.Slice(done, length));
            read.Clear();
        }
    }

    /// <summary>Writes a range. A crash may leave a part of a long one written, never a mixture within 4 KiB.</summary>
    /// <param name="offset">First byte.</param>
    /// <param name="data">The bytes; not to be changed until the task completes.</param>
    /// <param name="cancellation">Gives up; what was written is then unknown.</param>
    /// <returns>When it is durable.</returns>
    /// <exception cref="ArgumentOutOfRangeException">The range is not within the volume.</exception>
    public async Task WriteAsync(long offset, ReadOnlyMemory<byte> data, CancellationToken cancellation = default)
    {
        Check(offset, data.Length);
        for (int done = 0, length; done < data.Length; done += length)
        {
            length = Math.Min(data.Length - done, LongestPiece);
            (long from, int count, PageBuffer buffer) = (offset + done, length, BufferPool.Shared.Rent(length));
            try
            {
                data.Span.Slice(done, length).CopyTo(buffer.Span);
                await RunAsync("write", VolumeOperation.Write, from, count, () =>
                        UnlessGivenUpAsync(
                            _session.WriteAsync(from, buffer.Slice(0, count), cancellation),
                            cancellation
                        )
                    )
                    .ConfigureAwait(false);
            }
            finally
            {
                buffer.Release();
            }
        }
    }

    /// <summary>Gives the space of a range back; it reads as zeroes from then on.</summary>
    /// <param name="offset">First byte.</param>
    /// <param name="length">Bytes.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>When it is durable.</returns>
    /// <exception cref="ArgumentOutOfRangeException">The range is not within the volume.</exception>
    public Task DiscardAsync(long offset, long length, CancellationToken cancellation = default)
    {
        Check(offset, length);
        return RunAsync("discard", VolumeOperation.Discard, offset, length, () =>
            UnlessGivenUpAsync(_session.ZeroAsync(offset, length, false, cancellation), cancellation)
        );
    }

    /// <summary>Waits for the writes that were issued before. Those that have completed are durable already.</summary>
    /// <returns>When they are done; one that fails says so itself.</returns>
    public Task FlushAsync() => RunAsync("flush", VolumeOperation.Other, 0, Size, _session.FlushIssuedAsync);

    /// <summary>Says which parts of a range hold data, for copies that leave out the rest.</summary>
    /// <param name="offset">First byte.</param>
    /// <param name="length">Bytes.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Ranges that cover it without gaps; neighbours differ in kind.</returns>
    /// <exception cref="ArgumentOutOfRangeException">The range is not within the volume.</exception>
    public async Task<IReadOnlyList<VolumeExtent>> ListExtentsAsync(
        long offset,
        long length,
        CancellationToken cancellation = default
    )
    {
        Check(offset, length);
        var extents = new List<VolumeExtent>();
        if (length > 0)
        {
            await RunAsync("list what is written of", VolumeOperation.Other, offset, length, () =>
                    _session.ListExtentsAsync(offset, length, extents, int.MaxValue, cancellation)
                )
                .ConfigureAwait(false);
        }

        return extents;
    }

    /// <summary>The volume as a stream of its size, from its first byte on; several at a time are possible. Each write
    /// goes to the cluster at once: put a <see cref="BufferedStream"/> around it for many small ones.</summary>
    /// <returns>The stream; closing it leaves the volume open.</returns>
    public Stream AsStream() => new VolumeStream(this);

    /// <summary>Lets writes under way end and closes the volume; another program may write to it then.</summary>
    /// <returns>When that is done.</returns>
    public async ValueTask DisposeAsync()
    {
        if (Interlocked.Exchange(ref _closed, 1) == 0)
        {
            await _volumes.CloseAsync(this).ConfigureAwait(false);
        }
    }

    /// <summary>Waits for the requests under way, and ends the session; called on the loop.</summary>
    internal async Task EndSessionAsync()
    {
        _isEnding = true;
        if (_underWay > 0)
        {
            await (_drained ??= new TaskCompletionSource()).Task.ConfigureAwait(true);
        }

        _session.HangUp(); // the limits may still hold requests whose callers have given up
        await _session.CloseAsync().ConfigureAwait(true);
    }

    private void Check(long offset, long length)
    {
        ObjectDisposedException.ThrowIf(_closed != 0, this);
        ArgumentOutOfRangeException.ThrowIfNegative(offset);
        ArgumentOutOfRangeException.ThrowIfNegative(length);
        if (offset > Size - length)
        {
            throw new ArgumentOutOfRangeException(
                nameof(offset),
                offset,
                $"{length} bytes from there end behind volume {Name}, which has {Size} bytes"
            );
        }
    }

    private async Task RunAsync(
        string action,
        VolumeOperation operation,
        long offset,
        long length,
        Func<ValueTask<ResultCode>> request
    )
    {
        ObjectDisposedException.ThrowIf(_closed != 0, this);
        ResultCode result = await _volumes.RunAsync(_ => CountAsync(operation, length, request)).ConfigureAwait(false);
        if (result != ResultCode.Ok)
        {
            (VolumeProblem problem, string reason) = Explain(result);
            throw new VolumeException(
                problem,
                $"cannot {action} {length} bytes at {offset} of volume {Name}: {reason}"
            );
        }
    }

    private async ValueTask<ResultCode> CountAsync(
        VolumeOperation operation,
        long length,
        Func<ValueTask<ResultCode>> request
    )
    {
        ObjectDisposedException.ThrowIf(_isEnding, this);
        TimeProvider time = _volumes.Store.Time;
        long began = time.GetTimestamp();
        _underWay++;
        try
        {
            ResultCode result = await request().ConfigureAwait(true);
            _session.Count(operation, length, result, time.GetElapsedTime(began));
            return result;
        }
        finally
        {
            if (--_underWay == 0)
            {
                _drained?.TrySetResult();
            }
        }
    }

    // A request that the limits hold back sees its token only when its turn comes, which may take minutes.
    private ValueTask<ResultCode> UnlessGivenUpAsync(ValueTask<ResultCode> request, CancellationToken cancellation) =>
        cancellation.CanBeCanceled && _session.IsHoldingBack ? new(request.AsTask().WaitAsync(cancellation)) : request;

    private (VolumeProblem Problem, string Reason) Explain(ResultCode result) =>
        result switch
        {
            _ when _session.IsRevoked => (VolumeProblem.Lost, "it was detached from this node by force"),
            _ when _session.IsLost || result == ResultCode.Blocklisted => (
                VolumeProblem.Lost,
                "it was removed or detached by force, or another program took it over, as this one showed no sign of "
                    + "life; open it again"
            ),
            ResultCode.NoSpace => (
                VolumeProblem.Full,
                "the cluster or a disk is full, or the pool is at its quota; the write may be repeated"
            ),
            ResultCode.NotPermitted => (
                VolumeProblem.Invalid,
                Name.Snapshot is not null ? "a snapshot cannot be changed"
                : IsReadOnly ? "it is attached read-only"
                : "this program's identity may not do that; 'storage auth caps' changes its rights"
            ),
            ResultCode.IoError => (
                VolumeProblem.Unreadable,
                "no copy of it can be read; 'storage health --detail' tells more"
            ),
            _ => (VolumeProblem.Invalid, $"{result} ({(int)result})"),
        };
}
