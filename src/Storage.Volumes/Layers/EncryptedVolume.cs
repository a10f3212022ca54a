using System.Runtime.CompilerServices;
using Storage.Block;
using Storage.Invariants;
using Storage.Luks;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Volumes;

/// <summary>
/// The data of a LUKS2 container that a volume holds. What goes below is encrypted, so neither OSDs nor the network see
/// plain text. A sector that was never written, or was discarded, is stored as zeroes and reads as zeroes; no encrypted
/// sector looks like that. Zeroes that a client writes are encrypted as data is: whoever opens a copy of the container
/// with another program finds them.
/// </summary>
public sealed class EncryptedVolume : IVolume, IDisposable
{
    /// <summary>Sectors' numbers count pieces of so many bytes.</summary>
    internal const int NumberedBytes = 512;

    private const int ZeroesAtOnce = 16;

    private readonly IVolume _below;
    private readonly LockPins? _pins;
    private readonly IEncryptsOnSending? _helped; // the volume below, if other loops may send its writes
    private readonly SectorCipher _cipher;
    private readonly long _dataOffset;
    private readonly int _sector;
    private readonly Stack<VolumeRead> _reads = new();

    // Sectors of which a part is being written: nobody else writes to them meanwhile.
    private readonly Dictionary<long, TaskCompletionSource> _parts = [];

    // Changes that reach the volume below in several steps, so that a flush there does not wait for all of them.
    private readonly List<Task> _inSteps = [];
    private bool _isDisposed;

    /// <summary>Creates the layer.</summary>
    /// <param name="below">The volume that holds the container.</param>
    /// <param name="header">The container's header.</param>
    /// <param name="key">The data's key.</param>
    /// <param name="exclusive">The lock of the volume below; null if nobody else can write to it.</param>
    public EncryptedVolume(IVolume below, LuksHeader header, ReadOnlySpan<byte> key, VolumeLock? exclusive = null)
    {
        _pins = exclusive?.Pins;
        _below = below;
        _helped = below is IEncryptsOnSending { HasHelpers: true } helped ? helped : null;
        _cipher = new SectorCipher(header, new XtsCipher(key));
        _dataOffset = header.DataOffset;
        _sector = header.SectorSize;
    }

    private EncryptedVolume(IVolume below, EncryptedVolume keyed) =>
        (_below, _cipher, _dataOffset, _sector) = (below, keyed._cipher, keyed._dataOffset, keyed._sector);

    /// <inheritdoc/>
    public VolumeInfo Info => _below.Info;

    /// <inheritdoc/>
    public long Size => Math.Max(0, (_below.Size - _dataOffset) & -_sector);

    /// <inheritdoc/>
    public bool IsReadOnly => _below.IsReadOnly;

    /// <inheritdoc/>
    public bool ZeroesFast => false;

    /// <inheritdoc/>
    public bool IsHoldingBack => _below.IsHoldingBack;

