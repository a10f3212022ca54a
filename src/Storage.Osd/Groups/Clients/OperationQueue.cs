using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>Where client operations wait, and in which order they go on.</summary>
internal sealed class OperationQueue : IOperationWaits
{
    private static readonly TimeSpan s_longestSpaceWait = TimeSpan.FromSeconds(30);
    private readonly IPlacementGroupHost _host;
    private readonly GroupState _state;
    private readonly SnapshotClones _snapshots;
    private readonly Scrubber _scrubber;
    private readonly Recovery _recovery;
    private readonly WriteGate _gate;
    private readonly ReadLease _lease;
    private readonly OperationFetches _fetches;
    private readonly ShardWrites? _shardWrites;
    private readonly SalvageReads _salvage;
    private readonly Action<ClientOperation> _carryOut;
    private readonly Action<ClientOperation, ObjectId> _fetched;

    private readonly Queue<ClientOperation> _forActive = new();
    private readonly Dictionary<ObjectId, Queue<ClientOperation>> _forObject = [];
    private readonly List<ClientOperation> _forLease = [];

    // Objects with operations for which the disk has room once what was freed came back.
    private readonly List<ObjectId> _forSpace = [];

    public OperationQueue(
        IPlacementGroupHost host,
        GroupState state,
        SnapshotClones snapshots,
        Scrubber scrubber,
        Recovery recovery,
        WriteGate gate,
        ReadLease lease,
        OperationFetches fetches,
        ShardWrites? shardWrites,
        SalvageReads salvage,
        Action<ClientOperation> carryOut
    )
    {
        _host = host;
        _state = state;
        _snapshots = snapshots;
        _scrubber = scrubber;
        _recovery = recovery;
        _gate = gate;
        _lease = lease;
        _fetches = fetches;
        _shardWrites = shardWrites;
        _salvage = salvage;
        _carryOut = carryOut;
        _fetched = (_, id) => RetryObject(id);
    }

    /// <summary>While this OSD is the primary: no other one was in any map since this one.</summary>
    public Epoch PrimarySince { get; set; }

    /// <summary>Tells whether operations on an object wait for a mover.</summary>
    public Func<ObjectId, bool>? WaitsForMover { get; set; }

    /// <summary>Operations that wait for the group.</summary>
    public int ForActive => _forActive.Count;

    /// <summary>Objects that operations wait for.</summary>
    public int ForObjects => _forObject.Count;

    /// <summary>Operations that wait for a lease.</summary>
    public int ForLease => _forLease.Count;

    /// <summary>Operations that wait here.</summary>
    public int Count
    {
        get
        {
            int count = _forActive.Count + _forLease.Count;
            foreach (Queue<ClientOperation> queue in _forObject.Values)
            {
                count += queue.Count;
            }

            return count;
        }
    }

    /// <summary>Takes a client's operation; this OSD is the primary in a map at least as new as the client's.</summary>
    public void Execute(ClientOperation operation)
    {
        Invariant.Holds(_state.IsPrimary, "a client operation is carried out by an OSD that is not the primary");
        if (!_state.Holds(operation.Object.Hash))
        {
            _host.Reached(RarePath.OperationRerouted); // it was under way when the PG was split
            _host.Reroute(operation);
        }
        else if (_state.IsFenced(operation))
        {
            Refuse(operation, ResultCode.Blocklisted);
        }
        else if (operation.MapEpoch < PrimarySince)
        {
            // Another OSD was the primary meanwhile. It may have answered a later sending, so that this one must have
            // no effect any more.
            _host.Drop(operation);
        }
        else if (
            _forObject.TryGetValue(operation.Object, out Queue<ClientOperation>? queue) && !MayPass(operation, queue)
        )
        {
            // Behind those that came before, also while clients are paused: those go to the group's queue later.
            queue.Enqueue(operation);
            _fetches.ReadAhead(operation);
        }
        else if (!_state.CanServe)
        {
            _host.Reached(
                _state.Phase == GroupPhase.Active && !_state.HasEnough
                    ? RarePath.WaitedForMinSize
                    : RarePath.WaitedForActive
            );
            _forActive.Enqueue(operation);
        }
        else
        {
            Run(operation);
        }
    }

