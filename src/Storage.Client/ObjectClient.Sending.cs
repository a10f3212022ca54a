using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Client;

// Which OSD an operation goes to, when it is sent, and what the OSD's answer means.
public sealed partial class ObjectClient
{
    private const int KeptLanes = 4096;
    private static readonly TimeSpan s_disagreementPause = TimeSpan.FromMilliseconds(100);

    // The newest map that an OSD had when it answered.
    private Epoch _answeredBy;

    internal bool IsWanted(OsdSession session)
    {
        foreach (GroupLane lane in _lanes.Values)
        {
            if (lane.Operations > 0 && ReferenceEquals(lane.Session, session))
            {
                return true;
            }
        }

        return false;
    }

    internal void Forget(OsdSession session)
    {
        if (_sessions.TryGetValue(session.Osd, out OsdSession? known) && ReferenceEquals(known, session))
        {
            _sessions.Remove(session.Osd);
        }

        session.Retire();
        DropIdleLanes();
    }

    /// <summary>Sends whatever can be sent, in the order of issue.</summary>
    internal void SendWaiting()
    {
        if (_unsent == 0)
        {
            return;
        }

        for (PendingOperation? operation = _issued.First; operation is { Admitted: true }; operation = operation.Next)
        {
            if (operation.SentOn is null && operation.Lane is not null)
            {
                TrySend(operation);
            }
        }
    }

    internal void OnReply(OsdSession session, in OperationReply reply, BufferSegment data)
    {
        // An answer to an earlier sending is ignored: the later one will be answered too. A success is remembered there
        // and gives the same answer; a refusal is not, so the later copy may still take effect, and the operation must
        // not end before it.
        if (
            !_operations.TryGetValue(reply.Sequence, out PendingOperation? operation)
            || !ReferenceEquals(operation.SentOn, session)
            || reply.Attempt != operation.Attempt
        )
        {
            return;
        }

        // A tier that is gone may have left its owner: the newer map tells.
        if (
            reply.Result == ResultCode.WrongPrimary
            || (reply.Result == ResultCode.NoSuchPool && operation.IsRouted && operation.Lane!.Pool.TierOf != 0)
        )
        {
            OnWrongPrimary(operation, reply.MapEpoch);
            return;
        }

        _answeredBy = reply.MapEpoch > _answeredBy ? reply.MapEpoch : _answeredBy;
        if (reply.Result == ResultCode.Moved && operation.Route is not null)
        {
            MarkUnsent(operation);
            Redirect(operation, reply.Place, reply.MapEpoch);
            Admit();
            CompleteRefused();
            return;
        }

        operation.Route?.OnAnswered(operation, reply.Place);
        OperationResult result = OperationResult.Create(
            reply.Result,
            operation.Lane!.Pool.VisibleVersion(reply.Version),
            reply.StepCount,
            reply.Steps,
            data
        );
        LearnFromAnswer(operation, in reply);
        Remove(operation);
        if (reply.Result == ResultCode.Blocklisted && operation.Context.LockOwner == 0)
        {
            Fence();
        }
        else
        {
            Admit();
        }

        operation.Complete(result);
        CompleteRefused();
    }

    internal void OnSessionLost(OsdSession session)
    {
        for (PendingOperation? operation = _issued.First; operation is { Admitted: true }; operation = operation.Next)
        {
            if (ReferenceEquals(operation.SentOn, session))
            {
                MarkUnsent(operation);
            }
        }

        if (_unsent > 0)
        {
            ArmWatchdog();
            SendWaiting(); // direct reads go to the primary
        }
    }

    // Takes back an operation that is not sent, and that its tier has not carried out.
    private void Redirect(PendingOperation operation, ObjectPlace place, Epoch epoch)
    {
        Uncount(operation);
        LeaveLane(operation);
        if (operation.Route is not { } route)
        {
            return;
        }

        route.OnRefused(operation, place, epoch);
        if (route is { NeedsPause: true, IsPaused: false })
        {
            route.IsPaused = true;
            route.Pause = NextPause(route.Pause);
            Loop.Schedule(route.Pause, _ => EndPause(route), null);
        }

        _routes.Stir(route);
    }

    private void EndPause(ObjectRoute route)
    {
        route.IsPaused = false;
        if (!_disposed)
        {
            _routes.Stir(route);
            Admit();
            CompleteRefused();
        }
    }

    private void SendPlaced(PendingOperation operation)
    {
        if (operation.Lane!.Unsent == 1)
        {
            TrySend(operation);
        }
        else
        {
            SendWaiting();
        }
    }

