using System.Buffers.Binary;
using Storage.Invariants;
using Storage.ObjectStore.Device;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>Where a transaction was put: its encoded steps and, behind them, its inline data.</summary>
/// <param name="Batch">The batch it goes with.</param>
/// <param name="MetaAt">First byte of the steps in the batch.</param>
/// <param name="DataAt">First byte of the data, which the caller fills in at once.</param>
internal readonly record struct JournalRecord(JournalBatch Batch, int MetaAt, int DataAt);

/// <summary>
/// The commit path: transactions are grouped into batches, batches go to the ring one at a time with a durable write,
/// which commits them, in order. Where each durable write would flush the disk's cache, a batch and its side writes
/// are committed by one flush behind them instead. Loop only.
/// </summary>
internal sealed class Journal
{
    /// <summary>Bytes before a transaction's steps: their length, and that of its inline data.</summary>
    public const int TransactionHeader = 8;

    private const int StagingBytes = 256 << 10;
    private const int LeastStaging = 32 << 10;
    private const int KeptBatches = 4096; // some 100 bytes each; as many as one checkpoint comes upon
    private readonly IEventLoop _loop;
    private readonly IBlockDevice _device;
    private readonly Superblock _super;
    private readonly BufferPool _pool;
    private readonly MemoryBudget _memory;
    private readonly StoreHealth _health;
    private readonly GatheredWrites _sideWrites;
    private readonly DiskSpeed _speed;
    private readonly bool _sharesFlushes;
    private readonly Action _full;
    private readonly Action _written;
    private readonly Queue<JournalBatch> _queue = new();
    private readonly Queue<JournalBatch> _live = new(); // in the ring and perhaps still needed there, in order
    private readonly JournalCompletion _completion;
    private readonly JournalCompletion _flushCompletion;
    private readonly Action<object?> _pump;

    // One for each transaction that is not durable yet.
    private readonly Queue<(IStoreCompletion? Completion, ulong Token)> _waiting = new();
    private readonly Spares<JournalBatch> _spares = new(KeptBatches);
    private JournalBatch _open;
    private JournalBatch? _writing;
    private TimeSpan _writingSince;
    private bool _isFlushing;
    private bool _pumpScheduled;
    private ulong _epoch;
    private ulong _epochStart = 1;
    private ulong _lastTransaction;
    private ulong _durableTransaction;
    private ulong _nextSequence = 1;
    private long _head; // ring positions grow for ever; the place is the remainder by the ring's length
    private long _tail;
    private bool _isHeld; // the first batch waits for the data disk, and all others with it
    private ulong _lastHeld;

    /// <summary>An empty journal; a mount tells it where it stands.</summary>
    /// <param name="loop">The store's loop.</param>
    /// <param name="device">Where the ring is.</param>
    /// <param name="super">Says where in it.</param>
    /// <param name="pool">Memory for batches.</param>
    /// <param name="memory">How much may be in the ring.</param>
    /// <param name="health">Ends it all.</param>
    /// <param name="sideWrites">Those of the open batch, which start when it is closed.</param>
    /// <param name="speed">Learns how long commits take, if the ring lies on the data device.</param>
    /// <param name="sharesFlushes">See <see cref="DiskStoreOptions.FlushesForEachCommit"/>.</param>
    /// <param name="full">Called when a batch finds no room before the next checkpoint.</param>
    /// <param name="written">Called after each write to the ring, once its transactions were acknowledged.</param>
    public Journal(
        IEventLoop loop,
        IBlockDevice device,
        Superblock super,
        BufferPool pool,
        MemoryBudget memory,
        StoreHealth health,
        GatheredWrites sideWrites,
        DiskSpeed speed,
        bool sharesFlushes,
        Action full,
        Action written
    )
    {
        (_loop, _device, _super, _pool) = (loop, device, super, pool);
        (_memory, _health, _full, _written) = (memory, health, full, written);
        (_sideWrites, _speed) = (sideWrites, speed);
        _sharesFlushes = sharesFlushes && super.JournalId is null; // one flush reaches only one device
        (_completion, _flushCompletion) = (new JournalCompletion(OnWritten), new JournalCompletion(OnFlushed));
        _pump = _ => Pump();
        _open = new JournalBatch(_pool.Rent(StagingBytes));
    }

    /// <summary>Bytes of the ring from which a mount would start to read to its end.</summary>
    public long BytesInUse => _head - _tail;

