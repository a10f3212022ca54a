using Storage.Coding;
using Storage.ObjectStore.Device;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>How the move of a chunk has ended.</summary>
internal enum ChunkMoveOutcome
{
    /// <summary>Its blocks lie in one run, but for those that changed meanwhile.</summary>
    Moved,

    /// <summary>A checkpoint began while the blocks were read.</summary>
    Interrupted,

    /// <summary>The disk has no free run that is long enough.</summary>
    NoRoom,

    /// <summary>A block cannot be read. It stays where it is, for a scrub or a client's read to report.</summary>
    Damaged,
}

/// <summary>Copies the scattered blocks of one chunk into one run, and makes the chunk's map point there. Loop
/// only.</summary>
/// <remarks>
/// The journal does not record a move. The copy is durable before the map changes, and the old units are free only
/// after the next checkpoint, so a mount finds sound data under the old map as under the new one. A move lies wholly
/// between two checkpoints: a checkpoint that begins during the reads ends the move, and one that begins during the
/// write waits for it. So no old unit is written in place or given out again meanwhile, and an unchanged unit number
/// proves that a block is unchanged.
/// </remarks>
internal sealed class ChunkMover(
    IBlockDevice device,
    Superblock super,
    BufferPool pool,
    OnodeCache objects,
    SpaceMap space,
    SpaceLedger ledger,
    UnitReferences references,
    UnitsInFlight inFlight,
    DirtyState dirty,
    WriteBack writeBack,
    Checkpointer checkpointer,
    StoreHealth health
) : BlockCompletion
{
    private const int BlockSize = StoreLimits.BlockSize;
    private const int MostAllocations = 4;
    private readonly List<(int Block, long Unit, uint Checksum)> _blocks = new(Chunk.Blocks);
    private readonly List<(long Start, uint Length)> _shortRuns = new(MostAllocations);
    private Action<ChunkMoveOutcome>? _ended;
    private ChunkName _name;
    private PageBuffer? _buffer;
    private long _checkpoints;
    private int _read; // blocks, with those under way
    private int _expectedBytes;
    private long _target; // the first unit of the copy; 0 while the blocks are read

    /// <summary>Bytes that were moved since the store was opened.</summary>
    public long MovedBytes { get; private set; }

    /// <summary>Runs of adjacent units that a chunk's blocks lie in, counted up to a limit.</summary>
    /// <param name="chunk">The chunk.</param>
    /// <param name="limit">Where counting stops.</param>
    /// <param name="moved">A bit for each block that is counted as if these blocks lay one behind the other.</param>
    public static int CountRuns(Chunk chunk, int limit = Chunk.Blocks, ulong moved = 0)
    {
        int runs = 0;
        long next = 0;
        long elsewhere = long.MinValue;
        for (int block = 0; block < Chunk.Blocks && runs < limit; block++)
        {
            if (chunk.Units.Has(block))
            {
                long unit = (moved >> block & 1) != 0 ? elsewhere++ : chunk.Units[block];
                runs += unit == next ? 0 : 1;
                next = unit + 1;
            }
        }

        return runs;
    }

    /// <summary>Begins a move if it saves enough runs. No checkpoint and no other move may be under way.</summary>
    /// <param name="name">The chunk; it need not exist any more.</param>
    /// <param name="leastGain">Runs that the move has to save, 1 or more.</param>
    /// <param name="ended">Called later, unless the store is closed or fails.</param>
    /// <returns>False if nothing was begun.</returns>
    public bool TryBegin(ChunkName name, int leastGain, Action<ChunkMoveOutcome> ended)
    {
        if (Find(name) is not { } chunk)
        {
            return false;
        }

        // A block that a snapshot shares stays: its copy would take space a second time.
        ulong movable = 0;
        _blocks.Clear();
        for (int block = 0; block < Chunk.Blocks; block++)
        {
            long unit = chunk.Units[block];
            if (unit != 0 && space.IsExclusive(unit) && !inFlight.Contains(unit))
            {
                movable |= 1UL << block;
                _blocks.Add((block, unit, chunk.Checksums[block]));
            }
        }

        if (CountRuns(chunk) - CountRuns(chunk, moved: movable) < leastGain)
        {
            return false;
        }

        (_name, _ended, _checkpoints) = (name, ended, checkpointer.Count);
        (_read, _target) = (0, 0);
        _buffer = pool.Rent(_blocks.Count * BlockSize);
        ReadNextRun();
        return true;
    }

    /// <inheritdoc/>
    public override void OnDone(int result)
    {
        if (!health.IsRunning)
        {
            _buffer!.Release();
        }
        else if (_target != 0)
        {
            OnWritten(result);
        }
        else if (!checkpointer.IsIdle || checkpointer.Count != _checkpoints)
        {
            End(ChunkMoveOutcome.Interrupted);
        }
        else if (result != _expectedBytes)
        {
            End(ChunkMoveOutcome.Damaged);
        }
        else if (_read < _blocks.Count)
        {
            ReadNextRun();
        }
        else
        {
            Write();
        }
    }

    private Chunk? Find(ChunkName name) =>
        objects.Find(name.Collection, name.Id) is { } onode ? objects.GetChunk(onode, name.Index, create: false) : null;

    // One at a time, so that a client's operation waits behind one seek at most.
    private void ReadNextRun()
    {
        int first = _read++;
        while (_read < _blocks.Count && _blocks[_read].Unit == _blocks[_read - 1].Unit + 1)
        {
            _read++;
        }

        _expectedBytes = (_read - first) * BlockSize;
        device.Read(super.UnitOffset(_blocks[first].Unit), _buffer!.Slice(first * BlockSize, _expectedBytes), this);
    }

    private void Write()
    {
        for (int i = 0; i < _blocks.Count; i++)
        {
            if (Crc32C.Compute(_buffer!.Span.Slice(i * BlockSize, BlockSize)) != _blocks[i].Checksum)
            {
                End(ChunkMoveOutcome.Damaged);
                return;
            }
        }

        _target = AllocateRun((uint)_blocks.Count);
        if (_target == 0)
        {
            End(ChunkMoveOutcome.NoRoom);
            return;
        }

        space.CountUnplaced(_blocks.Count);
        writeBack.Hold();
        _expectedBytes = _blocks.Count * BlockSize;
        device.Write(super.UnitOffset(_target), _buffer!.Slice(0, _expectedBytes), durable: true, this);
    }

    /// <summary>The first unit of a run of that length; 0 if the allocator offers only shorter ones.</summary>
    private long AllocateRun(uint length)
    {
        long found = 0;
        while (found == 0 && _shortRuns.Count < MostAllocations)
        {
            uint got = space.Allocate(length, out long start);
            if (got == length)
            {
                found = start;
            }
            else
            {
                _shortRuns.Add((start, got)); // kept for the moment, or the allocator would offer it again
            }
        }

        foreach ((long start, uint got) in _shortRuns)
        {
            for (uint i = 0; i < got; i++)
            {
                space.Free(start + i);
            }
        }

        _shortRuns.Clear();
        return found;
    }

    private void OnWritten(int result)
    {
        if (result != _expectedBytes)
        {
            _buffer!.Release();
            health.Fail(DeviceResult.Failure("defragmentation write", _expectedBytes, result));
            return;
        }

        // Looked up again: the object may have left the cache, or may have been written, cloned or removed.
        Chunk? chunk = Find(_name);
        (long Units, long Saved) before = ledger.Measure();
        space.CountPlaced(_blocks.Count);
        for (int i = 0; i < _blocks.Count; i++)
        {
            (int block, long unit, _) = _blocks[i];
            if (chunk is not null && chunk.Units[block] == unit && space.IsExclusive(unit))
            {
                references.ReleaseUnit(unit);
                chunk.Units[block] = _target + i;
                dirty.Mark(chunk);
                MovedBytes += BlockSize;
            }
            else
            {
                space.Free(_target + i); // nothing ever referred to it
            }
        }

        if (chunk is not null)
        {
            ledger.Charge(chunk.Owner!, before);
        }

        writeBack.Resume();
        End(ChunkMoveOutcome.Moved);
    }

    private void End(ChunkMoveOutcome outcome)
    {
        _buffer!.Release();
        _buffer = null;
        _ended!(outcome);
    }
}