    // A mover does not line up, because the others may be waiting for it. Nor does a read of sound bytes, while the
    // others wait for an OSD that has the damaged ones. It only stays behind its own client's writes.
    private bool MayPass(ClientOperation operation, Queue<ClientOperation> queue)
    {
        if (operation.IsMover || !_state.Unfound.Contains(operation.Object))
        {
            return operation.IsMover;
        }

        foreach (ClientOperation earlier in queue)
        {
            if (earlier.IsWrite && earlier.Id.Client == operation.Id.Client)
            {
                return false;
            }
        }

        return _state.CanServe && _salvage.TryAdmit(operation);
    }

    private void Run(ClientOperation operation)
    {
        if (_state.IsFenced(operation))
        {
            Refuse(operation, ResultCode.Blocklisted); // since it began to wait for an object
            return;
        }

        if (!_state.CanWrite && WaitsForMinSize(operation))
        {
            _host.Reached(RarePath.WaitedForMinSize);
            _forActive.Enqueue(operation);
            return;
        }

        if (operation.IsWrite && _scrubber.Current is not null)
        {
            _scrubber.Preempt(operation.Object);
        }

        bool ready = operation.IsWrite ? IsWritable(operation) : !_state.Missing.ContainsKey(operation.Object);

        // Without a lease, earlier operations on the object may wait for that, and this one must get behind them.
        if (ready && _lease.IsHeld && _fetches.TryBegin(operation, _fetched))
        {
            LineUp(operation, operation.Object);
            return;
        }

        ObjectId wanted = operation.Object;
        if (ready && !operation.IsWrite)
        {
            operation.Target = wanted = _snapshots.Resolve(operation);
            ready = !_state.Missing.ContainsKey(wanted);
        }

        if (!ready && !_salvage.TryAdmit(operation) && !_salvage.LeadsPastDamage(operation))
        {
            WaitFor(operation, wanted);
            return;
        }

        // Also a write's refusal tells what the object looks like, so it takes a lease as a read does.
        if (!_lease.IsHeld)
        {
            _host.Reached(RarePath.LeaseMissing);
            _forLease.Add(operation);
            _lease.Renew();
            return;
        }

        if (operation.IsWrite && _gate.IsGathered(operation.Object))
        {
            LineUp(operation, operation.Object);
            return;
        }

        _carryOut(operation);
    }

    // A write that is in the log already only gets its answer, and need not wait for a member's room.
    private bool IsWritable(ClientOperation write) =>
        _gate.IsOpen(write.Object)
        || (write.IsRemoval && _gate.MayRemoveMissed(write.Object))
        || (
            _recovery.ExceedsReserve(write.Object)
            && HasEnoughHolders(write.Object)
            && _state.Log.TryFindOperation(write.Id, out _)
        );

    private bool HasEnoughHolders(ObjectId id) =>
        !_state.Missing.ContainsKey(id)
        && _state.Acting.Where(osd => osd == _state.Self || !_state.Peers[osd].Missing.ContainsKey(id)).ToArray()
            is var holders
        && holders.Length >= _state.Pool.MinSize
        && _state.Map.AreEnough(_state.Pool, holders);

    // Such a write would wait until somebody deletes data, and would keep its own object from being deleted.
    // One without data, such as a discard, waits for a while first: other deletions may be about to free the room.
    private bool CannotFit(ClientOperation operation, ObjectId wanted) =>
        operation.IsWrite
        && (operation.Data.Length > 0 || _host.Now - operation.Arrived > s_longestSpaceWait)
        && _recovery.ExceedsReserve(wanted)
        && _lease.IsHeld
        && !_state.Log.TryFindOperation(operation.Id, out _);

    // A PG with k shards reads. Only the reads that a client has sent behind its own write wait with that write.
    // Volumes never rely on that order, and one client serves all guests of a gateway: the renewal of a lock would keep
    // them all from the header, and one guest's write would keep them from its snapshots.
    private bool WaitsForMinSize(ClientOperation operation) =>
        operation.IsWrite
        || (
            !VolumeObjects.Contains(operation.Object.Name)
            && _forActive.Any(earlier =>
                earlier.Id.Client == operation.Id.Client
                && earlier.Id.Sequence < operation.Id.Sequence
                && earlier.Object == operation.Object
            )
        );

