using Storage.Cluster;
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
/// <param name="replication">Holds an answer back until the record that it shows is durable.</param>
/// <param name="waits">Where operations wait.</param>
internal sealed class TierGate(
    IPlacementGroupHost host,
    GroupState state,
    SnapshotClones snapshots,
    Replication replication,
    OperationQueue waits
)
{
    private static readonly TimeSpan s_longestHold = TimeSpan.FromSeconds(10);

    private readonly HashSet<ObjectId> _withMover = [];
    private readonly Dictionary<ObjectId, TimeSpan> _heldUntil = [];

    // While the operations on an object go on for which another tier has just had no room.
    private ObjectId? _refusedRoom;

    // While those go on whose object has just been settled.
    private ObjectId? _settled;

    private PoolTiering Tiering => state.Pool.Tiering!;

    /// <summary>Whether clients wait for a mover at this object.</summary>
    public bool Blocks(ObjectId id) => _withMover.Contains(id) || _heldUntil.ContainsKey(id);

    /// <summary>Whether the primary is to carry an operation out now. If not, it is answered or waits.</summary>
    public bool Admits(ClientOperation operation)
    {
        // A write that was done here is answered from here, wherever its object has gone since.
        ObjectId id = operation.Object;
        if (id.Name.Length == 0 || (operation.IsWrite && state.Log.TryFindOperation(operation.Id, out _)))
        {
            return true;
        }

        if (operation.MapEpoch < Tiering.Changed && operation.KnowsTiers)
        {
            host.Drop(operation);
            return false;
        }

        TierRecord record = snapshots.RecordOf(id);
        if (operation.IsMover)
        {
            return AdmitsMover(operation, record);
        }

        if (_withMover.Contains(id) || (operation.IsWrite && _heldUntil.ContainsKey(id)))
        {
            waits.WaitForRows(operation);
            return false;
        }

        if (IsHere(state, operation, record))
        {
            operation.Place = new ObjectPlace(state.Pool.Id, record.Generation);
            return true;
        }

        if (operation.Generation == 0 && state.IsDirectory)
        {
            return AdmitsAtDirectory(operation, record);
        }

        bool asksIfMissing = operation.Generation == ObjectPlace.Missing && !operation.MayCreate;
        return (asksIfMissing && record.Forward == default && snapshots.IsEmpty(id))
            || Redirect(operation, record.Forward);
    }

    /// <summary>For a directory that may have lost stubs: whether all tiers have just been asked for an object that is
    /// missing here. If not, the operation waits for that.</summary>
    public bool ConfirmsMissing(ClientOperation operation)
    {
        if (_settled != operation.Object)
        {
            WaitForSettling(operation);
        }

        return _settled == operation.Object;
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

    /// <summary>Makes a write that creates its object wait while the object gets a place in another tier, if it
    /// belongs there.</summary>
    public bool TryPlaceElsewhere(ClientOperation operation)
    {
        // At its quota the pool would refuse the write there too, and keep the records.
        bool mayChoose = operation.MayWaitForMover && !state.Pool.IsFull;
        long tier = mayChoose ? host.Tiers.Policy.PlaceNew(state, operation) : state.Pool.Id;
        if (tier == state.Pool.Id)
        {
            return false;
        }

        WaitForMove(operation, tier);
        return true;
    }

    /// <summary>Makes a write for which there is no room wait while its object moves to another tier: the next slower
    /// one, or else the next faster one.</summary>
    public bool TrySpill(ClientOperation operation)
    {
        if (!operation.MayWaitForMover || state.Pool.IsFull)
        {
            return false;
        }

        long tier = TierChoice.Others(state.Pool).FirstOrDefault();
        if (tier == 0)
        {
            return false;
        }

        host.Reached(RarePath.TierSpilled);
        WaitForMove(operation, tier);
        return true;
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
            waits.RetryObject(id);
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

    private bool AdmitsMover(ClientOperation operation, TierRecord record)
    {
        // Steps on the record name no generation, and have guards of their own.
        bool fits =
            operation.Generation == 0
                ? operation.FirstCode is OperationCode.OutlineObject or OperationCode.SwapTierRecord
                : operation.Generation == record.Generation && operation.IsWrite == record.IsArriving;
        return fits || Redirect(operation, default);
    }

    private bool AdmitsAtDirectory(ClientOperation operation, TierRecord record)
    {
        bool isAstray = (operation.Flags & OperationFlags.Astray) != 0 && operation.MayWaitForMover;
        if (Tiering.IndexOf(record.Forward.Pool) >= 0 && Tiering.HasSeveral && !isAstray)
        {
            return Redirect(operation, record.Forward);
        }

        // Movers find objects by their names, so one with another hash would keep its tier from ever being drained.
        if (operation.IsWrite && !Placement.HasHashOfName(operation.Object))
        {
            waits.Refuse(operation, ResultCode.Invalid);
            return false;
        }

        // A writer's placement settles by itself whatever is in its way in the successor.
        bool isStuck = isAstray && !Tiering.IsOpen(state.Pool.Id) && (!operation.MayCreate || record != default);
        if (record.Forward != default || record.IsArriving || isStuck)
        {
            // The stub leads nowhere, a copy was still arriving when this tier became the directory, or leftovers keep
            // the successor from saying that the object is missing.
            host.Reached(RarePath.ClientWaitedForSettling);
            operation.HasWaitedForMover = true;
            WaitForSettling(operation);
            return false;
        }

        if (Tiering.IsOpen(state.Pool.Id))
        {
            return true;
        }

        long successor = Tiering.Tiers.First(tier => tier.Pool != state.Pool.Id).Pool;
        if (!operation.MayCreate)
        {
            // Removing a volume removes many objects that it never had, and must work when the successor is full.
            return Redirect(operation, new ObjectPlace(successor, ObjectPlace.Missing));
        }

        if (operation.MayWaitForMover)
        {
            WaitForMove(
                operation,
                successor,
                (operation.Flags & OperationFlags.FullTry) == 0 ? operation.Data.Length : 0
            );
            return false;
        }

        if (_refusedRoom == operation.Object)
        {
            waits.Refuse(operation, ResultCode.NoSpace);
            return false;
        }

        return Redirect(operation, default);
    }

    private void WaitForSettling(ClientOperation operation)
    {
        (ObjectId id, Action<bool> resume) = (operation.Object, Park(operation));
        host.Tiers.SettleNow(state.Pool, id, isAtRest =>
        {
            _settled = isAtRest ? id : null;
            resume(false);
            _settled = null;
        });
    }

    private void WaitForMove(ClientOperation operation, long tier, long bytes = 0)
    {
        operation.HasWaitedForMover = true;
        bool isNew = snapshots.RecordOf(operation.Object) == default;
        host.Tiers.MoveNow(state.Pool, operation.Object, tier, isNew ? bytes : null, Park(operation));
    }

    private Action<bool> Park(ClientOperation operation)
    {
        ObjectId id = operation.Object;
        _withMover.Add(id);
        waits.WaitForRows(operation);
        return wasRefused =>
        {
            _withMover.Remove(id);
            _refusedRoom = wasRefused ? id : null;
            waits.RetryObject(id);
            _refusedRoom = null;
        };
    }

    private bool Redirect(ClientOperation operation, ObjectPlace place)
    {
        host.Reached(RarePath.OperationRedirected);

        // A client that names a removed tier comes here again, and would never ask the directory.
        operation.Place = Tiering.IndexOf(place.Pool) >= 0 ? place : default;
        ResultCode result = (operation.Flags & OperationFlags.Tiered) == 0 ? ResultCode.NotSupported : ResultCode.Moved;
        replication.Answer(operation, result, PgVersion.Zero, 0, default, default);
        return false;
    }
}
