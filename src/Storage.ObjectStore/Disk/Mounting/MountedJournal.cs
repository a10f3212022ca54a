using Storage.Invariants;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>The batches that a mount found in the ring, for as long as it lasts. Loop only.</summary>
internal sealed class MountedJournal
{
    private List<JournalBatch>? _batches;

    /// <summary>Whether the checkpoint needs bytes that the ring no longer has.</summary>
    public bool HasMissedBytes { get; private set; }

    /// <summary>A mount begins.</summary>
    /// <returns>Where it puts the batches, in order, each with a reference.</returns>
    public List<JournalBatch> Begin() => _batches = [];

    /// <summary>The mount is over, or was given up.</summary>
    public void End()
    {
        foreach (JournalBatch batch in _batches ?? [])
        {
            batch.Release();
        }

        _batches = null;
    }

    /// <summary>The batch that holds bytes at a position of the ring, with a reference for the caller. If the disk has
    /// destroyed that batch, a rotten one from the pool stands for the bytes.</summary>
    public JournalBatch Take(long position, int length, BufferPool pool)
    {
        Invariant.Holds(_batches is not null);
        int low = 0;
        int high = _batches.Count - 1;
        while (low <= high)
        {
            int middle = (low + high) / 2;
            JournalBatch batch = _batches[middle];
            if (position < batch.Position)
            {
                high = middle - 1;
            }
            else if (position + length > batch.Position + batch.Length)
            {
                low = middle + 1;
            }
            else
            {
                batch.Retain();
                return batch;
            }
        }

        HasMissedBytes = true;
        PageBuffer empty = pool.Rent(length);
        empty.Span.Clear();
        return new JournalBatch(empty)
        {
            Position = position,
            Length = length,
            Durable = true,
            Damage = BatchDamage.Anywhere,
        };
    }
}
