using System.Buffers.Binary;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Carries out the steps that only movers may send. Each is alone in its operation.</summary>
/// <param name="host">For the store and the policy.</param>
/// <param name="state">The group's.</param>
/// <param name="store">For objects' versions.</param>
/// <param name="snapshots">Tells which clones an object has.</param>
/// <param name="writable">Tells which objects may change.</param>
/// <param name="replication">Carries writes out on all members.</param>
/// <param name="gate">Holds clients' writes.</param>
internal sealed class MoverSteps(
    IPlacementGroupHost host,
    GroupState state,
    GroupStore store,
    SnapshotClones snapshots,
    WriteGate writable,
    Replication replication,
    TierGate gate
)
{
    private readonly ObjectChanges _changes = new(state);
    private readonly WriteRoom _room = new(host, state);

    /// <summary>Carries an operation out if it is such a step, and was not done before.</summary>
    /// <param name="operation">A mover's.</param>
    /// <param name="verdict">Null if it is under way or answered.</param>
    public bool TryRun(ClientOperation operation, out Verdict? verdict)
    {
        verdict = null;
        Invariant.Holds(!state.Missing.ContainsKey(operation.Object), "a mover's step on an object that is missing");
        var reader = new WireReader(operation.Steps);
        OperationStep step = OperationStep.Decode(ref reader);
        if (
            operation.StepCount != 1
            || operation.Object.Name.Length == 0
            || operation.IsWrite != OperationStep.Changes(step.Code)
            || (operation.IsWrite && state.Log.TryFindOperation(operation.Id, out _))
        )
        {
            return false;
        }

        switch (step.Code)
        {
            case OperationCode.OutlineObject:
                Outline(operation, in step);
                return true;
            case OperationCode.SwapTierRecord when RecordSwap.Decode(step.Value) is { KeepsRules: true } swap:
                verdict = Swap(operation, swap);
                return true;
            case OperationCode.KeepClone when step.Value.Length % sizeof(ulong) == 0:
                verdict = KeepClone(operation, (ulong)step.Offset, step.Value);
                return true;
            default:
                return false;
        }
    }

    private SnapSet SetOf(ObjectId id, out long size) =>
        state.Content.TryStat(state.Collection, id, out size)
            ? snapshots.Peek(id).ToSet().WithRecord(snapshots.RecordOf(id))
            : SnapSet.Empty.WithTombstone(true);

    private void Outline(ClientOperation operation, in OperationStep step)
    {
        ObjectId id = operation.Object;
        PgVersion version = store.VersionOf(id);
        var since = new WireReader(step.Key);
        List<TouchedRange>? written = step.Key.Length == 12 ? _changes.List(id, since.ReadPgVersion(), version) : null;
        SnapSet set = SetOf(id, out long size);
        if (step.Length > 0 && set.Record.Leaving != 0)
        {
            gate.Hold(id, TimeSpan.FromMilliseconds(Math.Min(step.Length, int.MaxValue)));
        }

        var outline = new WireWriter(128);
        new ObjectOutline(version, size, set, written).Encode(outline);
        var reply = new WireWriter(outline.Length + 16);
        OperationReply.EncodeStep(reply, ResultCode.Ok, 0, outline.WrittenSpan);
        replication.Answer(operation, ResultCode.Ok, version, 1, reply.WrittenSpan, default);
    }

    private Verdict? Swap(ClientOperation operation, RecordSwap swap)
    {
        ObjectId id = operation.Object;
        SnapSet set = SetOf(id, out long size);
        if (Judge(operation, set, swap) is not ResultCode.Ok and ResultCode refusal)
        {
            replication.Answer(operation, refusal, store.VersionOf(id), 0, default, default);
            return null;
        }

        bool drops = swap.Next.Generation != set.Record.Generation;
        SnapClone[] dropped = drops ? set.Clones : [];
        if (AwaitClones(id, dropped) is { } wait)
        {
            return wait;
        }

        InFlightWrite write = replication.Rent();
        if (drops || swap.Next == default)
        {
            write.Transaction.Remove(state.Collection, id);
        }

        write.Effects = Array.ConvertAll(dropped, clone =>
        {
            write.Transaction.Remove(state.Collection, id.WithSnapshot(clone.Id));
            return new CloneEffect(clone.Id, LogEntryKind.Delete, store.VersionOf(id.WithSnapshot(clone.Id)));
        });
        SnapSet next = (drops ? SnapSet.Empty.WithTombstone(true) : set).WithRecord(swap.Next);
        dropped = Array.FindAll(dropped, clone =>
            snapshots.LoggedVersionOf(id.WithSnapshot(clone.Id)) != PgVersion.Zero
        );
        long objects = dropped.Length + (drops && !set.IsTombstone ? 1 : 0);
        long bytes = drops ? size + dropped.Sum(clone => clone.Size) : 0;
        Invariant.Holds(
            swap.Next != default || snapshots.IsEmpty(id) || drops,
            "a tier forgets its record of an object whose clones it keeps"
        );
        Verdict? verdict = Commit(operation, write, swap.Next == default ? null : next, -objects, -bytes);
        if (verdict is null)
        {
            host.Tiers.Policy.OnRecordChanged(state, id, swap);
            gate.Release(id);
        }

        return verdict;
    }

    private ResultCode Judge(ClientOperation operation, SnapSet set, RecordSwap swap)
    {
        ObjectId id = operation.Object;
        PoolTiering tiering = state.Pool.Tiering!;
        if (
            swap.Planned != tiering.Changed
            || swap.Expected != set.Record
            || swap.Next == set.Record
            || (swap.IfVersion != 0 && swap.IfVersion != store.VersionOf(id).Number)
            || (swap.OnlyIfEmpty && !set.IsEmpty)
        )
        {
            return ResultCode.GuardFailed;
        }

        // Changes of a record that is there take no room worth speaking of, and are what frees a full tier.
        bool hasRoom = swap.Begins
            ? tiering.IsOpen(state.Pool.Id) && TakesCopy(operation, swap)
            : set.Record != default || _room.TakesNotes;
        return hasRoom ? ResultCode.Ok : ResultCode.NoSpace;
    }

    // While the directory drains, a write to a missing object needs an empty place here before anybody can judge it.
    // That write may be one which a full disk still takes, such as a discard or a gateway's sign of life.
    private bool TakesCopy(ClientOperation operation, RecordSwap begin) =>
        begin is { Bytes: 0, Claim.Reason: MoveReason.Placement } && !state.Pool.Tiering!.IsOpen(state.Pool.DirectoryId)
            ? _room.TakesNotes
            : _room.Takes(begin.Bytes, operation.IsBackgroundMove)
                && host.Tiers.Policy.Admits(state, operation.Object, begin);

    private Verdict? AwaitClones(ObjectId id, SnapClone[] clones) =>
        clones
            .Select(clone => id.WithSnapshot(clone.Id))
            .FirstOrDefault(clone => !writable.IsOpen(clone) || writable.IsGathered(clone))
            is { } busy
            ? Verdict.WaitForRecovery(busy)
            : null;

    // An arriving copy is given its past in the order in which it was made, so that it shares blocks as its source
    // does.
    private Verdict? KeepClone(ClientOperation operation, ulong sequence, ReadOnlySpan<byte> packed)
    {
        ObjectId id = operation.Object;
        SnapSet set = SetOf(id, out long size);
        var shown = new List<ulong>();
        bool isValid = sequence > set.Sequence && sequence <= SnapshotIntervals.LargestId;
        for (ulong before = sequence + 1; isValid && !packed.IsEmpty; packed = packed[sizeof(ulong)..])
        {
            ulong snapshot = BinaryPrimitives.ReadUInt64LittleEndian(packed);
            (isValid, before) = (snapshot < before && snapshot > set.Sequence, snapshot);

            // This PG may have reported that it holds nothing of a removed snapshot, and would not look again.
            if (!state.Pool.RemovedSnapshots.Contains(snapshot) && !state.Pool.PurgedSnapshots.Contains(snapshot))
            {
                shown.Add(snapshot);
            }
        }

        if (!isValid)
        {
            return new Verdict.Refuse(ResultCode.Invalid);
        }

        SnapClone? clone = shown.Count == 0 || set.IsTombstone ? null : new SnapClone(sequence, size, [.. shown]);
        if (clone is not null && AwaitClones(id, [clone]) is { } wait)
        {
            return wait;
        }

        InFlightWrite write = replication.Rent();
        if (clone is not null)
        {
            snapshots.AppendClone(write.Transaction, id, id.WithSnapshot(sequence), hasSet: true, state.NextVersion);
            write.Effects = [new CloneEffect(sequence, LogEntryKind.Modify, PgVersion.Zero)];
        }

        return Commit(operation, write, set.Advance(sequence, clone), write.Effects.Length, clone?.Size ?? 0);
    }

    private Verdict.Refuse? Commit(
        ClientOperation operation,
        InFlightWrite write,
        SnapSet? set,
        long objects,
        long bytes
    )
    {
        ObjectId id = operation.Object;
        if (set is not null)
        {
            write.Transaction.Touch(state.Collection, id);
            write.Transaction.SetAttribute(state.Collection, id, SnapSet.Attribute, set.Encode());
            store.SetVersion(write.Transaction, id, state.NextVersion);
        }

        LogEntryKind kind = set is null ? LogEntryKind.Delete : LogEntryKind.Modify;
        write.Operation = operation;
        write.Entry = new PgLogEntry(state.NextVersion, store.VersionOf(id), id, kind, operation.Id, [], write.Effects);
        if (replication.TryCommit(write, objects, bytes, null))
        {
            return null;
        }

        replication.Recycle(write);
        return new Verdict.Refuse(ResultCode.NoSpace);
    }
}
