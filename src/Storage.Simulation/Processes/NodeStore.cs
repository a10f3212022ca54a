using Storage.Cluster;
using Storage.ObjectStore;
using Storage.ObjectStore.Device;
using Storage.ObjectStore.Memory;
using Storage.Osd;
using Storage.Reactor;
using Storage.Simulation.Checking;
using Storage.Simulation.Tracing;

namespace Storage.Simulation.Processes;

/// <summary>A process's disk: traced, and closed to a process that is dead. Where the process has a real
/// store, the memory store follows it as a model that checkers can look into, also after the process's end.</summary>
internal sealed class NodeStore : IObjectStore, IStagingStore, IWatchedStore, IWriteOnceStore, IStoreCompletion
{
    private readonly NodeLoop _loop;
    private readonly MemoryObjectStore _inner;
    private readonly DurableGroups _durable;
    private readonly Queue<(IStoreCompletion? Completion, ulong Token)> _pending = new();
    private readonly Queue<List<(CollectionId Collection, DurableGroup Group)>?> _undurable = new();
    private readonly Dictionary<
        (CollectionId Collection, ObjectId Object),
        (ulong Number, ReadOnlyMemory<byte> Version)
    > _changed = []; // where the version of an object was last changed
    private IObjectStore _front;
    private ulong _submitted;
    private ulong _durableTo;

    public NodeStore(NodeLoop loop, MemoryObjectStore inner, DurableGroups durable, IObjectStore? real)
    {
        _loop = loop;
        _inner = inner;
        _front = real ?? inner;
        _durable = durable;
        durable.Load(inner);
        inner.BecameDurable = NoteDurable;
    }

    public event Action<Exception>? Failed
    {
        add => _front.Failed += value;
        remove => _front.Failed -= value;
    }

    public MemoryObjectStore Inner => _inner;

    /// <summary>Asked of each write whether its block is to land elsewhere; forgotten once it said so.</summary>
    public Func<CollectionId, ObjectId, long, bool>? MisdirectNext { get; set; }

    /// <summary>Sees each transaction that the disk has taken.</summary>
    public Action<Transaction>? Submitted { get; set; }

    // The room of a real database depends on the machine that runs the simulation.
    /// <summary>Sees each transaction before the store does; may be null.</summary>
    public Action<Transaction>? Submitting { get; set; }

    public StoreUsage Usage =>
        _front.Usage with
        {
            MetadataRoomBytes = _inner.Usage.MetadataRoomBytes,
            MetadataUsedBytes = 0,
            MetadataTotalBytes = 0,
        };

    public ulong DurableTransactions => _front.DurableTransactions;

    public JournalDamage JournalDamage => _front.JournalDamage;

    public IMetadataFetcher Fetcher => _front.Fetcher;

    public bool MayWriteOnce
    {
        get => _front is IWriteOnceStore { MayWriteOnce: true };
        set => (_front as IWriteOnceStore)?.MayWriteOnce = value;
    }

    public bool MayStage
    {
        get => _front is IStagingStore { MayStage: true };
        set => (_front as IStagingStore)?.MayStage = value;
    }

    public byte Backlog => (_front as IStagingStore)?.Backlog ?? 0;

    private bool IsReal => _front != _inner;

    /// <summary>The process is gone. The model of a real store keeps all until the next mount shows what is
    /// left.</summary>
    public void Crash()
    {
        if (IsReal)
        {
            _front = _inner;
            _inner.Close();
        }
        else
        {
            _inner.Crash();
        }
    }

    public bool HasUnsharedClones(CollectionId collection) => _front.HasUnsharedClones(collection);

    public IReadOnlyList<DeviceMeter> Devices => ((IWatchedStore)_front).Devices;

    public ReadFaults ReadFaults => ((IWatchedStore)_front).ReadFaults;

    public void Probe(bool thorough) => ((IWatchedStore)_front).Probe(thorough);

    public SpaceUse GetUse(CollectionId collection) => _front.GetUse(collection);

    public SpaceUse GetGrowth(CollectionId collection, ObjectId id, long offset, long length) =>
        _front.GetGrowth(collection, id, offset, length);

    public IReadOnlyList<CollectionId> ListCollections() => _front.ListCollections();

    public void Submit(Transaction transaction, IStoreCompletion? completion, ulong token)
    {
        if (_loop.TryAct())
        {
            Submitting?.Invoke(transaction);
            List<(CollectionId, DurableGroup)>? groups = DurableGroups.Find(transaction);
            _front.Submit(transaction, this, ++_submitted);
            if (IsReal)
            {
                _inner.Submit(transaction, null, 0);
            }

            _pending.Enqueue((completion, token)); // after Submit, which may refuse; it never completes inside the call
            _undurable.Enqueue(groups);
            NoteChanges(transaction);
            Submitted?.Invoke(transaction);
            if (MisdirectNext is { } misdirect)
            {
                foreach (ref readonly TransactionStep step in transaction.Steps)
                {
                    if (
                        step.Code == TransactionCode.Write
                        && step.Length > 0
                        && misdirect(step.Collection, step.Object!, step.Offset)
                    )
                    {
                        MisdirectNext = null;
                        break;
                    }
                }
            }
        }
    }