    /// <summary>Bytes written to the ring, and beside it, since the last checkpoint began.</summary>
    public long BytesSinceCheckpoint { get; private set; }

    /// <summary>Bytes that the newest commit has written to the ring and beside it.</summary>
    public long LastCommitBytes { get; private set; }

    /// <summary>The number of the newest transaction that is durable.</summary>
    public ulong DurableTransaction => _durableTransaction;

    /// <summary>The number of this mount.</summary>
    public ulong Epoch => _epoch;

    /// <summary>The position from which a mount would read.</summary>
    public long Tail => _tail;

    /// <summary>What this mount and earlier ones have found; every checkpoint writes it down.</summary>
    public JournalDamage Damage { get; private set; }

    /// <summary>True while the next batch waits for a checkpoint to make room in the ring.</summary>
    public bool LacksRoom { get; private set; }

    /// <summary>Transactions that have waited for a large write, or for a checkpoint to make room.</summary>
    public long HeldTransactions { get; private set; }

    /// <summary>True if every transaction was written, or given up.</summary>
    public bool IsEmpty => _queue.Count == 0 && _open.Transactions == 0;

    /// <summary>Takes a transaction. It is written once <see cref="SchedulePump"/> was called and its large writes are
    /// done.</summary>
    /// <param name="steps">Its encoded steps.</param>
    /// <param name="dataLength">Bytes of inline data to follow them.</param>
    /// <param name="completion">Told when it is durable; may be null.</param>
    /// <param name="token">Handed back to it.</param>
    /// <returns>Its place.</returns>
    public JournalRecord Add(ReadOnlySpan<byte> steps, int dataLength, IStoreCompletion? completion, ulong token)
    {
        int length = TransactionHeader + steps.Length + dataLength;
        Reserve(length);
        JournalBatch batch = _open;
        if (batch.Transactions++ == 0)
        {
            batch.FirstTransaction = _lastTransaction + 1;
        }

        batch.LastTransaction = ++_lastTransaction;
        Span<byte> space = batch.Span[batch.Length..];
        BinaryPrimitives.WriteInt32LittleEndian(space, steps.Length);
        BinaryPrimitives.WriteInt32LittleEndian(space[4..], dataLength);
        steps.CopyTo(space[TransactionHeader..]);
        int metaAt = batch.Length + TransactionHeader;
        batch.Length += length;
        _waiting.Enqueue((completion, token));
        return new JournalRecord(batch, metaAt, metaAt + steps.Length);
    }

    /// <summary>Writes what there is at the end of the loop's pass.</summary>
    public void SchedulePump()
    {
        if (!_pumpScheduled)
        {
            _pumpScheduled = true;
            _loop.Defer(_pump, null);
        }
    }

    /// <summary>The large writes of a batch have ended, or its side writes.</summary>
    public void OnDataWritten()
    {
        CommitIfWhole();
        SchedulePump();
    }

    /// <summary>Counts from here to the next checkpoint.</summary>
    public void BeginCheckpoint() => BytesSinceCheckpoint = 0;

    /// <summary>Later transactions go into another batch.</summary>
    public void CloseOpen()
    {
        if (_open.Transactions > 0)
        {
            CloseOpenBatch();
        }
    }

    /// <summary>What a checkpoint of this moment writes down.</summary>
    /// <param name="lastNumber">The last number given to an object, an omap or a log.</param>
    /// <returns>The state, from which a mount begins.</returns>
    public StoreState Describe(ulong lastNumber)
    {
        (long tail, ulong tailSequence) = FindTail();
        return new StoreState(_super.Store, _lastTransaction, lastNumber, _epoch, _epochStart, tail, tailSequence)
        {
            Damage = Damage,
        };
    }

