using Storage.Reactor;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// Reads the ring once, at a mount, from the last checkpoint's tail on. Batches are written one after the other, so a
/// crash can tear only the last one. A damaged batch that another one follows had been confirmed.
/// </summary>
internal sealed class JournalReader(
    RingWindow ring,
    Superblock super,
    BufferPool pool,
    StoreState state,
    SideWriteCheck sideWrites
)
{
    private const int BlockSize = StoreLimits.BlockSize;
    private const long SearchedBytes = BufferPool.LargestBuffer + RingWindow.Bytes;

    // More batches from later places than this, with none of this turn between them, are a later turn of the ring.
    private const int MostMisdirected = 3;

    private long _head = state.TailPosition;
    private ulong _nextSequence = state.TailSequence;
    private ulong _nextTransaction = state.LastTransaction + 1;
    private ulong _unusable; // the sequence of a batch that was written whole, and whose steps are damaged

    // A batch that does not fit before the ring's end lies at its start.
    private long NextTurn => (_head + super.RingLength - 1) / super.RingLength * super.RingLength;

    /// <summary>Reads all batches whose transactions can be applied in order.</summary>
    /// <param name="batches">Gets them, each with a reference; those read before an error as well.</param>
    /// <returns>The damage that this mount and earlier ones have found; completes on the loop.</returns>
    /// <exception cref="MalformedDataException">The database is older than the journal.</exception>
    /// <exception cref="IOException">The disk refuses.</exception>
    public async Task<JournalDamage> ReadAsync(List<JournalBatch> batches)
    {
        (JournalDamage damage, ulong mount) = (state.Damage, state.Epoch + 1);
        await ReadRunAsync(batches);
        bool isCut = false;
        while (await TrySkipGapAsync())
        {
            // The journal goes on behind a gap only if the checkpoint has the transactions that were in the gap.
            damage = damage with { RottenAt = mount };
            isCut = !await ReadRunAsync(batches);
        }

        if (isCut || _unusable == _nextSequence)
        {
            return damage with { RottenAt = mount, CutAt = mount };
        }

        if (
            batches is [.., var last]
            && last.LastTransaction > state.LastTransaction
            && (last.Damage is { MayBeTorn: true } || await HasTornSideWritesAsync(last))
        )
        {
            // If it is torn, applying it would replace sound blocks by damaged ones.
            batches.RemoveAt(batches.Count - 1);
            last.Release();
            damage = damage with { TornAt = mount };
        }
        else if (await IsBegunAsync(_head) || await IsBegunAsync(NextTurn))
        {
            damage = damage with { TornAt = mount };
        }
        else if (batches.Count == 0 && !await HasBatchBeforeTailAsync())
        {
            // The ring was wiped, or the device is older than the database.
            damage = damage with { TornAt = mount, RottenAt = mount };
        }

        return batches.Exists(batch => batch.Damage is not null) ? damage with { RottenAt = mount } : damage;
    }

    // Reads on until a batch does not pass. Returns whether it has taken any.
    private async Task<bool> ReadRunAsync(List<JournalBatch> batches)
    {
        int before = batches.Count;
        while ((await ReadBatchAsync(_head) ?? await ReadBatchAsync(NextTurn)) is { } batch)
        {
            if (
                batch.Position + batch.PaddedLength > state.TailPosition + super.RingLength
                || batch.FirstTransaction > _nextTransaction
            )
            {
                batch.Release();
                break;
            }

            batch.Durable = true;
            batches.Add(batch);
            _head = batch.Position + batch.PaddedLength;
            _nextSequence = batch.Sequence + 1;
            _nextTransaction = Math.Max(_nextTransaction, batch.LastTransaction + 1);
        }

        return batches.Count > before;
    }

    // Moves on to the first batch that was written after the one that does not pass.
    private async Task<bool> TrySkipGapAsync()
    {
        long end = Math.Min(_head + SearchedBytes, state.TailPosition + super.RingLength);
        int misplaced = 0;
        for (long position = _head; position < end; position += BlockSize)
        {
            BufferSegment rest = await ring.ReadFromAsync(position);
            if (
                !JournalFormat.TryReadLater(
                    rest.Span,
                    super.Store,
                    state.Epoch,
                    _nextSequence,
                    out ulong sequence,
                    out ulong epoch
                )
            )
            {
                continue;
            }

            // A start writes no batch before the database has its epoch, and each batch takes a block at least.
            if (epoch == state.Epoch && sequence - _nextSequence <= (ulong)(position - _head) / BlockSize)
            {
                (_head, _nextSequence) = (position, sequence);
                return true;
            }

            // The numbers prove nothing if they are damaged, or if they belong to a write that the disk has misdirected
            // from a later place in this turn of the ring.
            if (await ReadBatchAsync(position, sequence, found => found == epoch) is { } batch)
            {
                batch.Release();
                if (
                    epoch > state.Epoch
                    || ++misplaced > MostMisdirected
                    || (await IsFollowedAsync(batch) && await HasLappedTailAsync(batch))
                )
                {
                    throw StaleDatabase(epoch);
                }
            }
        }

        return false;
    }

    private MalformedDataException StaleDatabase(ulong found) =>
        new(
            $"the database is stale: it was last used at start {state.Epoch} of this store, but the journal has "
                + $"{(found > state.Epoch ? $"writes of start {found}" : "much later writes")}. The store is left as "
                + "it is. Put the current database back, or make the OSD anew and let it be filled from the other "
                + "copies."
        );

    // Even a single wrong bit counts: an unwritten unit may hold an earlier version of the very same block.
    private async Task<bool> HasTornSideWritesAsync(JournalBatch last) =>
        !await HasNextHeaderAsync(_head)
        && !await HasNextHeaderAsync(NextTurn)
        && !await sideWrites.AreWholeAsync(last);

    private async Task<bool> HasNextHeaderAsync(long position)
    {
        BufferSegment header = await ring.ReadFromAsync(position);
        return JournalFormat.TryReadHeader(header.Span, super.Store, _nextSequence, out ulong epoch, out _)
            && epoch == state.Epoch;
    }

    private async ValueTask<bool> IsFollowedAsync(JournalBatch batch) =>
        await HasHeaderAsync(batch.Position + batch.PaddedLength, batch.Sequence + 1)
        || await HasHeaderAsync(0, batch.Sequence + 1);

    // Whether the batch lies where the journal puts it behind its predecessor, and that one began before the tail.
    private async Task<bool> HasLappedTailAsync(JournalBatch batch)
    {
        long mostSkipped = batch.Position % super.RingLength == 0 ? batch.PaddedLength - BlockSize : 0;
        long first = batch.Position - Math.Min(BufferPool.LargestBuffer + mostSkipped, super.RingLength);
        for (long position = first; position < state.TailPosition; position += BlockSize)
        {
            BufferSegment header = await ring.ReadFromAsync(position + super.RingLength); // it may be negative
            if (JournalFormat.TryReadHeader(header.Span, super.Store, batch.Sequence - 1, out _, out int length))
            {
                long skipped = batch.Position - position - ((length + BlockSize - 1) / BlockSize * BlockSize);
                if (skipped >= 0 && skipped <= mostSkipped)
                {
                    return true;
                }
            }
        }

        return false;
    }

    private async Task<bool> IsBegunAsync(long position)
    {
        BufferSegment header = await ring.ReadFromAsync(position);
        return ring.IsUnreadable(position)
            || JournalFormat.Resembles(header.Span, super.Store, state.Epoch, _nextSequence, _nextTransaction);
    }

    private async Task<bool> HasBatchBeforeTailAsync()
    {
        long first = Math.Max(0, state.TailPosition - Math.Min(SearchedBytes, super.RingLength));
        for (long position = state.TailPosition - BlockSize; position >= first; position -= BlockSize)
        {
            if (await HasHeaderAsync(position, state.TailSequence - 1))
            {
                return true;
            }
        }

        return state.TailPosition == 0;
    }

    private async ValueTask<bool> HasHeaderAsync(long position, ulong sequence) =>
        JournalFormat.TryReadHeader((await ring.ReadFromAsync(position)).Span, super.Store, sequence, out _, out _);

    private ValueTask<JournalBatch?> ReadBatchAsync(long position) =>
        ReadBatchAsync(position, _nextSequence, epoch =>
            _nextSequence >= state.EpochStart ? epoch == state.Epoch : epoch < state.Epoch
        );

    private async ValueTask<JournalBatch?> ReadBatchAsync(long position, ulong sequence, Predicate<ulong> isEpoch)
    {
        BufferSegment header = await ring.ReadFromAsync(position);
        if (
            !JournalFormat.TryReadHeader(header.Span, super.Store, sequence, out ulong epoch, out int length)
            || !isEpoch(epoch)
            || (position % super.RingLength) + length > super.RingLength
        )
        {
            return null;
        }

        var batch = new JournalBatch(pool.Rent(length)) { Length = length, Position = position };
        bool passes = false;
        try
        {
            for (int done = 0; done < batch.PaddedLength; )
            {
                BufferSegment rest = await ring.ReadFromAsync(position + done);
                int count = Math.Min(rest.Length, batch.PaddedLength - done);
                rest.Span[..count].CopyTo(batch.Span[done..]);
                done += count;
            }

            passes = JournalFormat.TryComplete(batch.Span[..length], batch);
            _unusable = !passes && !batch.Damage!.MayBeTorn ? sequence : _unusable;
            return passes ? batch : null;
        }
        finally
        {
            if (!passes)
            {
                batch.Release();
            }
        }
    }
}
