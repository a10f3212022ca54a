using Storage.Cluster;
using Storage.Invariants;
using Storage.ObjectStore.Device;
using Storage.ObjectStore.Transactions;
using Storage.Reactor;

namespace Storage.ObjectStore.Memory;

/// <summary>
/// An object store in memory with the order, durability and errors of a disk, for the simulator and for tests. Draws
/// latencies and the outcome of a crash from its random source, so one seed gives one history.
/// </summary>
public sealed partial class MemoryObjectStore : IObjectStore, IWatchedStore, IStoreView
{
    private readonly IEventLoop _loop;
    private readonly Random _random;
    private readonly MemoryDisk _disk;
    private readonly MemoryDevice _device;
    private readonly MemoryStoreOptions _options;
    private readonly TransactionCheck _check;
    private readonly Queue<PendingCommit> _pending = new();
    private readonly HashSet<(CollectionId, ObjectId)> _readErrors = [];
    private TimeSpan _lastCommit;
    private PendingCommit? _applying; // whose steps are being carried out
    private ulong _submitted;
    private long _returning; // bytes that are free and cannot be used yet
    private bool _stopped;
    private bool _failed;

    /// <summary>Opens a disk.</summary>
    /// <param name="loop">Runs the completions.</param>
    /// <param name="random">Latencies and crash outcomes.</param>
    /// <param name="disk">What to open; no other store may use it until this one has crashed or closed.</param>
    /// <param name="options">Behaviour.</param>
    public MemoryObjectStore(IEventLoop loop, Random random, MemoryDisk disk, MemoryStoreOptions? options = null)
    {
        Invariant.Holds(disk.Owner is null);
        disk.Owner = this;
        _loop = loop;
        _random = random;
        _disk = disk;
        _device = new MemoryDevice(loop, disk, () => _stopped);
        _options = options ?? new MemoryStoreOptions();
        ReadFaults = new ReadFaults(loop);
        _check = new TransactionCheck(this);
        Fetcher = new SimulatedMisses(_options.MissShare, random, CompleteAfterRead);
        for (int i = 0; i < disk.Collections.Count; i++)
        {
            disk.Collections.ValueAt(i).CountedAt = -1; // a crash may have taken changes back
        }
    }

    /// <inheritdoc/>
    public event Action<Exception>? Failed;

    /// <inheritdoc/>
    public StoreUsage Usage =>
        new(_disk.CapacityBytes, _disk.UsedBytes)
        {
            ReturningBytes = _returning,
            MetadataRoomBytes = _disk.MetadataRoomBytes,
            LimitBytes =
                _disk.CapacityBytes == long.MaxValue ? long.MaxValue : (long)(_disk.CapacityBytes * _options.FullRatio),
        };

    /// <inheritdoc/>
    public IMetadataFetcher Fetcher { get; }

    /// <inheritdoc/>
    public ulong DurableTransactions => _disk.Transactions;

    /// <inheritdoc/>
    public JournalDamage JournalDamage => _disk.JournalDamage;

    /// <summary>Called for each transaction as it becomes durable, in order, before its completion: by the disk itself,
    /// whatever its user is told.</summary>
    public Action? BecameDurable { get; set; }

    /// <summary>Transactions submitted and not yet durable.</summary>
    public int Uncommitted => _pending.Count;

    /// <inheritdoc/>
    public void Submit(Transaction transaction, IStoreCompletion? completion, ulong token)
    {
        Invariant.Holds(!_stopped);
        _check.Validate(transaction);
        if (transaction.DataLength > 0)
        {
            RequireSpace(transaction);
        }

        var pending = new PendingCommit(completion, token, ++_submitted);
        _applying = pending;
        foreach (ref readonly TransactionStep step in transaction.Steps)
        {
            Apply(in step, pending.Undo);
            NoteChange(step.Collection);
            if (step.DestinationCollection != step.Collection)
            {
                NoteChange(step.DestinationCollection);
            }
        }

        _applying = null;
        ReadFaults.OnSubmitted(transaction);
        NoteFreed(pending);
        _pending.Enqueue(pending);
        if (_failed)
        {
            return; // stays uncommitted for ever; a crash decides whether it reached the disk
        }

        TimeSpan due = _loop.Now + Draw(_options.CommitLatencyMin, _options.CommitLatencyMax);
        _lastCommit = due > _lastCommit ? due : _lastCommit;
        _device.Run(DeviceRequestKind.Sync, _lastCommit - _loop.Now, () => CommitUpTo(pending));
    }

