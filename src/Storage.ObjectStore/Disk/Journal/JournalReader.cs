using Storage.ObjectStore.Device;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>Reads the ring once, at a mount, from the last checkpoint's tail on.</summary>
internal sealed class JournalReader(IBlockDevice device, Superblock super, BufferPool pool, StoreState state)
{
    private const int BlockSize = StoreLimits.BlockSize;
    private long _head = state.TailPosition;
    private ulong _nextSequence = state.TailSequence;

    /// <summary>Reads on until a batch does not pass.</summary>
    /// <param name="batches">Gets them, each with a reference; those read before an error as well.</param>
    /// <returns>A task that completes on the loop.</returns>
    /// <exception cref="MalformedDataException">The disk lost acknowledged writes.</exception>
    /// <exception cref="IOException">The disk refuses.</exception>
    public async Task ReadAsync(List<JournalBatch> batches)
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
                await RefuseGapAsync();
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
        const int Step = 1 << 20;
        PageBuffer window = pool.Rent(Step);
        try
        {
            long end = Math.Min(_head + BufferPool.LargestBuffer + Step, state.TailPosition + super.RingLength);
            for (long position = _head / BlockSize * BlockSize; position < end; )
            {
                long at = position % super.RingLength;
                int length = (int)Math.Min(Math.Min(Step, end - position), super.RingLength - at);
                var io = new AwaitableCompletion();
                device.Read(super.RingOffset + at, window.Slice(0, length), io);
                DeviceResult.Check(await io.Task, length, "journal read");
                for (int i = 0; i < length; i += BlockSize)
                {
                    if (
                        JournalFormat.TryReadLater(
                            window.Span[i..length],
                            super.Store,
                            state.Epoch,
                            _nextSequence,
                            out ulong sequence
                        )
                    )
                    {
                        throw new MalformedDataException(
                            $"journal batch {_nextSequence} at offset "
                                + $"{super.RingOffset + (_head % super.RingLength)} of the "
                                + $"{(super.JournalId is null ? "block file" : "journal device")} is damaged, "
                                + $"but batch {sequence} after it is there: "
                                + "the disk lost acknowledged writes. The store is left as it is; make the OSD anew "
                                + "on a good disk and let it be filled from the other copies."
                        );
                    }
                }

                position += length;
            }
        }
        finally
        {
            window.Release();
        }
    }

    private async Task<JournalBatch?> ReadBatchAsync(long position)
    {
        long at = position % super.RingLength;
        PageBuffer header = pool.Rent(BlockSize);
        ulong epoch;
        int length;
        try
        {
            var io = new AwaitableCompletion();
            device.Read(super.RingOffset + at, header.Slice(0, BlockSize), io);
            DeviceResult.Check(await io.Task, BlockSize, "journal read");
            if (
                !JournalFormat.TryReadHeader(header.Span, super.Store, _nextSequence, out epoch, out length)
                || (_nextSequence >= state.EpochStart ? epoch != state.Epoch : epoch >= state.Epoch)
            )
            {
                return null;
            }
        }
        finally
        {
            header.Release();
        }

        var batch = new JournalBatch(pool.Rent(length)) { Length = length, Position = position };
        if (at + batch.PaddedLength > super.RingLength)
        {
            batch.Release();
            return null;
        }

        var body = new AwaitableCompletion();
        device.Read(super.RingOffset + at, batch.Slice(batch.PaddedLength), body);
        int result = await body.Task;
        if (result != batch.PaddedLength || !JournalFormat.TryComplete(batch.Span[..length], batch))
        {
            batch.Release();
            DeviceResult.Check(Math.Min(result, 0), 0, "journal read");
            return null;
        }

        return batch;
    }
}
