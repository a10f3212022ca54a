using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Clients' writes: what they do to an object, and whether they may.</summary>
internal sealed class ClientWrites
{
    private readonly IPlacementGroupHost _host;
    private readonly GroupState _state;
    private readonly GroupStore _store;
    private readonly ObjectFaults _faults;
    private readonly SnapshotClones _snapshots;
    private readonly RecoveryOperations _recoveries;
    private readonly WriteGate _gate;
    private readonly Replication _replication;
    private readonly TierGate _tiers;
    private readonly WriteRoom _room;
    private readonly WireWriter _steps;

    public ClientWrites(
        IPlacementGroupHost host,
        GroupState state,
        GroupStore store,
        ObjectFaults faults,
        SnapshotClones snapshots,
        RecoveryOperations recoveries,
        WriteGate gate,
        Replication replication,
        TierGate tiers
    )
    {
        _host = host;
        _state = state;
        _store = store;
        _faults = faults;
        _snapshots = snapshots;
        _recoveries = recoveries;
        _gate = gate;
        _replication = replication;
        _tiers = tiers;
        _steps = host.Pools.Outcomes;
        _room = new WriteRoom(host, state);
    }

    /// <summary>Carries out a write that was admitted.</summary>
    /// <returns>Null if it is under way or has been answered as a repetition.</returns>
    public Verdict? Run(ClientOperation operation)
    {
        if (_state.Log.TryFindOperation(operation.Id, out PgVersion known))
        {
            // A first sending repeats nothing. If a later one has overtaken it, nobody waits for its answer; otherwise
            // two senders use one id, and this write must not be taken for done.
            if (!operation.MayRepeat || _state.Log.HashAt(known) != operation.Object.Hash)
            {
                return new Verdict.Refuse(ResultCode.InDoubt);
            }

            AnswerRetry(operation, known);
            return null;
        }

        if (!_snapshots.TryJudge(operation, out ulong newest, out ResultCode refusal))
        {
            return new Verdict.Refuse(refusal);
        }

        SnapHead head = _snapshots.Peek(operation.Object);
        if (newest > head.Sequence && _recoveries.IsBeingCopied(operation.Object.WithSnapshot(newest)))
        {
            // What is there is being removed from a copy that is filled.
            return Verdict.WaitForRecovery(operation.Object.WithSnapshot(newest));
        }

        if (newest > head.Sequence && operation.IsRemoval && !_gate.IsOpen(operation.Object))
        {
            return Verdict.WaitForRecovery(operation.Object); // every member has to keep it as a clone
        }

        InFlightWrite write = _replication.Rent();
        Verdict? verdict = CarryOut(operation, write, in head, newest);
        if (verdict is not null)
        {
            _replication.Recycle(write);
        }

        return verdict;
    }

    private Verdict? CarryOut(ClientOperation operation, InFlightWrite write, in SnapHead head, ulong newest)
    {
        var evaluation = new WriteEvaluation(
            _state.Content,
            _state.Collection,
            Math.Min(
                _host.Options.LargestObjectBytes,
                _state.HasCodedTier ? StripeLayout.LargestObjectBytes : long.MaxValue
            ),
            _store.VersionOf(operation.Object),
            head,
            _state.Pool,
            operation,
            write.Transaction,
            _steps
        );
        ResultCode result = evaluation.Run();
        if (result != ResultCode.Ok || write.Transaction.Count == 0)
        {
            return AnswerUnwritten(operation, result, in evaluation);
        }

        return Place(operation, in evaluation)
            ?? FindRoom(operation, write, in evaluation, clones: newest > head.Sequence)
            ?? OpenRollbackSource(evaluation.RollbackSource)
            ?? Encode(operation, write, Math.Max(newest, head.Sequence))
            ?? Commit(operation, write, in evaluation, in head, newest);
    }

    private Verdict AnswerUnwritten(ClientOperation operation, ResultCode result, in WriteEvaluation evaluation)
    {
        _replication.Answer(operation, result, evaluation.Prior, evaluation.Answered, _steps.WrittenSpan, default);
        return Verdict.Finished;
    }

    // A new object may belong in another tier.
    private Verdict? Place(ClientOperation operation, in WriteEvaluation evaluation)
    {
        if (!evaluation.Exists || evaluation.Prior != PgVersion.Zero)
        {
            return null;
        }

        if (_state.Map.Level >= FormatLevel.Tiers && !Placement.HasHashOfName(operation.Object))
        {
            // Any pool may get tiers or another redundancy, and movers find objects by their names.
            return new Verdict.Refuse(ResultCode.Invalid);
        }

        return _state.Pool.Tiering is null ? null : _tiers.PlaceNew(operation);
    }