    /// <summary>True while a transaction up to one has a place in the ring but is not durable there, or has other
    /// writes under way. One that finds no place becomes durable by the checkpoint.</summary>
    public bool IsAwaited(ulong lastTransaction)
    {
        foreach (JournalBatch batch in _queue)
        {
            if (batch.LastTransaction > lastTransaction)
            {
                break;
            }

            if (batch.Position >= 0 || batch.PendingData > 0 || batch.PendingSideWrites > 0)
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>The confirmed batches that the next checkpoint, or a later one, has yet to make needless.</summary>
    public List<(long Position, int Bytes, ulong Sequence)> ListConfirmed() =>
        [.. _live.Where(batch => batch.Durable).Select(batch => (batch.Position, batch.PaddedLength, batch.Sequence))];

    /// <summary>A checkpoint is durable that needs nothing before its tail.</summary>
    public void GiveUp(in StoreState state) => _tail = state.TailPosition;

    /// <summary>Acknowledges what found no room in the ring: it is durable by the checkpoint itself. Then goes on
    /// writing.</summary>
    public void AcknowledgeUnplaced(in StoreState state)
    {
        EndHold();
        while (
            _queue.TryPeek(out JournalBatch? batch)
            && batch.Position < 0
            && batch.LastTransaction <= state.LastTransaction
        )
        {
            _queue.Dequeue();
            Acknowledge(batch);
        }

        Pump();
    }

    /// <summary>At a mount: goes on behind what the ring holds.</summary>
    /// <param name="state">The last checkpoint's.</param>
    /// <param name="batches">What was found from its tail on.</param>
    public void Resume(in StoreState state, List<JournalBatch> batches)
    {
        _lastTransaction = _durableTransaction = state.LastTransaction;
        _tail = _head = state.TailPosition;
        _nextSequence = state.TailSequence;
        foreach (JournalBatch batch in batches)
        {
            _live.Enqueue(batch);
            _head = batch.Position + batch.PaddedLength;
            _nextSequence = batch.Sequence + 1;
        }
    }

    /// <summary>At a mount: a transaction of the ring was applied, the next in order.</summary>
    public void OnReplayed(ulong transaction)
    {
        Invariant.Holds(transaction == _lastTransaction + 1);
        _durableTransaction = ++_lastTransaction;
    }

    /// <summary>At a mount's end: batches from now on are of another epoch than those that a crash may have
    /// left.</summary>
    public void BeginEpoch(ulong epoch, JournalDamage damage)
    {
        Damage = damage;
        _epoch = epoch;
        _epochStart = _nextSequence;
    }

    /// <summary>The store is closed: gives back all memory but that of the write under way.</summary>
    public void Abandon()
    {
        foreach (JournalBatch batch in _queue)
        {
            if (!ReferenceEquals(batch, _writing))
            {
                batch.Release();
            }
        }

        _queue.Clear();
        _waiting.Clear();
        _sideWrites.Forget();
        _open.Release();
    }

    /// <summary>Makes sure the open batch can take that many more bytes, closing it and opening another if
    /// not.</summary>
    private void Reserve(int bytes)
    {
        if (_open.Length + bytes <= _open.Capacity && _open.SideBytes < StagingBytes && _open.Length <= StagingBytes)
        {
            return;
        }

        if (_open.Transactions > 0)
        {
            CloseOpenBatch();
        }

        if (_open.Length + bytes > _open.Capacity)
        {
            _open.Release();
            _open = NewBatch(_pool.Rent(Math.Max(StagingBytes, JournalFormat.HeaderSize + bytes)), 0);
        }
    }

    // Small writes stay in the memory of their batch until the next checkpoint, so none shares that of a large one.
    private void CloseOpenBatch()
    {
        // A batch without a place may be acknowledged by a checkpoint, and then no flush would follow.
        JournalBatch batch = _open;
        batch.NeedsFlush = _sharesFlushes && batch.SideBytes > 0 && IsNextToPlace(batch) && FindPlace(batch) >= 0;
        _sideWrites.Start();
        _open =
            batch.Length <= StagingBytes && batch.TryFollow(LeastStaging, out PageBuffer? behind, out int start)
                ? NewBatch(behind, start)
                : NewBatch(_pool.Rent(StagingBytes), 0);
        _queue.Enqueue(batch);
        Place(batch);
    }

    private JournalBatch NewBatch(PageBuffer buffer, int start)
    {
        if (_spares.Take() is not { } batch)
        {
            return new JournalBatch(buffer, start);
        }

        batch.Begin(buffer, start);
        return batch;
    }

    /// <summary>Gives a batch its place in the ring, after all before it; false if the ring has no room.</summary>
    private bool Place(JournalBatch batch)
    {
        if (batch.Position >= 0)
        {
            return true;
        }

        if (!IsNextToPlace(batch))
        {
            return false;
        }

        long start = FindPlace(batch);
        if (start < 0)
        {
            LacksRoom = true;
            _full();
            return false;
        }

        LacksRoom = false;
        batch.Position = start;
        batch.Sequence = _nextSequence++;
        _live.Enqueue(batch);
        _head = start + batch.PaddedLength;
        return true;
    }

    private bool IsNextToPlace(JournalBatch batch)
    {
        foreach (JournalBatch earlier in _queue)
        {
            if (ReferenceEquals(earlier, batch))
            {
                break;
            }

            if (earlier.Position < 0)
            {
                return false;
            }
        }

        return true;
    }

    // The position that the next batch would get; -1 if the ring has no room for it.
    private long FindPlace(JournalBatch batch)
    {
        int length = batch.PaddedLength;
        long ring = _super.RingLength;
        long start = _head % ring + length > ring ? (_head / ring + 1) * ring : _head;
        return length > ring || start + length > _tail + Math.Max(length, _memory.JournalLimit) ? -1 : start;
    }

    private void Pump()
    {
        _pumpScheduled = false;
        if (_writing is not null || !_health.IsRunning)
        {
            return;
        }

        if (_queue.Count == 0)
        {
            if (_open.Transactions == 0)
            {
                return;
            }

            CloseOpenBatch();
        }

        JournalBatch batch = _queue.Peek();
        if (batch.IsInRing || batch.PendingData > 0 || !Place(batch))
        {
            _isHeld |= !batch.IsInRing;
            return;
        }

        EndHold();
        (_writing, _writingSince) = (batch, _loop.Now);
        Span<byte> bytes = batch.Span;
        bytes[batch.Length..batch.PaddedLength].Clear();
        JournalFormat.WriteHeader(bytes[..batch.Length], batch, _epoch, _super.Store);
        _device.Write(
            _super.RingOffset + batch.Position % _super.RingLength,
            batch.Slice(batch.PaddedLength),
            durable: !batch.NeedsFlush,
            _completion
        );
    }

    private void EndHold()
    {
        if (_isHeld)
        {
            HeldTransactions += (long)(_lastTransaction - Math.Max(_lastHeld, _durableTransaction));
            (_lastHeld, _isHeld) = (_lastTransaction, false);
        }
    }

    private void OnWritten(int result)
    {
        JournalBatch batch = _writing!;
        _writing = null;
        if (_health.IsClosed)
        {
            batch.Release();
            return;
        }

        if (result != batch.PaddedLength)
        {
            _health.Fail(DeviceResult.Failure("journal write", batch.PaddedLength, result));
            return;
        }

        Invariant.Holds(ReferenceEquals(_queue.Peek(), batch));
        batch.IsInRing = true;
        CommitIfWhole();
    }

    private void OnFlushed(int result)
    {
        _isFlushing = false;
        if (_health.IsClosed)
        {
            return;
        }

        if (result != 0)
        {
            _health.Fail(DeviceResult.Failure("journal flush", 0, result));
            return;
        }

        _queue.Peek().NeedsFlush = false;
        CommitIfWhole();
    }

    private void CommitIfWhole()
    {
        if (
            !_health.IsRunning
            || _isFlushing
            || !_queue.TryPeek(out JournalBatch? batch)
            || !batch.IsInRing
            || batch.PendingSideWrites > 0
        )
        {
            return;
        }

        if (batch.NeedsFlush)
        {
            _isFlushing = true;
            _device.Flush(_flushCompletion);
            return;
        }

        if (_super.JournalId is null)
        {
            _speed.OnCommitted(_loop.Now - _writingSince);
        }

        _queue.Dequeue();
        LastCommitBytes = batch.PaddedLength + batch.SideBytes;
        BytesSinceCheckpoint += LastCommitBytes;
        Acknowledge(batch);
        Pump();
        _written();
    }

    private void Acknowledge(JournalBatch batch)
    {
        Invariant.Holds(batch.FirstTransaction == _durableTransaction + 1 && !batch.NeedsFlush);
        _durableTransaction = batch.LastTransaction;
        batch.Durable = true;
        for (int i = 0; i < batch.Transactions; i++)
        {
            (IStoreCompletion? completion, ulong token) = _waiting.Dequeue();
            completion?.OnCommitted(token);
        }

        batch.Release();
    }

    /// <summary>Where a mount has to start reading: at the oldest batch that something still needs.</summary>
    private (long Position, ulong Sequence) FindTail()
    {
        while (_live.TryPeek(out JournalBatch? batch))
        {
            if (batch.References > 0)
            {
                return (batch.Position, batch.Sequence);
            }

            _live.Dequeue();

            // Not sooner: as long as it is in the queue its place tells where a mount begins.
            _spares.Return(batch);
        }

        return (_head, _nextSequence);
    }

    private sealed class JournalCompletion(Action<int> done) : BlockCompletion
    {
        public override void OnDone(int result) => done(result);
    }
}