    private void OnWrongPrimary(PendingOperation operation, Epoch osdEpoch)
    {
        if (operation.IsDirect)
        {
            OnDirectReadRefused(operation);
            return;
        }

        GroupLane lane = operation.Lane!;
        bool sentByOlderMap = operation.SentEpoch < _map!.Epoch;

        // All operations of the PG go again, from the first one on: their order must not change.
        for (PendingOperation? other = _issued.First; other is { Admitted: true }; other = other.Next)
        {
            if (ReferenceEquals(other.Lane, lane) && other.SentOn is not null)
            {
                MarkUnsent(other);
            }
        }

        if (osdEpoch > _map.Epoch)
        {
            lane.WaitFor = osdEpoch;
        }
        else if (!sentByOlderMap && !lane.Held)
        {
            // By the same map we disagree, or the OSD is behind: no hurry.
            lane.Held = true;
            Loop.Schedule(s_disagreementPause, static s => ((ObjectClient)s!).ReleaseHeld(), this);
        }

        ArmWatchdog();
        SendWaiting();
    }

    private void ReleaseHeld()
    {
        if (_disposed)
        {
            return;
        }

        foreach (GroupLane lane in _lanes.Values)
        {
            lane.Held = false;
        }

        SendWaiting();
    }

    /// <summary>Finds the PG of an operation.</summary>
    /// <returns>False if there is no map yet, or none with the pool: then it is refused once a map is known to be the
    /// newest. Also false while it waits in its object's route, and if it is refused for its lock's owner.</returns>
    private bool Place(PendingOperation operation)
    {
        if (_map is null)
        {
            return false;
        }

        if (!_owners.TryUse(operation.Context.LockOwner))
        {
            _refused.Enqueue((operation, operation.Sequence, ResultCode.Blocklisted));
            return false;
        }

        if (_map.FindPool(operation.Pool) is not { } pool || (pool.PgCount == 0 && !operation.IsRouted))
        {
            if (operation.Question == 0)
            {
                operation.Question = AskNewest();
            }
            else if (operation.Question <= _answeredQuestion && _map.Epoch >= _newestEpoch)
            {
                _refused.Enqueue((operation, operation.Sequence, ResultCode.NoSuchPool));
            }

            return false;
        }

        if (pool.Tiering is not null && operation.IsRouted)
        {
            if (_routes.Choose(operation, pool, _map) is not { } tier)
            {
                return false;
            }

            pool = tier;
        }

        PgId group = ClusterMap.GroupOf(pool, operation.Hash);
        if (!_lanes.TryGetValue(group, out GroupLane? lane))
        {
            lane = _freeLanes.TryPop(out GroupLane? pooled) ? pooled : new GroupLane();
            lane.Reset(group);
            lane.Follow(_map, _hints, _near);
            lane.Session = SessionFor(lane.Primary);
            _lanes.Add(group, lane);
        }

        if (operation.Context.MoverPlace is not null && _answeredBy > lane.WaitFor)
        {
            // An object's new tier has to know the fences and snapshots that its old one knew.
            lane.WaitFor = _answeredBy;
        }

        operation.Lane = lane;
        lane.Operations++;
        lane.Unsent++;
        return true;
    }

    private void LeaveLane(PendingOperation operation)
    {
        if (operation.Lane is not { } lane)
        {
            return;
        }

        operation.Lane = null;
        lane.Operations--;
        if (operation.SentOn is null)
        {
            lane.Unsent--;
        }

        Invariant.Holds(lane.Unsent >= 0 && lane.Unsent <= lane.Operations);
        if (lane.Operations > 0)
        {
            return;
        }

        (lane.WaitFor, lane.Held) = (Epoch.None, false);
        if (lane.Fate is LaneFate.Regroup or LaneFate.PoolGone || _lanes.Count > KeptLanes)
        {
            Drop(lane);
        }
    }

    private void DropIdleLanes()
    {
        foreach (GroupLane lane in _lanes.Values)
        {
            if (lane.Operations == 0)
            {
                Drop(lane);
            }
        }
    }

    private void Drop(GroupLane lane)
    {
        if (_lanes.TryGetValue(lane.Group, out GroupLane? known) && ReferenceEquals(known, lane))
        {
            _lanes.Remove(lane.Group);
        }

        _freeLanes.Push(lane);
    }

    private void MarkUnsent(PendingOperation operation)
    {
        Invariant.Holds(operation.SentOn is not null);
        operation.SentOn = null;
        operation.Lane!.Unsent++;
        _unsent++;
    }

