using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;

namespace Storage.Osd;

/// <summary>
/// Stands before users' data while a <see cref="LostLog"/> is open. An object for which the PG cannot vouch reads as an
/// error. Before it is written, it is replaced by one whose bytes are all lost. So the inventory only has to send each
/// object that should exist a write which changes none of its data.
/// </summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
/// <param name="store">For objects' versions.</param>
/// <param name="snapshots">Has the objects' clones and records.</param>
/// <param name="writable">Tells which objects may change.</param>
/// <param name="writer">Replicates the marks.</param>
/// <param name="activation">Tells the members the stage.</param>
internal sealed class LostLogGate(
    IPlacementGroupHost host,
    GroupState state,
    GroupStore store,
    SnapshotClones snapshots,
    WriteGate writable,
    IEntryWriter writer,
    Activation activation
)
{
    private static readonly Verdict s_error = new Verdict.Refuse(ResultCode.IoError);

    private readonly LossMarks _marks = new(host, state);
    private readonly MarkWriter _changes = new(state, store, writable, writer);

    private LostLog Loss => state.History.LostLog;

    /// <summary>Whether the primary is to carry an operation out now, while the loss is open.</summary>
    /// <param name="operation">The operation.</param>
    /// <param name="report">Of the mover for which it has just waited.</param>
    /// <returns>Null if so.</returns>
    public Verdict? Judge(ClientOperation operation, MoverReport report)
    {
        Invariant.Holds(Loss.IsOpen);
        ObjectId id = operation.Object;
        if (IsOlderOfS3(id))
        {
            return (operation.IsWrite || operation.IsMover) && _changes.TryChange(id, _marks.MarkOlder)
                ? null
                : s_error;
        }

        if (_marks.IsVouched(id) && store.VersionOf(id).Epoch < Loss.Before)
        {
            return _changes.TryChange(id, _marks.StopVouching) ? null : s_error;
        }

        if (!_marks.AreKeptFor(id) || IsKnown(operation))
        {
            return null;
        }

        bool isOfVolume = VolumeObjects.Contains(id.Name);
        if (Loss.Stage == LostLogStage.Undecided && isOfVolume)
        {
            return s_error;
        }

        PgVersion version = state.Missing.GetValueOrDefault(id, store.VersionOf(id));
        if (version == PgVersion.Zero)
        {
            return JudgeAbsent(operation, isOfVolume, report);
        }

        // A bucket's chunks never change. An older object map would hide objects in other PGs.
        bool isDoubted =
            isOfVolume
            && version.Epoch < Loss.Before
            && (Loss.DoubtsOlderData || !VolumeObjects.TryParseData(id.Name, out _))
            && snapshots.RecordOf(id).Generation != 0;
        return !isDoubted || ((operation.IsWrite || operation.IsMover) && TryMark(id)) ? null : s_error;
    }

    /// <summary>Takes the operator's choice for the data of an older copy.</summary>
    /// <returns>False if there is nothing to choose.</returns>
    public bool TryDecide(bool keepsOlderData, out string text)
    {
        text =
            $"pg {state.Id} {(keepsOlderData ? "goes back to" : "gives up")} the data of its older copy; "
            + "'storage lost ls' names what is lost as soon as that is known";
        return Loss.Stage == LostLogStage.Undecided
            && TryAdvance(keepsOlderData ? LostLogStage.MarksAbsent : LostLogStage.MarksOlder);
    }

    /// <summary>The inventory for the loss of an interval is complete.</summary>
    public bool TryClose(Epoch before, out string text)
    {
        bool isClosed =
            Loss.Before == before && (!Loss.IsOpen || (Loss.AwaitsInventory && TryAdvance(LostLogStage.Closed)));
        text = isClosed
            ? $"pg {state.Id} knows what it has lost"
            : $"pg {state.Id} has changed during its inventory: run 'storage lost repair' when it is active";
        return isClosed;
    }

    // A write that was done before, or a read of a clone, which no lost write can have changed.
    private bool IsKnown(ClientOperation operation) =>
        operation.IsWrite
            ? state.Log.TryFindOperation(operation.Id, out _)
            : operation.Target.Snapshot is not (ObjectId.NoSnapshot or 0);

    private Verdict? JudgeAbsent(ClientOperation operation, bool isOfVolume, MoverReport report)
    {
        if (!state.IsDirectory)
        {
            // The client is sent back to the directory, which settles the object. Without a mark that would remove the
            // stub. The mark gives way if another tier has the object.
            bool isSettling = operation is { IsMover: true, FirstCode: OperationCode.OutlineObject };
            return !isSettling || TryMark(operation.Object) ? null : s_error;
        }

        if (operation.IsMover)
        {
            return null;
        }

        if (state.Pool.Tiering is { HasSeveral: true } && report != MoverReport.Settled)
        {
            return Verdict.WaitFor(WaitReason.Settling); // only a stub may be lost
        }

        // S3 takes a missing chunk for an error, and writes only new ones. Zeroes come from the inventory.
        return
            (!isOfVolume && operation.FirstCode != OperationCode.Zero)
            || (operation.IsWrite && TryMark(operation.Object))
            ? null
            : s_error;
    }

    private bool TryMark(ObjectId id)
    {
        if (!state.CanWrite || !writable.IsOpen(id) || writable.IsGathered(id))
        {
            return false;
        }

        (PgVersion prior, SnapSet set) = (store.VersionOf(id), snapshots.Peek(id).ToSet());
        int added = prior == PgVersion.Zero || set.IsTombstone ? 1 : 0;
        set = set.WithTombstone(false).WithRecord(prior == PgVersion.Zero ? _marks.RecordOf(set) : set.Record);
        InFlightWrite write = writer.Rent();
        _marks.Replace(write.Transaction, id);
        if (set.Sequence > 0 || set.Record != default)
        {
            write.Transaction.SetAttribute(state.Collection, id, SnapSet.Attribute, set.Encode());
        }

        store.SetVersion(write.Transaction, id, state.NextVersion);
        write.Entry = new PgLogEntry(state.NextVersion, prior, id, LogEntryKind.Modify, default, [], []);
        if (writer.TryCommit(write, added, -state.EstimateSize(id), null))
        {
            return true;
        }

        writer.Recycle(write);
        return false;
    }

    private bool IsOlderOfS3(ObjectId id) =>
        _marks.IsMarkedIfOlder(id)
        && store.VersionOf(id) is var version
        && version != PgVersion.Zero
        && version.Epoch < Loss.Before
        && !snapshots.Peek(id).IsTombstone;

    private bool TryAdvance(LostLogStage stage)
    {
        if (state.CanWrite)
        {
            state.History.LostLog = Loss with { Stage = stage };
            activation.ShareHistory();
            host.StateChanged();
        }

        return state.CanWrite;
    }
}
