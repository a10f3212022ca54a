using Storage.Messaging;
using Storage.Reactor;
using Storage.Volumes;

namespace Storage.Block;

/// <summary>
/// An open volume: a disk of so many bytes, read and written in ranges of any alignment, or as a stream. Every member
/// may be called from any thread, several at a time. A write is on all copies' disks when its task completes; there is
/// no cache to lose.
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
    private readonly SharedVolume _shared;
    private readonly Volume _volume;
    private int _closed;

    internal StorageVolume(ClusterVolumes volumes, SharedVolume shared)
    {
        _volumes = volumes;
        _shared = shared;
        _volume = shared.Volume!;
    }

    /// <summary>Its name, with the snapshot if it is one.</summary>
    public VolumeName Name =>
        _volume.Info.Snapshot is { } snapshot ? _volume.Info.Name with { Snapshot = snapshot.Name } : _volume.Info.Name;

    /// <summary>Bytes.</summary>
    public long Size => _volume.Size;

    /// <summary>Whether it is a snapshot.</summary>
    public bool IsReadOnly => _volume.IsReadOnly;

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
            await RunAsync("read", from, count, () => _volume.ReadAsync(from, count, read, cancellation))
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
                await RunAsync("write", from, count, () =>
                        _volume.WriteAsync(from, buffer.Slice(0, count), cancellation)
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
        return RunAsync("discard", offset, length, () => _volume.ZeroAsync(offset, length, false, cancellation));
    }

    /// <summary>Waits for the writes that were issued before. Those that have completed are durable already.</summary>
    /// <returns>When they are done; one that fails says so itself.</returns>
    public Task FlushAsync() => RunAsync("flush", 0, Size, _volume.FlushAsync);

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
            await RunAsync("list what is written of", offset, length, () =>
                    _volume.ListExtentsAsync(offset, length, extents, cancellation)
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
            await _volumes.CloseAsync(_shared).ConfigureAwait(false);
        }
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

    private async Task RunAsync(string action, long offset, long length, Func<ValueTask<ResultCode>> request)
    {
        ObjectDisposedException.ThrowIf(_closed != 0, this);
        ResultCode result = await _volumes.RunAsync(_ => request()).ConfigureAwait(false);
        if (result != ResultCode.Ok)
        {
            (VolumeProblem problem, string reason) = Explain(result);
            throw new VolumeException(
                problem,
                $"cannot {action} {length} bytes at {offset} of volume {Name}: {reason}"
            );
        }
    }

    private (VolumeProblem Problem, string Reason) Explain(ResultCode result) =>
        result switch
        {
            _ when _volume.IsLost || result == ResultCode.Blocklisted => (
                VolumeProblem.Lost,
                "it was removed, or another program took it over, as this one showed no sign of life; open it again"
            ),
            ResultCode.NoSpace => (
                VolumeProblem.Full,
                "the cluster or a disk is full, or the pool is at its quota; the write may be repeated"
            ),
            ResultCode.NotPermitted => (VolumeProblem.Invalid, "a snapshot cannot be changed"),
            ResultCode.IoError => (
                VolumeProblem.Unreadable,
                "no copy of it can be read; 'storage health --detail' tells more"
            ),
            _ => (VolumeProblem.Invalid, $"{result} ({(int)result})"),
        };
}