    private OsdSession? SessionFor(OsdId id)
    {
        if (!id.IsSome || _map!.FindOsd(id) is not { IsUp: true } osd)
        {
            return null;
        }

        if (!_sessions.TryGetValue(id, out OsdSession? session))
        {
            session = new OsdSession(this, osd);
            _sessions.Add(id, session);
            session.Dial();
        }

        return session;
    }

    private void TrySend(PendingOperation operation)
    {
        GroupLane lane = operation.Lane!;
        if (
            _map is null
            || _fenced
            || lane.Held
            || lane.WaitFor > _map.Epoch
            || lane.Session is not { CanSend: true } session
            || (_map.Flags & ClusterFlags.Pause) != 0
        )
        {
            return;
        }

        bool mayHaveRun = operation.IsCounted && operation.Operation!.IsWrite;
        Send(operation, ChooseSession(operation, session), mayHaveRun);
    }

    private void Send(PendingOperation operation, OsdSession session, bool mayHaveRun = false)
    {
        ObjectOperation steps = operation.Operation!;
        OperationContext context = operation.Context;
        OperationFlags flags =
            (steps.IsWrite ? OperationFlags.Write : OperationFlags.None)
            | DirectFlagsOf(operation)
            | UseFlagsOf(context.Use)
            | TierFlagsOf(operation)
            | (context.EvenIfFull ? OperationFlags.FullTry : OperationFlags.None)
            | (context.Snapshots is not null ? OperationFlags.Snapshots : OperationFlags.None)
            | (context.LockOwner != 0 ? OperationFlags.LockOwner : OperationFlags.None)
            | (
                operation.Trace is not null && _map!.Level >= FormatLevel.Receipts
                    ? OperationFlags.Trace
                    : OperationFlags.None
            );
        if (context.Watch is { } watch && _map!.Level >= FormatLevel.Watches)
        {
            flags |= OperationFlags.Watch;
            watch.OnSent(this, session);
        }

        if (mayHaveRun && !context.IsRepeatable && _map!.Level >= FormatLevel.LateRepetitions)
        {
            flags |= OperationFlags.Repeated;
        }

        // To an OSD, 1 says that no earlier sending exists.
        operation.Attempt = operation.Attempt == ushort.MaxValue ? (ushort)2 : (ushort)(operation.Attempt + 1);
        _body.Clear();
        new OperationRequest
        {
            Id = new OperationId(_options.ClientId, operation.Sequence),
            Attempt = operation.Attempt,
            MapEpoch = _map!.Epoch,
            Pool = operation.Lane!.Group.Pool,
            Hash = operation.Hash,
            Flags = flags,
            ReadSnapshot = context.ReadSnapshot ?? ObjectId.NoSnapshot,
            SnapshotBarrier = context.Snapshots?.Barrier ?? 0,
            Snapshots = context.Snapshots is null ? default : context.Snapshots.Packed,
            LockOwner = context.LockOwner,
            Committed = operation.Lane.Committed,
            Generation = (context.MoverPlace ?? operation.Place)?.Generation ?? 0,
            FirstSentBy = operation.FirstSentBy,
            Name = operation.NameBuffer.AsSpan(0, operation.NameLength),
            StepCount = steps.Count,
            Steps = steps.EncodedSteps,
        }.Encode(_body);
        if (steps.IsWrite && operation.Lane.IsReadOnly)
        {
            // It may wait for hours. Such writes would use up the budget, and no read could be sent any more.
            _bytesInFlight -= operation.Cost;
            operation.Cost = 0;
        }

        operation.SentOn = session;
        operation.SentEpoch = _map.Epoch;
        operation.Lane.Unsent--;
        _unsent--;
        session.Send(_body.WrittenSpan, steps.Data);
    }

    private static OperationFlags TierFlagsOf(PendingOperation operation) =>
        operation.Route is { } route ? OperationFlags.Tiered | (route.IsAstray ? OperationFlags.Astray : 0)
        : operation.Context.MoverPlace is null ? OperationFlags.None
        : OperationFlags.Tiered | OperationFlags.Mover;

    // Older OSDs would refuse the flags.
    private OperationFlags UseFlagsOf(DataUsage use) =>
        use == DataUsage.Normal || _map!.Level < FormatLevel.Tiers ? OperationFlags.None
        : use == DataUsage.Stream ? OperationFlags.Stream
        : OperationFlags.Background;

    internal void OnTrace(OsdSession session, OperationTrace trace)
    {
        if (_operations.TryGetValue(trace.Sequence, out PendingOperation? operation) && operation.Trace is not null)
        {
            Tracing.Add(operation, session.Osd, trace, Loop.TimeProvider.GetUtcNow());
        }
    }
}
