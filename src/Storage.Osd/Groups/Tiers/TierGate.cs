using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;

namespace Storage.Osd;

/// <summary>
/// Decides whether a PG of a tiered pool carries an operation out. If the object lies elsewhere, the gate says where.
/// A client waits here only while its new object gets a place, while its object leaves a full tier, and for the last
/// round of a move.
/// </summary>
/// <param name="host">For the policy and the mover.</param>
/// <param name="state">The group's.</param>
/// <param name="snapshots">Has the objects' records.</param>
/// <param name="onReleased">Told of an object whose writes are held no longer.</param>
internal sealed class TierGate(
    IPlacementGroupHost host,
    GroupState state,
    SnapshotClones snapshots,
    Action<ObjectId> onReleased
)
{
    private static readonly TimeSpan s_longestHold = TimeSpan.FromSeconds(10);
    private static readonly Verdict.Answer s_moved = new(ResultCode.Moved);
    private static readonly Verdict.Answer s_notSupported = new(ResultCode.NotSupported);

    private readonly HashSet<ObjectId> _withMover = [];
    private readonly Dictionary<ObjectId, TimeSpan> _heldUntil = [];

    private PoolTiering Tiering => state.Pool.Tiering!;

    /// <summary>Whether clients wait for a mover at this object.</summary>
    public bool Blocks(ObjectId id) => _withMover.Contains(id) || _heldUntil.ContainsKey(id);

    /// <summary>Whether the primary is to carry an operation out now.</summary>
    /// <param name="operation">The operation.</param>
    /// <param name="report">Of the mover for which it has just waited.</param>
    /// <returns>Null if so.</returns>
    public Verdict? Judge(ClientOperation operation, MoverReport report)
    {
        // A write that was done here is answered from here, wherever its object has gone since.
        ObjectId id = operation.Object;
        if (id.Name.Length == 0 || (operation.IsWrite && state.Log.TryFindOperation(operation.Id, out _)))
        {
            return null;
        }

        if (operation.MapEpoch < Tiering.Changed && operation.KnowsTiers)
        {
            return Verdict.Dropped;
        }

        TierRecord record = snapshots.RecordOf(id);
        if (operation.IsMover)
        {
            return JudgeMover(operation, record);
        }

        if (_withMover.Contains(id) || (operation.IsWrite && _heldUntil.ContainsKey(id)))
        {
            return Verdict.WaitFor(WaitReason.Mover);
        }

        if (IsHere(state, operation, record))
        {
            operation.Place = new ObjectPlace(state.Pool.Id, record.Generation);
            return null;
        }

        if (operation.Generation == 0 && state.IsDirectory)
        {
            return JudgeAtDirectory(operation, record, report);
        }

        bool asksIfMissing = operation.Generation == ObjectPlace.Missing && !operation.MayCreate;
        return asksIfMissing && record.Forward == default && snapshots.IsEmpty(id)
            ? null
            : Redirect(operation, record.Forward);
    }

    /// <summary>Has the mover do what an operation waits for. Clients stay away from the object meanwhile.</summary>
    /// <param name="id">The object.</param>
    /// <param name="wait">For a move or for settling.</param>
    /// <param name="resume">Called later, and within seconds.</param>
    public void CallMover(ObjectId id, Verdict.Wait wait, Action<MoverReport> resume)
    {
        Invariant.Holds(wait.Reason is WaitReason.Move or WaitReason.Settling);
        _withMover.Add(id);
        if (wait.Reason == WaitReason.Move)
        {
            Invariant.Holds(wait.Tier != state.Pool.Id, "an object moves to the tier in which it is");
            host.Tiers.MoveNow(state.Pool, id, wait.Tier, wait.NewBytes, wasRefused =>
                End(wasRefused ? MoverReport.NoRoom : MoverReport.None)
            );
        }
        else
        {
            host.Tiers.SettleNow(state.Pool, id, isAtRest => End(isAtRest ? MoverReport.Settled : MoverReport.None));
        }

        void End(MoverReport report)
        {
            _withMover.Remove(id);
            resume(report);
        }
    }

    /// <summary>Whether a member that is not the primary may answer a read.</summary>
    public bool AdmitsDirectRead(ClientOperation read) => AdmitsRead(state, read, snapshots.RecordOf(read.Object));

    /// <summary>Whether a client's read is for the copy that has this record.</summary>
    public static bool AdmitsRead(GroupState state, ClientOperation read, TierRecord record)
    {
        read.Place = new ObjectPlace(state.Pool.Id, record.Generation);
        return !read.IsMover && read.MapEpoch >= state.Pool.Tiering!.Changed && IsHere(state, read, record);
    }

    /// <summary>What must hold for each write that is committed. Movers write only to arriving copies, and a client
    /// only if the source has told it their generation. Nobody writes where the object was handed over.</summary>
    public static bool MayChange(ClientOperation write, TierRecord record) =>
        record.IsArriving ? write.Generation == record.Generation : !write.IsMover && record.Forward == default;

    /// <summary>For a write that creates its object.</summary>
    /// <returns>Null if the object belongs here; else the write waits while it gets a place in another tier.</returns>
    public Verdict? PlaceNew(ClientOperation operation)
    {
        // At its quota the pool would refuse the write there too, and keep the records.
        bool mayChoose = operation.MayWaitForMover && !state.Pool.IsFull;
        long tier = mayChoose ? host.Tiers.Policy.PlaceNew(state, operation) : state.Pool.Id;
        return tier == state.Pool.Id ? null : WaitForMove(operation, tier);
    }

    /// <summary>A write for which there is no room waits while its object moves to another tier: the next slower one,
    /// or else the next faster one.</summary>
    /// <returns>Null if that cannot help.</returns>
    public Verdict? Spill(ClientOperation operation)
    {
        if (!operation.MayWaitForMover || state.Pool.IsFull)
        {
            return null;
        }

        long tier = TierChoice.Others(state.Pool).FirstOrDefault();
        if (tier == 0)
        {
            return null;
        }

        host.Reached(RarePath.TierSpilled);
        return WaitForMove(operation, tier);
    }

    /// <summary>Makes clients' writes to an object wait until its record changes, or the time is over.</summary>
    public void Hold(ObjectId id, TimeSpan length)
    {
        length = length < s_longestHold ? length : s_longestHold;
        _heldUntil[id] = host.Now + length;
        host.Reached(RarePath.MoveHeldWrites);
    }

    /// <summary>An object's record has changed.</summary>
    public void Release(ObjectId id)
    {
        if (_heldUntil.Remove(id))
        {
            onReleased(id);
        }
    }

    public void Tick()
    {
        if (_heldUntil.Count > 0)
        {
            foreach ((ObjectId id, _) in _heldUntil.Where(held => held.Value <= host.Now).ToArray())
            {
                Release(id);
            }
        }
    }

    /// <summary>The interval is over. A move that loses its hold finds the version changed, and tries again.</summary>
    public void Abandon() => _heldUntil.Clear();

    private static bool IsHere(GroupState state, ClientOperation operation, TierRecord record) =>
        record.Generation != 0
        && (
            operation.Generation == 0
                ? state.IsDirectory && !record.IsArriving
                : operation.Generation == record.Generation
        );

    private Verdict.Answer? JudgeMover(ClientOperation operation, TierRecord record)
    {
        // Steps on the record name no generation, and have guards of their own.
        bool fits =
            operation.Generation == 0
                ? operation.FirstCode is OperationCode.OutlineObject or OperationCode.SwapTierRecord
                : operation.Generation == record.Generation && operation.IsWrite == record.IsArriving;
        return fits ? null : Redirect(operation, default);
    }

    private Verdict? JudgeAtDirectory(ClientOperation operation, TierRecord record, MoverReport report)
    {
        bool isAstray = (operation.Flags & OperationFlags.Astray) != 0 && operation.MayWaitForMover;
        if (Tiering.IndexOf(record.Forward.Pool) >= 0 && Tiering.HasSeveral && !isAstray)
        {
            return Redirect(operation, record.Forward);
        }

        // Movers find objects by their names, so one with another hash would keep its tier from ever being drained.
        if (operation.IsWrite && !Placement.HasHashOfName(operation.Object))
        {
            return new Verdict.Refuse(ResultCode.Invalid);
        }

        // A writer's placement settles by itself whatever is in its way in the successor.
        bool isStuck = isAstray && !Tiering.IsOpen(state.Pool.Id) && (!operation.MayCreate || record != default);
        if (record.Forward != default || record.IsArriving || isStuck)
        {
            // The stub leads nowhere, a copy was still arriving when this tier became the directory, or leftovers keep
            // the successor from saying that the object is missing.
            host.Reached(RarePath.ClientWaitedForSettling);
            operation.HasWaitedForMover = true;
            return Verdict.WaitFor(WaitReason.Settling);
        }

        if (Tiering.IsOpen(state.Pool.Id))
        {
            return null;
        }

        long successor = Tiering.Tiers.First(tier => tier.Pool != state.Pool.Id).Pool;
        if (!operation.MayCreate)
        {
            // Removing a volume removes many objects that it never had, and must work when the successor is full.
            return Redirect(operation, new ObjectPlace(successor, ObjectPlace.Missing));
        }

        if (operation.MayWaitForMover)
        {
            int bytes = (operation.Flags & OperationFlags.FullTry) == 0 ? operation.Data.Length : 0;
            return WaitForMove(operation, successor, bytes);
        }

        return report == MoverReport.NoRoom ? new Verdict.Refuse(ResultCode.NoSpace) : Redirect(operation, default);
    }

    private Verdict.Wait WaitForMove(ClientOperation operation, long tier, long bytes = 0)
    {
        operation.HasWaitedForMover = true;
        bool isNew = snapshots.RecordOf(operation.Object) == default;
        return new Verdict.Wait(WaitReason.Move) { Tier = tier, NewBytes = isNew ? bytes : null };
    }

    private Verdict.Answer Redirect(ClientOperation operation, ObjectPlace place)
    {
        host.Reached(RarePath.OperationRedirected);

        // A client that names a removed tier comes here again, and would never ask the directory.
        operation.Place = Tiering.IndexOf(place.Pool) >= 0 ? place : default;
        return (operation.Flags & OperationFlags.Tiered) == 0 ? s_notSupported : s_moved;
    }
}
