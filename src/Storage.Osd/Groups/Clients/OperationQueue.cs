using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>Where client operations wait, and in which order they go on. It acts on what <see cref="Admission"/> and
/// the duties that carry operations out have decided.</summary>
internal sealed class OperationQueue(
    IPlacementGroupHost host,
    GroupState state,
    Admission admission,
    Recovery recovery,
    WriteGate gate,
    ReadLease lease,
    OperationFetches fetches,
    ShardWrites? shardWrites,
    Replication replication,
    TierGate tiers,
    MoverSteps moverSteps,
    ClientWrites writes,
    ClientReads reads
) : IWaitingLine
{
    private readonly Queue<ClientOperation> _forActive = new();
    private readonly Dictionary<ObjectId, Queue<ClientOperation>> _forObject = [];
    private readonly List<ClientOperation> _forLease = [];

    // Objects whose operations try again with the next tick.
    private readonly List<(ObjectId Object, WaitReason Reason)> _forTick = [];

    public Action<ClientOperation, ObjectId> OnFetched => field ??= (_, id) => RetryObject(id);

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

    public Queue<ClientOperation>? WaitingFor(ObjectId id) =>
        _forObject.Count > 0 && _forObject.TryGetValue(id, out Queue<ClientOperation>? queue) ? queue : null;

    public bool HasEarlierForGroup(ClientOperation operation) =>
        _forActive.Any(earlier =>
            earlier.Id.Client == operation.Id.Client
            && earlier.Id.Sequence < operation.Id.Sequence
            && earlier.Object == operation.Object
        );

    /// <summary>Takes a client's operation; this OSD is the primary in a map at least as new as the client's.</summary>
    public void Execute(ClientOperation operation)
    {
        Invariant.Holds(state.IsPrimary, "a client operation is carried out by an OSD that is not the primary");
        if ((admission.Judge(operation, this, MoverReport.None) ?? CarryOut(operation)) is { } verdict)
        {
            Follow(operation, verdict, isResumed: false);
        }
    }

    /// <summary>Carries out a read that a member may answer although it is not the primary.</summary>
    public void ExecuteDirectRead(ClientOperation read)
    {
        CountQueued(read);
        if (reads.Run(read) is { } verdict)
        {
            Follow(read, verdict, isResumed: false);
        }
    }

    /// <summary>Takes a read back that has begun and could not be answered.</summary>
    /// <param name="read">The read.</param>
    /// <param name="verdict">Null to judge it again at once.</param>
    public void TakeBack(ClientOperation read, Verdict? verdict)
    {
        if (verdict is null)
        {
            Execute(read);
        }
        else
        {
            Follow(read, verdict, isResumed: false);
        }
    }

    private Verdict? CarryOut(ClientOperation operation)
    {
        if (operation.IsMover && state.Pool.Tiering is not null && moverSteps.TryRun(operation, out Verdict? verdict))
        {
            return verdict;
        }

        CountQueued(operation);
        return operation.IsWrite ? writes.Run(operation) : reads.Run(operation);
    }

    private void CountQueued(ClientOperation operation)
    {
        operation.Queued = host.Now - operation.Arrived;
        host.Counters.QueueLatency.Add(operation.Queued);
    }

    private void Follow(ClientOperation operation, Verdict verdict, bool isResumed)
    {
        switch (verdict)
        {
            case Verdict.Wait wait:
                Park(operation, wait, isResumed);
                break;
            case Verdict.Refuse refusal:
                Refuse(operation, refusal.Result);
                break;
            case Verdict.Answer answer:
                replication.Answer(operation, answer.Result, PgVersion.Zero, 0, default, default);
                break;
            case Verdict.Drop:
                host.Drop(operation);
                break;
            case Verdict.Reroute:
                host.Reached(RarePath.OperationRerouted); // it was under way when the PG was split
                host.Reroute(operation);
                break;
            default:
                Invariant.Holds(verdict is Verdict.Finish);
                break;
        }
    }

    // Whatever ends a wait is started after the operation has lined up, because it may end at once.
    private void Park(ClientOperation operation, Verdict.Wait wait, bool isResumed)
    {
        ObjectId id = operation.Object;
        switch (wait.Reason)
        {
            case WaitReason.Group:
                bool lacksMembers = state.CanServe || (state.Phase == GroupPhase.Active && !state.HasEnough);
                host.Reached(lacksMembers ? RarePath.WaitedForMinSize : RarePath.WaitedForActive);
                _forActive.Enqueue(operation);
                break;
            case WaitReason.Turn:
                LineUp(operation, id);
                ReadAhead(operation, isResumed);
                break;
            case WaitReason.Fetch or WaitReason.Rows:
                LineUp(operation, id);
                break;
            case WaitReason.Recovery:
                AwaitRecovery(operation, wait.Wanted!);
                break;
            case WaitReason.Lease:
                host.Reached(RarePath.LeaseMissing);
                _forLease.Add(operation);
                lease.Renew();
                break;
            case WaitReason.Space or WaitReason.Pause:
                LineUp(operation, id);
                _forTick.Add((id, wait.Reason));
                break;
            case WaitReason.OldBlocks:
                LineUpFirst(operation);
                shardWrites!.Gather(id);
                break;
            case WaitReason.Mover or WaitReason.Gathering:
                LineUpFirst(operation);
                break;
            default:
                LineUpFirst(operation);
                tiers.CallMover(id, wait, report => RetryObject(id, report));
                break;
        }
    }

    // The reads of those in a line overlap. A resumed one has asked for its metadata when it arrived.
    private void ReadAhead(ClientOperation operation, bool isResumed)
    {
        if (!isResumed)
        {
            fetches.ReadAhead(operation);
        }
        else if (operation.IsWrite)
        {
            shardWrites?.ReadAhead(operation);
        }
    }

    private void AwaitRecovery(ClientOperation operation, ObjectId wanted)
    {
        if (admission.WouldWaitInVain(operation, wanted))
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
        host.Reached(RarePath.WaitedForObject);
        recovery.CopyFirst(wanted);
    }

    private void LineUp(ClientOperation operation, ObjectId wanted)
    {
        if (!_forObject.TryGetValue(wanted, out Queue<ClientOperation>? queue))
        {
            _forObject.Add(wanted, queue = new Queue<ClientOperation>());
        }

        queue.Enqueue(operation);
    }

    private void LineUpFirst(ClientOperation operation)
    {
        int later = CountFor(operation.Object);
        LineUp(operation, operation.Object);
        for (Queue<ClientOperation> queue = _forObject[operation.Object]; later > 0; later--)
        {
            queue.Enqueue(queue.Dequeue());
        }
    }

    private void Refuse(ClientOperation operation, ResultCode result) =>
        host.Complete(operation, result, PgVersion.Zero, 0, default);

    /// <summary>Ends what waits for an object that cannot be read.</summary>
    public void Fail(ObjectId id)
    {
        if (_forObject.Remove(id, out Queue<ClientOperation>? queue))
        {
            while (queue.TryDequeue(out ClientOperation? operation))
            {
                // An error tells the client that nothing was done, which is untrue of a write that is in the log.
                bool isLogged = operation.IsWrite && state.Log.TryFindOperation(operation.Id, out _);
                Refuse(operation, isLogged ? ResultCode.InDoubt : ResultCode.IoError);
            }
        }
    }

    /// <summary>An object may have become ready: its waiting operations go on in their order.</summary>
    /// <param name="id">The object.</param>
    /// <param name="report">Of the mover for which they have waited.</param>
    public void RetryObject(ObjectId id, MoverReport report = MoverReport.None)
    {
        if (!_forObject.Remove(id, out Queue<ClientOperation>? queue))
        {
            return;
        }

        while (queue.TryDequeue(out ClientOperation? operation))
        {
            if ((admission.Judge(operation, this, report) ?? CarryOut(operation)) is { } verdict)
            {
                Follow(operation, verdict, isResumed: true);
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

    /// <summary>Pauses are over, and the disk may have got back what was freed.</summary>
    public void Tick()
    {
        if (_forTick.Count == 0)
        {
            return;
        }

        ObjectId[] waiting = [.. _forTick.Select(wait => wait.Object)];
        _forTick.Clear();
        foreach (ObjectId id in waiting)
        {
            RetryObject(id);
        }
    }

    /// <summary>The interval ended while an operation was under way.</summary>
    public void Requeue(ClientOperation operation)
    {
        operation.MayRepeat = true;
        _forActive.Enqueue(operation);
    }

    /// <summary>After a split, operations on objects of other groups leave.</summary>
    public void RerouteForeign()
    {
        for (int i = _forActive.Count; i > 0; i--)
        {
            ClientOperation operation = _forActive.Dequeue();
            if (state.Holds(operation.Object.Hash))
            {
                _forActive.Enqueue(operation);
            }
            else
            {
                Follow(operation, Verdict.Rerouted, isResumed: true);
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
        _forTick.Clear();
        if (!state.IsPrimary || all)
        {
            while (_forActive.TryDequeue(out ClientOperation? operation))
            {
                host.Drop(operation);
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
                host.Drop(gone);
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
                host.Drop(operation);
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
            return state.Phase != GroupPhase.Active ? $"waits for the group, which is {stateWords}"
                : state.LackingSite is { } site ? $"waits for a copy at site {site}"
                : state.Acting.Length < state.Pool.MinSize
                    ? $"waits for {state.Pool.PartsName}: {state.Acting.Length} of the {state.Pool.MinSize} that "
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
                return _forTick.Contains((id, WaitReason.Space))
                        ? "waits for room that its nearly full disk gets back with its next checkpoint"
                    : tiers.Blocks(id) ? $"waits for {id} to move to another tier"
                    : gate.IsGathered(id) ? $"waits for other OSDs to read their {state.Pool.PartsName} of {id}"
                    : queue.Peek().FetchRounds > 0 && gate.IsOpen(id)
                        ? $"waits for the disk to read the metadata of {id}"
                    : $"waits for the recovery of {id}";
            }
        }

        return null;
    }
}
