using Storage.ObjectStore.Device;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>Reads the ring once, at a mount, from the last checkpoint's tail on.</summary>
internal sealed class JournalReader(IBlockDevice device, Superblock super, BufferPool pool, StoreState state)
{
    private const int BlockSize = StoreLimits.BlockSize;
    private const int WindowBytes = 1 << 20; // a read for each batch would cost a hard disk a turn each
    private PageBuffer _window = null!;
    private long _windowAt; // in the ring
    private int _windowLength;
    private long _head = state.TailPosition;
    private ulong _nextSequence = state.TailSequence;

    /// <summary>Reads on until a batch does not pass.</summary>
    /// <param name="batches">Gets them, each with a reference; those read before an error as well.</param>
    /// <returns>A task that completes on the loop.</returns>
    /// <exception cref="MalformedDataException">The disk lost acknowledged writes.</exception>
    /// <exception cref="IOException">The disk refuses.</exception>
    public async Task ReadAsync(List<JournalBatch> batches)
    {
        _window = pool.Rent(WindowBytes);
        try
        {
            await ReadBatchesAsync(batches);
            await RefuseGapAsync();
        }
        finally
        {
            _window.Release();
        }
    }

    private async Task ReadBatchesAsync(List<JournalBatch> batches)
    {
        while (true)
        {
            JournalBatch? batch = await ReadBatchAsync(_head);
            if (batch is null && _head % super.RingLength != 0)
            {
                batch = await ReadBatchAsync((_head / super.RingLength + 1) * super.RingLength);
            }

            if (batch is null || batch.Position + batch.PaddedLength > state.TailPosition + super.RingLength)
            {
                batch?.Release();
                return;
            }

            batch.Durable = true;
            batches.Add(batch);
            _head = batch.Position + batch.PaddedLength;
            _nextSequence = batch.Sequence + 1;
        }
    }

    // Batches are written one after the other, so only the last one may be torn. A whole batch beyond the one that does
    // not pass proves that the disk damaged what had been acknowledged: starting without it would pass for an older,
    // sound copy.
    private async Task RefuseGapAsync()
    {
        long end = Math.Min(_head + BufferPool.LargestBuffer + WindowBytes, state.TailPosition + super.RingLength);
        for (long position = _head / BlockSize * BlockSize; position < end; position += BlockSize)
        {
            BufferSegment rest = await ReadFromAsync(position % super.RingLength);
            if (
                JournalFormat.TryReadLater(
                    rest.Span,
                    super.Store,
                    state.Epoch,
                    _nextSequence,
                    out ulong sequence,
                    out ulong epoch
                )
            )
            {
                // A start writes no batch before the database has its epoch.
                if (epoch > state.Epoch)
                {
                    throw new MalformedDataException(
                        $"the database is stale: it was last used at start {state.Epoch} of this store, but the "
                            + $"journal has writes of start {epoch}. The store is left as it is. Put the current "
                            + "database back, or make the OSD anew and let it be filled from the other copies."
                    );
                }

                throw new MalformedDataException(
                    $"journal batch {_nextSequence} at offset {super.RingOffset + (_head % super.RingLength)} of the "
                        + $"{(super.JournalId is null ? "block file" : "journal device")} is damaged, "
                        + $"but batch {sequence} after it is there: "
                        + "the disk lost acknowledged writes. The store is left as it is; make the OSD anew "
                        + "on a good disk and let it be filled from the other copies."
                );
            }
        }
    }

    private async ValueTask<JournalBatch?> ReadBatchAsync(long position)
    {
        long at = position % super.RingLength;
        BufferSegment header = await ReadFromAsync(at);
        if (
            !JournalFormat.TryReadHeader(header.Span, super.Store, _nextSequence, out ulong epoch, out int length)
            || (_nextSequence >= state.EpochStart ? epoch != state.Epoch : epoch >= state.Epoch)
            || at + length > super.RingLength
        )
        {
            return null;
        }

        var batch = new JournalBatch(pool.Rent(length)) { Length = length, Position = position };
        bool isWhole = false;
        try
        {
            for (int done = 0; done < length; )
            {
                BufferSegment rest = await ReadFromAsync(at + done);
                int count = Math.Min(rest.Length, length - done);
                rest.Span[..count].CopyTo(batch.Span[done..]);
                done += count;
            }

            isWhole = JournalFormat.TryComplete(batch.Span[..length], batch);
            return isWhole ? batch : null;
        }
        finally
        {
            if (!isWhole)
            {
                batch.Release();
            }
        }
    }

    /// <summary>Bytes of the ring from a block's beginning on: at least that block. Valid until the next
    /// call.</summary>
    private async ValueTask<BufferSegment> ReadFromAsync(long at)
    {
        if (at < _windowAt || at >= _windowAt + _windowLength)
        {
            (_windowAt, _windowLength) = (at, (int)Math.Min(WindowBytes, super.RingLength - at));
            var io = new AwaitableCompletion();
            device.Read(super.RingOffset + at, _window.Slice(0, _windowLength), io);
            DeviceResult.Check(await io.Task, _windowLength, "journal read");
        }

        return _window.Slice((int)(at - _windowAt), _windowLength - (int)(at - _windowAt));
    }
}