    /// <inheritdoc/>
    public IReadOnlyList<DeviceMeter> Devices => [_device.Meter];

    /// <inheritdoc/>
    public ReadFaults ReadFaults { get; }

    /// <inheritdoc/>
    public void Probe(bool thorough)
    {
        if (_device.Meter.IsIdle)
        {
            _device.Run(DeviceRequestKind.Probe, Slowed(_options.ReadLatencyMax));
            if (RefusesRead())
            {
                ReadFaults.OnProbeFailed(DeviceRole.Data);
            }

            if (thorough)
            {
                _device.Run(DeviceRequestKind.Read, Slowed(_options.ReadLatencyMax));
            }
        }
    }

    /// <summary>
    /// Power loss: what is durable stays, of the rest a random prefix. No completion fires any more and the store
    /// cannot be used again; open the disk with a new one.
    /// </summary>
    public void Crash()
    {
        Invariant.Holds(!_stopped);
        PendingCommit[] uncommitted = [.. _pending];
        int kept = _random.Next(uncommitted.Length + 1);
        for (int i = uncommitted.Length - 1; i >= kept; i--)
        {
            List<Action> undo = uncommitted[i].Undo;
            for (int j = undo.Count - 1; j >= 0; j--)
            {
                undo[j]();
            }
        }

        Stop(kept);
    }

    /// <summary>Clean stop: everything submitted is on the disk, nothing more completes.</summary>
    public void Close() => Stop(_pending.Count);

    /// <summary>Makes the write path fail: <see cref="Failed"/> is raised and nothing commits from now on.</summary>
    /// <param name="error">What the disk is said to have reported.</param>
    public void FailWrites(Exception error)
    {
        if (!_failed)
        {
            _failed = true;
            Failed?.Invoke(error);
        }
    }

    /// <summary>Makes reads of an object fail with <see cref="ReadStatus.IoError"/>.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    /// <param name="failing">False to heal it.</param>
    internal void SetReadError(CollectionId collection, ObjectId id, bool failing = true)
    {
        if (failing)
        {
            _readErrors.Add((collection, id));
        }
        else
        {
            _readErrors.Remove((collection, id));
        }
    }

    /// <summary>Flips a bit on the disk below an object (and below clones that share the block).</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    /// <param name="offset">Byte to damage.</param>
    /// <returns>False if there is no data at that place.</returns>
    public bool FlipBit(CollectionId collection, ObjectId id, long offset) =>
        Damage(collection, id, offset, BlockDamage.Flipped);

    /// <summary>Damages the block on the disk below an object (and below clones that share it). Writing the whole block
    /// anew heals it.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    /// <param name="offset">A byte of the block.</param>
    /// <param name="damage">How.</param>
    /// <returns>False if there is no data at that place.</returns>
    public bool Damage(CollectionId collection, ObjectId id, long offset, BlockDamage damage)
    {
        if (
            Find(collection, id) is not { } found
            || !found.Blocks.TryGet(offset / StoreLimits.BlockSize, out MemoryBlock block)
        )
        {
            return false;
        }

        block.Spoil((int)(offset % StoreLimits.BlockSize), damage);
        _disk.Damages++;
        for (int i = 0; i < _disk.Collections.Count; i++)
        {
            _disk.Collections.ValueAt(i).Changes = ++_disk.Changes; // clones elsewhere may share the block
        }

        return true;
    }

    /// <summary>Whether a block of an object is damaged.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    /// <param name="offset">A byte of the block.</param>
    /// <returns>False also if there is no data at that place.</returns>
    public bool IsDamaged(CollectionId collection, ObjectId id, long offset) =>
        Find(collection, id) is { } found
        && found.Blocks.TryGet(offset / StoreLimits.BlockSize, out MemoryBlock block)
        && block.Damage != BlockDamage.None;