    public bool TryStat(CollectionId collection, ObjectId id, out long size) =>
        _front.TryStat(collection, id, out size);

    public void Read(
        CollectionId collection,
        ObjectId id,
        long offset,
        int length,
        IReadCompletion completion,
        ulong token
    ) => _front.Read(collection, id, offset, length, completion, token);

    public bool TryMend(
        CollectionId collection,
        ObjectId id,
        long offset,
        BufferSegment content,
        long unknownFrom,
        long unknownTo,
        Transaction transaction
    ) => _front.TryMend(collection, id, offset, content, unknownFrom, unknownTo, transaction);

    public void ListExtents(CollectionId collection, ObjectId id, long offset, long length, List<DataExtent> extents) =>
        _front.ListExtents(collection, id, offset, length, extents);

    public StoredSize Measure(
        CollectionId collection,
        ObjectId id,
        ObjectId? newer,
        long offset = 0,
        long length = long.MaxValue
    ) => _front.Measure(collection, id, newer, offset, length);

    public void LocateBlocks(CollectionId collection, ObjectId id, long firstBlock, Span<BlockPlace> places) =>
        _front.LocateBlocks(collection, id, firstBlock, places);

    public void ListChanges(CollectionId collection, ObjectId id, ObjectId older, List<DataExtent> changes) =>
        _front.ListChanges(collection, id, older, changes);

    public bool TryGetAttribute(CollectionId collection, ObjectId id, string name, out ReadOnlyMemory<byte> value) =>
        _front.TryGetAttribute(collection, id, name, out value);

    public IReadOnlyList<KeyValuePair<string, ReadOnlyMemory<byte>>> GetAttributes(
        CollectionId collection,
        ObjectId id
    ) => _front.GetAttributes(collection, id);

    public bool TryGetOmap(
        CollectionId collection,
        ObjectId id,
        ReadOnlySpan<byte> key,
        out ReadOnlyMemory<byte> value
    ) => _front.TryGetOmap(collection, id, key, out value);

    public bool ListOmap(
        CollectionId collection,
        ObjectId id,
        ReadOnlySpan<byte> from,
        int limit,
        List<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>> entries
    ) => _front.ListOmap(collection, id, from, limit, entries);

    public bool ListObjects(CollectionId collection, ObjectId? from, int limit, List<ObjectId> objects) =>
        _front.ListObjects(collection, from, limit, objects);

    public LogRange GetLog(CollectionId collection) => _front.GetLog(collection);

    public void ReadLog(CollectionId collection, List<ReadOnlyMemory<byte>> records) =>
        _front.ReadLog(collection, records);

    /// <summary>Whether a crash might lose the last change of an object's version.</summary>
    public bool IsUndurable(CollectionId collection, ObjectId id) =>
        _changed.TryGetValue((collection, id), out (ulong Number, ReadOnlyMemory<byte> Version) changed)
        && changed.Number > _durableTo;

    private void NoteChanges(Transaction transaction)
    {
        ulong number = _durableTo + (ulong)_undurable.Count; // of those that the disk took
        foreach (ref readonly TransactionStep step in transaction.Steps)
        {
            if (StoredGroups.SetsVersion(step))
            {
                Note((step.Collection, step.Object!), step.Value);
            }
            else if (step.Code == TransactionCode.SplitCollection)
            {
                // A split changes no version: after a crash the OSD finds the object in the old collection.
                foreach (((CollectionId from, ObjectId id), var change) in _changed.ToArray())
                {
                    if (from == step.Collection && PgSplit.Holds(id.Hash, (uint)step.Length, (int)step.Offset))
                    {
                        _changed.Remove((from, id));
                        _changed[(step.DestinationCollection, id)] = change;
                    }
                }
            }
            else if (
                step.Code == TransactionCode.Move
                && _changed.TryGetValue(
                    (step.Collection, step.Object!),
                    out (ulong Number, ReadOnlyMemory<byte> Version) moved
                )
            )
            {
                Note((step.Collection, step.Destination!), moved.Version);
            }
        }

        // The same version once more, as where a copy is sent again, takes nothing back that the disk has.
        void Note((CollectionId, ObjectId) changed, ReadOnlyMemory<byte> version)
        {
            if (
                !_changed.TryGetValue(changed, out (ulong Number, ReadOnlyMemory<byte> Version) known)
                || !known.Version.Span.SequenceEqual(version.Span)
            )
            {
                _changed[changed] = (number, version.ToArray());
            }
        }
    }

    // What the disk says, not what the daemon is told.
    private void NoteDurable()
    {
        _durableTo++;
        if (_undurable.Dequeue() is { } groups)
        {
            foreach ((CollectionId collection, DurableGroup group) in groups)
            {
                _durable.Add(collection, group);
            }
        }
    }

    void IStoreCompletion.OnCommitted(ulong token)
    {
        if (IsReal)
        {
            _inner.CommitOldest();
        }

        (IStoreCompletion? completion, ulong outerToken) = _pending.Dequeue();
        if (_loop.IsAlive)
        {
            _loop.Trace.Tick(TraceKind.Commit, _loop.Name, _loop.TrueNow);
            completion?.OnCommitted(outerToken);
        }
    }
}
