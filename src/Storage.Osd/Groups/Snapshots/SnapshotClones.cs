using System.Buffers.Binary;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Snapshots: the first change to an object after one keeps what it was as a clone, in the same transaction and log
/// entry. Clones are objects of the PG like others: they have versions, can be missing, are recovered, backfilled and
/// compared.
/// </summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
/// <param name="store">For objects' versions.</param>
internal sealed class SnapshotClones(IGroupEnvironment host, GroupState state, GroupStore store)
{
    private readonly Transaction _cloning = new();

    /// <summary>What the live object says of its snapshots; nothing if it has no clones.</summary>
    public SnapHead Peek(ObjectId id)
    {
        if (!state.HasSnapSets)
        {
            return default; // nobody can have made a clone
        }

        return host.Store.TryGetAttribute(state.Collection, id, SnapSet.Attribute, out ReadOnlyMemory<byte> packed)
            ? SnapSet.Peek(packed)
            : default;
    }

    /// <summary>What this tier knows of an object. One that has never moved may lack a record of its own.</summary>
    public TierRecord RecordOf(ObjectId id) =>
        Peek(id).Record is var record && record == default && host.Store.TryStat(state.Collection, id, out _)
            ? TierRecord.At(ObjectPlace.Original)
            : record;

    /// <summary>The version that a clone has by the log. Zero if it was dropped ahead of its object's trim, although
    /// the snapshot set still names it.</summary>
    public PgVersion LoggedVersionOf(ObjectId clone) => state.Missing.GetValueOrDefault(clone, store.VersionOf(clone));

    /// <summary>Whether there is neither the live object nor a clone.</summary>
    public bool IsEmpty(ObjectId id) =>
        Peek(id) is { IsTombstone: true } head
            ? head.ToSet().IsEmpty
            : !host.Store.TryStat(state.Collection, id, out _);

    /// <summary>The record that an object has after a client's write in a tiered pool. The write confirms an arriving
    /// copy, and begins a stay if it creates the object.</summary>
    /// <param name="head">The object's, before the write.</param>
    /// <param name="isNew">Whether not even a tombstone stood there.</param>
    /// <param name="version">Of the write.</param>
    public TierRecord RecordAfterWrite(in SnapHead head, bool isNew, PgVersion version)
    {
        TierRecord record = head.Record;
        if (record.Generation != 0 && record.Generation != TierRecord.Placeholder.Generation)
        {
            return record.IsArriving ? TierRecord.At(record.Generation) : record;
        }

        // Movers draw numbers without the highest bit, and one PG never has the same version twice.
        return (isNew || record != default) && state.Pool.Tiering!.HasSeveral
            ? TierRecord.At((1UL << 63) | (((ulong)version.Epoch.Value << 32) ^ version.Number))
            : default;
    }

    /// <summary>What a client's read is about: the live object, a clone, or an id that no object has.</summary>
    public ObjectId Resolve(ClientOperation operation)
    {
        ObjectId id = operation.Object;
        ulong snapshot = operation.ReadSnapshot;
        if (!state.HasSnapSets || id.Name.Length == 0)
        {
            return id;
        }

        SnapHead head = Peek(id);
        if (snapshot == ObjectId.NoSnapshot)
        {
            return head.IsTombstone ? id.WithSnapshot(0) : id;
        }

        if (operation.IsMover)
        {
            return id.WithSnapshot(snapshot <= SnapshotIntervals.LargestId ? snapshot : 0);
        }

        if (state.Pool.RemovedSnapshots.Contains(snapshot))
        {
            return id.WithSnapshot(0);
        }

        ulong shown = head.ToSet().Resolve(snapshot);
        return shown == ObjectId.NoSnapshot ? id : id.WithSnapshot(shown);
    }