    public void WaitForRows(ClientOperation operation)
    {
        int later = CountFor(operation.Object);
        LineUp(operation, operation.Object);
        for (Queue<ClientOperation> queue = _forObject[operation.Object]; later > 0; later--)
        {
            queue.Enqueue(queue.Dequeue());
        }
    }

    public void WaitFor(ClientOperation operation, ObjectId wanted)
    {
        if (CannotFit(operation, wanted))
        {
            Refuse(operation, ResultCode.NoSpace);
            return;
        }

        if (wanted != operation.Object)
        {
            // It comes back from a clone's queue. If it then waited for a fetch in its own object's queue, the next
            // operation in the clone's queue could overtake it.
            operation.FetchRounds = FetchWait.MostRounds;
        }

        LineUp(operation, wanted);
        _host.Reached(RarePath.WaitedForObject);
        _recovery.CopyFirst(wanted);
    }

    private void LineUp(ClientOperation operation, ObjectId wanted)
    {
        if (!_forObject.TryGetValue(wanted, out Queue<ClientOperation>? queue))
        {
            _forObject.Add(wanted, queue = new Queue<ClientOperation>());
        }

        queue.Enqueue(operation);
    }

    // The store has no room although there should be some: what was written over comes back with its next checkpoint.
    // What shards keep to undo a write comes back as well, and no store counts that as returning.
    public bool TryWaitForSpace(ClientOperation operation)
    {
        bool comesBack = _host.Store.Usage.ReturningBytes > 0 || _state.Layout is not null;
        if (!comesBack || _host.Now - operation.Arrived > s_longestSpaceWait)
        {
            return false;
        }

        LineUp(operation, operation.Object);
        _forSpace.Add(operation.Object);
        return true;
    }

    public void Refuse(ClientOperation operation, ResultCode result) =>
        _host.Complete(operation, result, PgVersion.Zero, 0, default);

    /// <summary>Ends what waits for an object that cannot be read.</summary>
    public void Fail(ObjectId id)
    {
        if (_forObject.Remove(id, out Queue<ClientOperation>? queue))
        {
            while (queue.TryDequeue(out ClientOperation? operation))
            {
                // An error tells the client that nothing was done, which is untrue of a write that is in the log.
                bool isLogged = operation.IsWrite && _state.Log.TryFindOperation(operation.Id, out _);
                Refuse(operation, isLogged ? ResultCode.InDoubt : ResultCode.IoError);
            }
        }
    }

    /// <summary>An object may have become ready: its waiting operations go on in their order.</summary>
    public void RetryObject(ObjectId id)
    {
        if (!_forObject.Remove(id, out Queue<ClientOperation>? queue))
        {
            return;
        }

        while (queue.TryDequeue(out ClientOperation? operation))
        {
            if (!_state.CanServe)
            {
                // Clients are paused; nobody would look at the object's queue again.
                _forActive.Enqueue(operation);
            }
            else if (_forObject.TryGetValue(id, out Queue<ClientOperation>? again) && !MayPass(operation, again))
            {
                again.Enqueue(operation);
                if (operation.IsWrite)
                {
                    _shardWrites?.ReadAhead(operation);
                }
            }
            else
            {
                Run(operation);
            }
        }
    }

    /// <summary>Objects may have become ready, it is not known which.</summary>
    public void RetryObjects()
    {
        foreach (ObjectId id in _forObject.Keys.ToArray())
        {
            RetryObject(id);
        }
    }

    /// <summary>The group may take operations now.</summary>
    public void RetryWaiting()
    {
        // The blocklist may name the client of an operation that has waited.
        for (int i = _forActive.Count; i > 0; i--)
        {
            ClientOperation operation = _forActive.Dequeue();
            Execute(operation);
        }
    }

    /// <summary>The primary holds its lease again.</summary>
    public void RetryLease()
    {
        if (_forLease.Count == 0)
        {
            return;
        }

        ClientOperation[] waiting = [.. _forLease];
        _forLease.Clear();
        foreach (ClientOperation operation in waiting)
        {
            Execute(operation);
        }
    }