    /// <inheritdoc/>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<ResultCode> ReadAsync(
        long offset,
        int length,
        VolumeRead into,
        CancellationToken cancellation = default
    )
    {
        if (!IsWithin(offset, length))
        {
            return ResultCode.Invalid;
        }

        long first = Down(offset),
            end = Up(offset + length);
        VolumeRead stored = _reads.TryPop(out VolumeRead? pooled) ? pooled : new VolumeRead { Cipher = _cipher };
        ResultCode result = await _below.ReadAsync(_dataOffset + first, (int)(end - first), stored, cancellation);
        if (result == ResultCode.Ok)
        {
            long at = first;
            stored.CutOnlyAt(_sector);
            foreach (VolumePiece piece in stored.Pieces)
            {
                Add(piece, at, offset, offset + length, into);
                at += piece.Length;
            }
        }

        stored.Clear();
        _reads.Push(stored);
        return result;
    }

    /// <inheritdoc/>
    public ValueTask<ResultCode> WriteAsync(
        long offset,
        BufferSegment data,
        CancellationToken cancellation = default
    ) =>
        !IsWithin(offset, data.Length) ? new ValueTask<ResultCode>(ResultCode.Invalid)
        : _parts.Count == 0 && offset == Down(offset) && data.Length == Down(data.Length)
            ? WriteWhole(offset, data, cancellation)
        : TrackAsync(WriteInPartsAsync(offset, data, cancellation));

    /// <inheritdoc/>
    public ValueTask<ResultCode> WriteFromReserveAsync(long offset, BufferSegment data) =>
        IsWithin(offset, data.Length) && offset == Down(offset) && data.Length == Down(data.Length)
            ? WriteWhole(offset, data, default, usesReserve: true)
            : new(ResultCode.Invalid);

    /// <summary>Opens a snapshot of the same volume with this layer's key, which spares it the slow derivation from the
    /// passphrase. The result must not be disposed of, nor be used after this layer is.</summary>
    public IVolume OpenSnapshot(Volume snapshot) => new EncryptedVolume(snapshot, this);

    // Whole sectors, and what is left before and behind them.
    private async ValueTask<ResultCode> WriteInPartsAsync(
        long offset,
        BufferSegment data,
        CancellationToken cancellation
    )
    {
        long end = offset + data.Length,
            first = Math.Min(Up(offset), end),
            last = Math.Max(first, Down(end));
        data.Buffer?.Retain();
        try
        {
            ResultCode result =
                first > offset
                    ? await WritePartAsync(offset, data.Slice(0, (int)(first - offset)), cancellation)
                    : ResultCode.Ok;
            if (result == ResultCode.Ok && last > first)
            {
                await WaitForPartsAsync(first, last);
                result = await WriteWhole(first, data.Slice((int)(first - offset), (int)(last - first)), cancellation);
            }

            return result == ResultCode.Ok && end > last
                ? await WritePartAsync(last, data.Slice((int)(last - offset), (int)(end - last)), cancellation)
                : result;
        }
        finally
        {
            data.Buffer?.Release();
        }
    }

    /// <inheritdoc/>
    public ValueTask<ResultCode> ZeroAsync(
        long offset,
        long length,
        bool keepAllocated = false,
        CancellationToken cancellation = default
    ) => TrackAsync(WriteZeroesAsync(offset, length, cancellation));

    private async ValueTask<ResultCode> WriteZeroesAsync(long offset, long length, CancellationToken cancellation)
    {
        if (!IsWithin(offset, length))
        {
            return ResultCode.Invalid;
        }

        var writes = new List<Task<ResultCode>>(ZeroesAtOnce);
        for (long end = offset + length; offset < end; )
        {
            writes.Clear();
            while (offset < end && writes.Count < ZeroesAtOnce)
            {
                // Up to a multiple, so that all but the first are whole sectors.
                int piece = (int)
                    Math.Min(end - offset, Volume.Zeroes.Capacity - (offset & (Volume.Zeroes.Capacity - 1)));
                writes.Add(WriteAsync(offset, Volume.Zeroes.Slice(0, piece), cancellation).AsTask());
                offset += piece;
            }

            foreach (ResultCode result in await Task.WhenAll(writes))
            {
                if (result != ResultCode.Ok)
                {
                    return result;
                }
            }
        }

        return ResultCode.Ok;
    }

    /// <summary>Gives the space of whole sectors back; they read as zeroes from then on. What is left of others stays
    /// as it is.</summary>
    /// <param name="offset">First byte.</param>
    /// <param name="length">Bytes.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The outcome, when it is durable.</returns>
    public ValueTask<ResultCode> DiscardAsync(long offset, long length, CancellationToken cancellation = default) =>
        TrackAsync(DiscardSectorsAsync(offset, length, cancellation));

    private async ValueTask<ResultCode> DiscardSectorsAsync(long offset, long length, CancellationToken cancellation)
    {
        if (!IsWithin(offset, length))
        {
            return ResultCode.Invalid;
        }

        long first = Up(offset),
            end = Down(offset + length);
        if (first >= end)
        {
            return ResultCode.Ok;
        }

        await WaitForPartsAsync(first, end);
        return await _below.DiscardAsync(_dataOffset + first, end - first, cancellation);
    }

    /// <inheritdoc/>
    public async ValueTask<ResultCode> ListExtentsAsync(
        long offset,
        long length,
        List<VolumeExtent> extents,
        int most,
        CancellationToken cancellation = default
    )
    {
        if (!IsWithin(offset, length))
        {
            return ResultCode.Invalid;
        }

        ResultCode result = await _below.ListExtentsAsync(_dataOffset + offset, length, extents, most, cancellation);
        ToData(extents);
        return result;
    }

    /// <inheritdoc/>
    public async ValueTask<ResultCode> ListChangesAsync(
        long offset,
        long length,
        VolumeSnapshot since,
        List<VolumeExtent> changes,
        CancellationToken cancellation = default
    )
    {
        if (!IsWithin(offset, length))
        {
            return ResultCode.Invalid;
        }

        ResultCode result = await _below.ListChangesAsync(_dataOffset + offset, length, since, changes, cancellation);
        ToData(changes);
        return result;
    }

    /// <inheritdoc/>
    public long MemoryForExtents(long length) => _below.MemoryForExtents(length);

    /// <inheritdoc/>
    public ValueTask<ResultCode> FlushAsync() => _inSteps.Count == 0 ? _below.FlushAsync() : FlushLaterAsync();

    /// <summary>Forgets the key, as soon as the volume below has no request that needs it.</summary>
    public void Dispose()
    {
        if (!_isDisposed)
        {
            _isDisposed = true;
            _cipher.Release();
        }
    }

    private async ValueTask<ResultCode> TrackAsync(ValueTask<ResultCode> change)
    {
        Task<ResultCode> task = change.AsTask();
        _inSteps.Add(task);
        try
        {
            return await task;
        }
        finally
        {
            _inSteps.Remove(task);
        }
    }

    private async ValueTask<ResultCode> FlushLaterAsync()
    {
        // A change that fails says so itself.
        await Task.WhenAll(_inSteps)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        return await _below.FlushAsync();
    }

    private void ToData(List<VolumeExtent> extents)
    {
        for (int i = 0; i < extents.Count; i++)
        {
            extents[i] = extents[i] with { Offset = extents[i].Offset - _dataOffset };
        }
    }

    private long Down(long offset) => offset & -_sector;

    private long Up(long offset) => (offset + _sector - 1) & -_sector;

    private bool IsWithin(long offset, long length) =>
        offset >= 0 && length >= 0 && offset <= Size && length <= Size - offset;

    // Adds the part of a piece that was asked for.
    private void Add(VolumePiece piece, long at, long from, long to, VolumeRead into)
    {
        Invariant.Holds(at == Down(at) && piece.Length % _sector == 0);
        int skipped = (int)Math.Max(0, from - at),
            length = (int)Math.Min(piece.Length, to - at) - skipped;
        if (piece.IsDecrypted)
        {
            into.AddShared(piece.Data, skipped, length);
            return;
        }

        BufferSegment plain = _cipher.Decrypt(_dataOffset + at, piece.Data.Span);
        into.AddShared(plain, skipped, length);
        plain.Buffer?.Release();
    }

    private ValueTask<ResultCode> WriteWhole(
        long offset,
        BufferSegment data,
        CancellationToken cancellation,
        bool usesReserve = false
    )
    {
        if (_helped is not null && !usesReserve)
        {
            return _helped.WriteAsync(_dataOffset + offset, data, _cipher, cancellation);
        }

        PageBuffer secret = BufferPool.Shared.Rent(data.Length);
        _cipher.Encrypt(_dataOffset + offset, data.Span, secret.Span);
        BufferSegment stored = secret.Slice(0, data.Length);
        ValueTask<ResultCode> write = usesReserve
            ? _below.WriteFromReserveAsync(_dataOffset + offset, stored)
            : _below.WriteAsync(_dataOffset + offset, stored, cancellation);
        secret.Release(); // the volume holds it for as long as it needs it
        return write;
    }

    // A part of one sector: the rest is read and written again. The lock is pinned from before the read. Otherwise
    // another gateway could change the sector after the read, and this write would put the old rest back.
    private async ValueTask<ResultCode> WritePartAsync(long offset, BufferSegment data, CancellationToken cancellation)
    {
        long sector = Down(offset);
        await WaitForPartsAsync(sector, sector + _sector);
        var done = new TaskCompletionSource();
        _parts.Add(sector, done);
        var read = new VolumeRead();
        PageBuffer whole = BufferPool.Shared.Rent(_sector);
        LockPins? pinned = null;
        try
        {
            ResultCode result = _pins is null ? ResultCode.Ok : await _pins.PinAsync();
            if (result != ResultCode.Ok)
            {
                return result;
            }

            pinned = _pins;
            await _below.FlushAsync(); // of writes to this sector that came before
            result = await ReadAsync(sector, _sector, read, cancellation);
            if (result != ResultCode.Ok)
            {
                return result;
            }

            read.CopyTo(whole.Span);
            data.Span.CopyTo(whole.Span[(int)(offset - sector)..]);
            _cipher.Encrypt(_dataOffset + sector, whole.Span[.._sector], whole.Span);
            return await _below.WriteAsync(_dataOffset + sector, whole.Slice(0, _sector), cancellation);
        }
        finally
        {
            pinned?.Unpin();
            whole.Release();
            read.Clear();
            _parts.Remove(sector);
            done.SetResult();
        }
    }

    private async ValueTask WaitForPartsAsync(long from, long to)
    {
        while (_parts.FirstOrDefault(part => part.Key >= from && part.Key < to).Value is { } busy)
        {
            await busy.Task;
        }
    }
}