    /// <summary>Judges the snapshots that an operation names.</summary>
    /// <param name="operation">The operation.</param>
    /// <param name="newest">The newest of them that still exists, or 0.</param>
    /// <param name="refusal">Why the operation cannot be carried out.</param>
    public bool TryJudge(ClientOperation operation, out ulong newest, out ResultCode refusal)
    {
        newest = 0;
        refusal = ResultCode.Ok;
        if ((operation.Flags & OperationFlags.Snapshots) == 0)
        {
            return true;
        }

        if (
            operation.SnapshotBarrier < state.Pool.SnapshotBarrier
            && operation.SnapshotBarrier < state.Pool.BarrierOf(operation.Object.Name)
        )
        {
            // A snapshot that may be one of this object's was taken or removed since the sender read its list.
            host.Reached(RarePath.StaleSnapshotsRefused);
            refusal = ResultCode.StaleSnapshots;
            return false;
        }

        ReadOnlySpan<byte> list = operation.Snapshots;
        ulong before = ulong.MaxValue;
        for (int at = 0; at < list.Length; at += 8)
        {
            ulong snapshot = BinaryPrimitives.ReadUInt64LittleEndian(list[at..]);
            if (snapshot == 0 || snapshot >= before || snapshot > state.Pool.SnapshotSequence)
            {
                refusal = ResultCode.Invalid;
                return false;
            }

            before = snapshot;
            if (newest == 0 && !state.Pool.RemovedSnapshots.Contains(snapshot))
            {
                newest = snapshot;
            }
        }

        return true;
    }

    private ulong[] SnapshotsAbove(ClientOperation operation, ulong sequence)
    {
        var snapshots = new List<ulong>();
        ReadOnlySpan<byte> list = operation.Snapshots;
        for (int at = 0; at < list.Length; at += 8)
        {
            ulong snapshot = BinaryPrimitives.ReadUInt64LittleEndian(list[at..]);
            if (snapshot > sequence && !state.Pool.RemovedSnapshots.Contains(snapshot))
            {
                snapshots.Add(snapshot);
            }
        }

        return [.. snapshots];
    }

    /// <summary>Adds to a write what snapshots ask for. Says whether an object stands under the head's id afterwards,
    /// live or as a tombstone.</summary>
    public bool Keep(
        ClientOperation operation,
        InFlightWrite write,
        in WriteEvaluation evaluation,
        in SnapHead head,
        ulong newest,
        PgVersion version,
        TierRecord record
    )
    {
        write.CloneBytes = 0;
        bool advances = newest > head.Sequence;
        if (!advances && evaluation.Exists && !evaluation.Replaced && !head.IsTombstone && record == head.Record)
        {
            return true;
        }

        ObjectId id = operation.Object;
        SnapSet set = head.ToSet().WithRecord(record);
        if (advances)
        {
            SnapClone? clone = null;
            if (evaluation.Existed)
            {
                clone = new SnapClone(newest, evaluation.SizeBefore, SnapshotsAbove(operation, head.Sequence));
                CloneFirst(write, id, id.WithSnapshot(newest), !head.Packed.IsEmpty, version);
                write.CloneBytes = evaluation.SizeBefore;
            }

            set = set.Advance(newest, clone);
        }

        if (!evaluation.Exists && set.Clones.Length == 0 && !record.OutlivesObject(state.IsDirectory))
        {
            return false;
        }

        if (!evaluation.Exists)
        {
            host.Reached(RarePath.TombstoneMade);
            write.Transaction.Touch(state.Collection, id);
        }

        if (set.Sequence > 0 || record != default || !head.Packed.IsEmpty)
        {
            write.Transaction.SetAttribute(
                state.Collection,
                id,
                SnapSet.Attribute,
                set.WithTombstone(!evaluation.Exists).Encode()
            );
        }

        return true;
    }

    // The object is cloned before any other step of the transaction.
    private void CloneFirst(InFlightWrite write, ObjectId id, ObjectId clone, bool hasSet, PgVersion version)
    {
        host.Reached(RarePath.CloneMade);
        AppendClone(_cloning, id, clone, hasSet, version);
        _cloning.Append(write.Transaction);
        write.Transaction.Clear();
        write.Transaction.Append(_cloning);
        _cloning.Clear();
        write.Effects = [new CloneEffect(clone.Snapshot, LogEntryKind.Modify, PgVersion.Zero)];
    }

