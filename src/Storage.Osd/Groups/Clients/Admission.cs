using System.Runtime.CompilerServices;
using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Osd;

/// <summary>
/// Decides whether a client's operation runs in this PG now. Its gates may start work on the object, such as a fetch or
/// a repair, but they never answer, queue or drop the operation: they return a <see cref="Verdict"/>.
/// </summary>
internal sealed class Admission(
    IPlacementGroupHost host,
    GroupState state,
    GroupStore store,
    SnapshotClones snapshots,
    ObjectFaults faults,
    ScrubFindings findings,
    Scrubber scrubber,
    RecoveryOperations recoveries,
    WriteGate writable,
    ReadLease lease,
    OperationFetches fetches,
    SalvageReads salvage,
    LostLogGate lostLog,
    OutdatedGate outdated,
    TierGate tiers
)
{
    /// <summary>While this OSD is the primary: no other one was in any map since this one.</summary>
    public Epoch PrimarySince { get; set; }

    /// <summary>Asks the gates in their order; the first verdict counts.</summary>
    /// <param name="operation">The operation. If it may run, its target and its place are set.</param>
    /// <param name="line">The operations that wait in the PG.</param>
    /// <param name="report">Of the mover for which it has just waited.</param>
    /// <returns>Null if it runs now.</returns>
    public Verdict? Judge(ClientOperation operation, IWaitingLine line, MoverReport report) =>
        // Whether it is for this PG and this primary at all.
        BelongsHere(operation)
        ?? IsNotFenced(operation)
        ?? KnowsEndedFences(operation)
        ?? WasSentToThisPrimary(operation)
        // Whether it is its turn. That comes first also while clients are paused, so that they keep their order.
        ?? IsNext(operation, line)
        ?? GroupServes(operation, line)
        // Whether its object is at hand. From the lease on, an answer may tell what the object looks like.
        ?? ObjectIsAtHand(operation, line)
        ?? LeaseIsHeld()
        ?? RowsAreFree(operation)
        // Whether this copy can vouch for the operation and its object. No other tier could tell what was done here.
        ?? (operation.MayRepeat ? IsNewOrKnown(operation) : null)
        ?? CopyIsTrusted(operation)
        ?? (state.History.LostLog.IsOpen ? lostLog.Judge(operation, report) : null)
        ?? (state.History.Outdated.IsOpen ? outdated.Judge(operation) : null)
        ?? LiesInThisTier(operation, report);

    /// <summary>Whether a member that is not the primary may answer a read, once it has a share of the lease and the
    /// object's metadata is in memory. If so, the read's target is set.</summary>
    public bool AdmitsDirectRead(ClientOperation read)
    {
        // The object itself says which shard it is.
        if (store.IsOtherShard(read.Object) || (state.Pool.Tiering is not null && !tiers.AdmitsDirectRead(read)))
        {
            return false;
        }

        read.Target = snapshots.Resolve(read);
        return read.Target == read.Object || !store.HasGarbledMap(read.Target);
    }

    /// <summary>Whether a write would wait for a recovery until somebody deletes data, and would keep its own object
    /// from being deleted. One without data, such as a discard, waits for a while first: other deletions may be about
    /// to free the room.</summary>
    public bool WouldWaitInVain(ClientOperation operation, ObjectId wanted) =>
        operation.IsWrite
        && (operation.Data.Length > 0 || host.Now - operation.Arrived > WriteRoom.LongestWait)
        && recoveries.Refused.ExceedsReserve(wanted)
        && lease.IsHeld
        && !state.Log.TryFindOperation(operation.Id, out _);

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private Verdict? BelongsHere(ClientOperation operation) =>
        state.Holds(operation.Object.Hash) ? null : Verdict.Rerouted;

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private Verdict.Refuse? IsNotFenced(ClientOperation operation) =>
        state.IsFenced(operation) ? new Verdict.Refuse(ResultCode.Blocklisted) : null;

    // Its sender may have slept through its own fence. An older client would not keep its order when it sends again.
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private Verdict? KnowsEndedFences(ClientOperation operation) =>
        operation.MapEpoch < state.Map.EndedFences.Last && operation.Connection.Peer.Level >= FormatLevel.EndedFences
            ? Verdict.Dropped
            : null;

    // Another primary may have answered a later sending meanwhile, so that this one must have no effect any more.
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private Verdict? WasSentToThisPrimary(ClientOperation operation) =>
        operation.MapEpoch < PrimarySince ? Verdict.Dropped : null;

    private Verdict? IsNext(ClientOperation operation, IWaitingLine line) =>
        line.WaitingFor(operation.Object) is { } earlier && !MayPass(operation, earlier)
            ? Verdict.WaitFor(WaitReason.Turn)
            : null;

    // A mover does not line up, because the others may be waiting for it. Nor does a read of sound bytes, while the
    // others wait for an OSD that has the damaged ones. It only stays behind its own client's writes.
    private bool MayPass(ClientOperation operation, Queue<ClientOperation> earlier)
    {
        if (operation.IsMover || !state.Unfound.Contains(operation.Object))
        {
            return operation.IsMover;
        }

        foreach (ClientOperation other in earlier)
        {
            if (other.IsWrite && other.Id.Client == operation.Id.Client)
            {
                return false;
            }
        }

        return state.CanServe && salvage.TryAdmit(operation);
    }

    // A PG with k shards reads. Only the reads that a client has sent behind its own write wait with that write.
    // Volumes never rely on that order, and one client serves all guests of a gateway: the renewal of a lock would keep
    // them all from the header, and one guest's write would keep them from its snapshots.
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private Verdict? GroupServes(ClientOperation operation, IWaitingLine line) =>
        state.CanWrite
        || (
            state.CanServe
            && !operation.IsWrite
            && (VolumeObjects.Contains(operation.Object.Name) || !line.HasEarlierForGroup(operation))
        )
            ? null
            : Verdict.WaitFor(WaitReason.Group);

    private Verdict? ObjectIsAtHand(ClientOperation operation, IWaitingLine line)
    {
        ObjectId wanted = operation.Object;
        if (operation.IsWrite && scrubber.Current is not null)
        {
            scrubber.Preempt(wanted);
        }

        bool isAtHand = operation.IsWrite ? IsWritable(operation) : !state.Missing.ContainsKey(wanted);

        // Without a lease, earlier operations on the object may wait for that, and this one must get behind them.
        if (isAtHand && lease.IsHeld && fetches.TryBegin(operation, line.OnFetched))
        {
            return Verdict.WaitFor(WaitReason.Fetch);
        }

        if (isAtHand && !operation.IsWrite)
        {
            operation.Target = wanted = snapshots.Resolve(operation);
            isAtHand = !state.Missing.ContainsKey(wanted);
        }

        return isAtHand ? null : JudgeWithout(operation, wanted);
    }

    private Verdict? JudgeWithout(ClientOperation operation, ObjectId wanted) =>
        salvage.LeadsPastDamage(operation) ? LeaseIsHeld() ?? tiers.Judge(operation, MoverReport.None) ?? Await(wanted)
        : salvage.TryAdmit(operation) ? null
        : Await(wanted);

    // A write that is in the log already only gets its answer, and need not wait for a member's room.
    private bool IsWritable(ClientOperation write) =>
        writable.IsOpen(write.Object)
        || (write.IsRemoval && writable.MayRemoveMissed(write.Object))
        || (
            recoveries.Refused.ExceedsReserve(write.Object)
            && HasEnoughHolders(write.Object)
            && state.Log.TryFindOperation(write.Id, out _)
        );

    private bool HasEnoughHolders(ObjectId id) =>
        !state.Missing.ContainsKey(id)
        && state.Acting.Where(osd => osd == state.Self || !state.Peers[osd].Missing.ContainsKey(id)).ToArray()
            is var holders
        && holders.Length >= state.Pool.MinSize
        && state.Map.AreEnough(state.Pool, holders);

    // Also a write's refusal tells what the object looks like, so it takes a lease as a read does.
    private Verdict? LeaseIsHeld() => lease.IsHeld ? null : Verdict.WaitFor(WaitReason.Lease);

    private Verdict? RowsAreFree(ClientOperation operation) =>
        operation.IsWrite && writable.IsGathered(operation.Object) ? Verdict.WaitFor(WaitReason.Rows) : null;

    // A write that ran a second time would undo all that others have written since the first.
    private Verdict.Refuse? IsNewOrKnown(ClientOperation operation)
    {
        if (
            !MayHaveRun(operation)
            || !state.Log.Forgotten.MayInclude(operation.Id, operation.FirstSentBy)
            || state.Log.TryFindOperation(operation.Id, out _)
        )
        {
            return null;
        }

        host.Reached(RarePath.DuplicateTooOld);
        return new Verdict.Refuse(ResultCode.InDoubt);
    }

    // Where clients do not say which writes must run only once, that holds for all but those under a lock.
    private bool MayHaveRun(ClientOperation operation) =>
        operation.IsWrite
        && (
            operation.FirstSentBy != Epoch.None
            || (
                operation.LockOwner == 0
                && Math.Min(operation.Connection.Peer.Level, state.Map.Level) < FormatLevel.LateRepetitions
            )
        );

    private Verdict? CopyIsTrusted(ClientOperation operation)
    {
        ObjectId used = operation.IsWrite ? operation.Object : operation.Target;
        if (state.Layout is not null && used.Name.Length > 0 && faults.MarkIfGarbled(used))
        {
            return Await(used);
        }

        if (faults.IsSuspected(used) && !recoveries.Operations.ContainsKey(used) && faults.MarkIfBlamed(used))
        {
            findings.ShareSoon();
            return Await(used);
        }

        return null;
    }

    // SalvageReads has judged the tier of an object that is missing here.
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private Verdict? LiesInThisTier(ClientOperation operation, MoverReport report) =>
        state.Pool.Tiering is null || state.Missing.ContainsKey(operation.Object)
            ? null
            : tiers.Judge(operation, report);

    private static Verdict Await(ObjectId wanted) => Verdict.WaitForRecovery(wanted);
}