    bool IStoreView.CollectionExists(CollectionId collection) => _disk.Collections.TryGet(collection, out _);

    bool IStoreView.ObjectExists(CollectionId collection, ObjectId id) => Find(collection, id) is not null;

    private bool RefusesRead() => _disk.FailingReads > 0 && _random.NextDouble() < _disk.FailingReads;

    private void Stop(int kept)
    {
        foreach (PendingCommit pending in _pending.Take(kept))
        {
            _disk.Keep(pending.Undo);
        }

        _stopped = true;
        _pending.Clear();
        _disk.Owner = null;
    }

    private void NoteChange(CollectionId collection)
    {
        if (_disk.Collections.TryGet(collection, out MemoryCollection changed))
        {
            changed.Changes = ++_disk.Changes;
        }
    }

    private void CommitUpTo(PendingCommit last)
    {
        while (!_stopped && !_failed && !last.Committed)
        {
            PendingCommit pending = _pending.Dequeue();
            pending.Committed = true;
            _disk.Keep(pending.Undo);
            pending.Undo.Clear();
            foreach (MemoryBlock block in pending.Dropped)
            {
                if (block.References == 0 && block.DroppedBy == pending.Number && !_disk.KeepsPast)
                {
                    block.Recycle();
                }
            }

            pending.Dropped.Clear();
            BecameDurable?.Invoke();
            pending.Completion?.OnCommitted(pending.Token);
        }
    }

    private void CompleteAfterRead(FetchWait wait) =>
        _device.Run(DeviceRequestKind.Read, Draw(_options.ReadLatencyMin, _options.ReadLatencyMax), () =>
        {
            if (!_stopped)
            {
                wait.Complete();
            }
        });

    private TimeSpan Draw(TimeSpan min, TimeSpan max) =>
        Slowed(max <= min ? min : min + TimeSpan.FromTicks(_random.NextInt64((max - min).Ticks + 1)));

    private TimeSpan Slowed(TimeSpan latency) => (latency * _disk.Slowness) + _disk.Delay;

    private void NoteFreed(PendingCommit pending)
    {
        if (_options.FreedAfter > TimeSpan.Zero && pending.Dropped.Count > 0)
        {
            long bytes = pending.Dropped.Count * (long)StoreLimits.BlockSize;
            _returning += bytes;
            _ = _loop.Schedule(_options.FreedAfter, _ => _returning -= bytes, null);
        }
    }

    private void RequireSpace(Transaction transaction)
    {
        long wanted = 0;
        foreach (ref readonly TransactionStep step in transaction.Steps)
        {
            if (step.Code == TransactionCode.Write && step.Length > 0)
            {
                long first = step.Offset / StoreLimits.BlockSize;
                long last = (step.Offset + step.Length - 1) / StoreLimits.BlockSize;
                wanted +=
                    _options.FreedAfter > TimeSpan.Zero
                        ? (last - first + 1) * StoreLimits.BlockSize
                        : GetGrowth(step.Collection, step.Object!, step.Offset, step.Length).DiskBytes;
            }
        }

        double limit = _disk.CapacityBytes * _options.FullRatio;
        if (wanted > 0 && _disk.UsedBytes + _returning + wanted > limit)
        {
            throw new StoreFullException(
                $"{wanted} bytes wanted; {_disk.UsedBytes} of {_disk.CapacityBytes} are used and writes end at "
                    + $"{_options.FullRatio:P0}"
            );
        }
    }

    private MemoryObject? Find(CollectionId collection, ObjectId id) =>
        _disk.Collections.TryGet(collection, out MemoryCollection objects)
        && objects.Objects.TryGet(id, out MemoryObject found)
            ? found
            : null;

    private sealed class PendingCommit(IStoreCompletion? completion, ulong token, ulong number)
    {
        public IStoreCompletion? Completion { get; } = completion;

        public ulong Token { get; } = token;

        /// <summary>Its place in the order of transactions, from 1.</summary>
        public ulong Number { get; } = number;

        public List<Action> Undo { get; } = [];

        /// <summary>Blocks that it took off the last object that had them.</summary>
        public List<MemoryBlock> Dropped { get; } = [];

        public bool Committed { get; set; }
    }
}