    /// <summary>Adds to a transaction that an object is cloned.</summary>
    public void AppendClone(Transaction transaction, ObjectId id, ObjectId clone, bool hasSet, PgVersion version)
    {
        transaction.Clone(state.Collection, id, clone);
        if (hasSet)
        {
            transaction.RemoveAttribute(state.Collection, clone, SnapSet.Attribute);
        }

        store.SetVersion(transaction, clone, version);
    }

    /// <summary>See <see cref="OsdDaemon.FindSnapshotFault"/>.</summary>
    public string? FindFault(SnapshotIntervals live)
    {
        var ids = new List<ObjectId>();
        host.Store.ListObjects(state.Collection, null, int.MaxValue, ids);
        var clones = new HashSet<ObjectId>(
            ids.Where(id => StoredIds.IsContent(id) && id.Snapshot != ObjectId.NoSnapshot)
        );
        var expected = new SortedSet<string>(StringComparer.Ordinal);
        foreach (ObjectId id in ids)
        {
            if (
                !StoredIds.IsContent(id)
                || id.Snapshot != ObjectId.NoSnapshot
                || !host.Store.TryGetAttribute(state.Collection, id, SnapSet.Attribute, out ReadOnlyMemory<byte> packed)
            )
            {
                continue;
            }

            SnapSet set = SnapSet.Decode(packed.Span);
            if (set.IsEmpty && set.Record == default)
            {
                return $"{id} is a tombstone without clones";
            }

            foreach (SnapClone clone in set.Clones)
            {
                if (
                    !clones.Remove(id.WithSnapshot(clone.Id))
                    || !state.Content.TryStat(state.Collection, id.WithSnapshot(clone.Id), out long size)
                    || size != clone.Size
                )
                {
                    return $"{id} should have clone {clone.Id} of {clone.Size} bytes";
                }

                foreach (ulong snapshot in clone.Snapshots)
                {
                    expected.Add(Convert.ToHexString(SnapshotIndex.Key(snapshot, id)));
                    if (!live.Contains(snapshot))
                    {
                        return $"clone {clone.Id} of {id} is kept for snapshot {snapshot}, which is removed";
                    }
                }
            }
        }

        if (clones.Count > 0)
        {
            return $"clone {clones.First()} belongs to no object";
        }

        var entries = new List<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>>();
        host.Store.ListOmap(state.Collection, SnapshotIndex.Object, default, int.MaxValue, entries);
        return expected.SetEquals(entries.Select(entry => Convert.ToHexString(entry.Key.Span)))
            ? null
            : $"the index has {entries.Count} entries, the objects {expected.Count}";
    }

    /// <summary>Answers with an object's snapshots and the clones that show them.</summary>
    public ResultCode List(ObjectId id, WireWriter reply) =>
        IsEmpty(id) ? ResultCode.NotFound : List(Peek(id).ToSet(), reply);

    /// <summary>The same for an object whose snapshots other OSDs have told.</summary>
    public ResultCode List(SnapSet set, WireWriter reply)
    {
        var answer = new WireWriter(64);
        answer.WriteUInt64(set.Sequence);
        answer.WriteBoolean(!set.IsTombstone);
        SnapClone[] clones = Array.FindAll(set.Clones, clone =>
            Array.Exists(clone.Snapshots, snapshot => !state.Pool.RemovedSnapshots.Contains(snapshot))
        );
        answer.WriteInt32(clones.Length);
        foreach (SnapClone clone in clones)
        {
            ulong[] snapshots = Array.FindAll(clone.Snapshots, snapshot =>
                !state.Pool.RemovedSnapshots.Contains(snapshot)
            );
            answer.WriteUInt64(clone.Id);
            answer.WriteInt64(clone.Size);
            answer.WriteInt32(snapshots.Length);
            foreach (ulong snapshot in snapshots)
            {
                answer.WriteUInt64(snapshot);
            }
        }

        OperationReply.EncodeStep(reply, ResultCode.Ok, 0, answer.WrittenSpan);
        return ResultCode.Ok;
    }
}