    /// <summary>The disk may have got back what was freed.</summary>
    public void TickSpace()
    {
        if (_forSpace.Count == 0)
        {
            return;
        }

        ObjectId[] waiting = [.. _forSpace];
        _forSpace.Clear();
        foreach (ObjectId id in waiting)
        {
            RetryObject(id);
        }
    }

    /// <summary>The interval ended while an operation was under way.</summary>
    public void Requeue(ClientOperation operation) => _forActive.Enqueue(operation);

    /// <summary>After a split, operations on objects of other groups leave.</summary>
    public void RerouteForeign()
    {
        for (int i = _forActive.Count; i > 0; i--)
        {
            ClientOperation operation = _forActive.Dequeue();
            if (_state.Holds(operation.Object.Hash))
            {
                _forActive.Enqueue(operation);
            }
            else
            {
                _host.Reached(RarePath.OperationRerouted);
                _host.Reroute(operation);
            }
        }
    }

    /// <summary>The interval is over. An OSD that is the primary again keeps the operations; clients of others send to
    /// the new primary.</summary>
    public void Abandon(bool all = false)
    {
        foreach (ClientOperation operation in _forLease)
        {
            _forActive.Enqueue(operation);
        }

        _forLease.Clear();
        foreach (Queue<ClientOperation> queue in _forObject.Values)
        {
            while (queue.TryDequeue(out ClientOperation? operation))
            {
                _forActive.Enqueue(operation);
            }
        }

        _forObject.Clear();
        _forSpace.Clear();
        if (!_state.IsPrimary || all)
        {
            while (_forActive.TryDequeue(out ClientOperation? operation))
            {
                _host.Drop(operation);
            }
        }
    }

    /// <summary>A client is gone; nobody waits for its operations any more.</summary>
    public void Forget(IConnection connection)
    {
        DropFrom(_forActive, connection);
        foreach (Queue<ClientOperation> queue in _forObject.Values)
        {
            DropFrom(queue, connection); // an empty queue stays until its object is ready
        }

        for (int i = _forLease.Count - 1; i >= 0; i--)
        {
            if (ReferenceEquals(_forLease[i].Connection, connection))
            {
                ClientOperation gone = _forLease[i];
                _forLease.RemoveAt(i);
                _host.Drop(gone);
            }
        }
    }

    private void DropFrom(Queue<ClientOperation> queue, IConnection connection)
    {
        for (int i = queue.Count; i > 0; i--)
        {
            ClientOperation operation = queue.Dequeue();
            if (ReferenceEquals(operation.Connection, connection))
            {
                _host.Drop(operation);
            }
            else
            {
                queue.Enqueue(operation);
            }
        }
    }

    /// <summary>How many operations wait for an object.</summary>
    public int CountFor(ObjectId id) => _forObject.TryGetValue(id, out Queue<ClientOperation>? queue) ? queue.Count : 0;

    /// <summary>Says what an operation waits for, if it waits here.</summary>
    public string? Describe(ClientOperation operation, string stateWords)
    {
        if (_forActive.Contains(operation))
        {
            return _state.Phase != GroupPhase.Active ? $"waits for the group, which is {stateWords}"
                : _state.LackingSite is { } site ? $"waits for a copy at site {site}"
                : _state.Acting.Length < _state.Pool.MinSize
                    ? $"waits for {_state.Pool.PartsName}: {_state.Acting.Length} of the {_state.Pool.MinSize} that "
                        + "min_size wants"
                : "waits: clients are paused (flag pause)";
        }

        if (_forLease.Contains(operation))
        {
            return "waits for the read lease of its replicas";
        }

        foreach ((ObjectId id, Queue<ClientOperation> queue) in _forObject)
        {
            if (queue.Contains(operation))
            {
                return _forSpace.Contains(id)
                        ? "waits for room that its nearly full disk gets back with its next checkpoint"
                    : WaitsForMover?.Invoke(id) == true ? $"waits for {id} to move to another tier"
                    : _gate.IsGathered(id) ? $"waits for other OSDs to read their shards of {id}"
                    : queue.Peek().FetchRounds > 0 && _gate.IsOpen(id)
                        ? $"waits for the disk to read the metadata of {id}"
                    : $"waits for the recovery of {id}";
            }
        }

        return null;
    }
}