    private Verdict? FindRoom(
        ClientOperation operation,
        InFlightWrite write,
        in WriteEvaluation evaluation,
        bool clones
    )
    {
        if (_room.IsEnough(operation, write.Transaction, in evaluation, clones))
        {
            return null;
        }

        _host.Reached(RarePath.NoSpace);
        return (_room.MayFitSoon ? _room.AwaitReturn(operation) : null)
            ?? (_state.Pool.Tiering is null ? null : _tiers.Spill(operation))
            ?? AnswerUnwritten(operation, ResultCode.NoSpace, in evaluation);
    }

    private Verdict? OpenRollbackSource(ObjectId? source)
    {
        if (source is null)
        {
            return null;
        }

        if (!_gate.IsOpen(source) || _faults.MarkIfGarbled(source))
        {
            return Verdict.WaitForRecovery(source);
        }

        _host.Reached(RarePath.RolledBackToSnapshot);
        return null;
    }

    private Verdict? Encode(ClientOperation operation, InFlightWrite write, ulong sequence)
    {
        if (_store.Erasure?.Writes is not { } shards)
        {
            return null;
        }

        WriteEncoding encoding = shards.Encode(operation.Object, write, BlockMap.TagAfter(sequence));
        if (encoding == WriteEncoding.Done)
        {
            return null;
        }

        if (encoding == WriteEncoding.TooLarge)
        {
            return new Verdict.Refuse(ResultCode.TooLarge);
        }

        _host.Reached(RarePath.WaitedForOldBlocks);
        operation.HoldForAnswer(shards.LackingBytes); // a few bytes can make this OSD gather megabytes
        return Verdict.WaitFor(WaitReason.OldBlocks);
    }

    private Verdict? Commit(
        ClientOperation operation,
        InFlightWrite write,
        in WriteEvaluation evaluation,
        in SnapHead head,
        ulong newest
    )
    {
        if (operation.IsMover)
        {
            // A mover clones what it has written within milliseconds, and the clone has to share these blocks.
            write.Transaction.PlaceWritesAtOnce();
            write.Shards?.PlaceWritesAtOnce();
        }

        ObjectId id = operation.Object;
        PgVersion version = _state.NextVersion;
        TierRecord record =
            _state.Pool.Tiering is null || operation.IsMover
                ? head.Record
                : _snapshots.RecordAfterWrite(in head, evaluation.Prior == PgVersion.Zero, version);
        Invariant.Holds(
            _state.Pool.Tiering is null || TierGate.MayChange(operation, head.Record),
            "a write changes an object that has left this tier, or a copy that does not count yet"
        );
        operation.Place = record.Generation == 0 ? operation.Place : new ObjectPlace(_state.Pool.Id, record.Generation);
        bool stands =
            head.Packed.IsEmpty && newest == 0 && record == default
                ? evaluation.Exists
                : _snapshots.Keep(operation, write, in evaluation, in head, newest, version, record);
        if (stands)
        {
            _store.SetVersion(write.Transaction, id, version);
        }

        byte[] reply = evaluation.HasInline ? _steps.ToArray() : [];
        if (reply.Length > OperationLimits.LongestKeptAnswer)
        {
            (write.LongAnswer, reply) = (reply, OperationLimits.AnswerNotKept(operation.StepCount));
        }

        write.Operation = operation;
        write.Entry = new PgLogEntry(
            version,
            evaluation.Prior,
            id,
            stands ? LogEntryKind.Modify : LogEntryKind.Delete,
            operation.Id,
            reply,
            write.Effects
        );
        long objects = (evaluation.Exists ? 1 : 0) - (evaluation.Existed ? 1 : 0) + write.Effects.Length;
        if (
            !_replication.TryCommit(
                write,
                objects,
                evaluation.SizeAfter - evaluation.SizeBefore + write.CloneBytes,
                evaluation.RollbackSource
            )
        )
        {
            _host.Reached(RarePath.NoSpace);
            return _room.AwaitReturn(operation) ?? new Verdict.Refuse(ResultCode.NoSpace);
        }

        _store.Erasure?.Cache.OnWritten(write, _state.Layout!);
        _state.Begun.ClientWrites++;
        if (!Housekeeping.Includes(operation, _state.Map))
        {
            _host.Counters.Writes++;
            _host.Counters.WriteBytes += operation.Data.Length;
        }

        return null;
    }

    // The operation was done before. Its first outcome stands; while that is not durable everywhere, the retry waits
    // for it.
    private void AnswerRetry(ClientOperation operation, PgVersion version)
    {
        if (version <= _replication.CommittedTo)
        {
            PgLogEntry? entry = _state.Log.Find(version);
            _host.Reached(entry is null ? RarePath.DuplicateBeyondLog : RarePath.DuplicateAnswered);
            if (version.Epoch < _state.Interval)
            {
                _host.Reached(RarePath.DuplicateAfterFailover);
            }

            _replication.AnswerWritten(operation, entry, version);
            return;
        }

        if (_replication.TryJoin(operation, version))
        {
            _host.Reached(RarePath.DuplicateInFlight);
            return;
        }

        Invariant.Fail($"pg {_state.Id}: operation {operation.Id} at {version} is neither committed nor in flight");
    }
}
