using Storage.Cluster;
using Storage.Invariants;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Writes on the members that are not the primary.</summary>
/// <param name="host">For messages.</param>
/// <param name="state">The group's.</param>
/// <param name="store">Carries them out.</param>
/// <param name="faults">Takes what is missing then.</param>
/// <param name="log">The log on disk.</param>
/// <param name="counts">How many objects there are.</param>
/// <param name="merger">Makes objects what the log says.</param>
/// <param name="removals">Lets a write remove what is missing here.</param>
/// <param name="directReads">Hears of each write.</param>
internal sealed class ReplicaWrites(
    IPlacementGroupHost host,
    GroupState state,
    GroupStore store,
    ObjectFaults faults,
    LogRecords log,
    ObjectCounts counts,
    LogMerger merger,
    MissedRemovals removals,
    DirectReads directReads
)
{
    private readonly Queue<ReceivedWrite> _stalled = new();

    private readonly GroupPools _pools = host.Pools;

    /// <summary>Writes that this full disk could not take yet.</summary>
    public int Stalled => _stalled.Count;

    // A write as the primary has sent it. It is large, so it has fields, which are filled and read where they lie.
    private struct ReceivedWrite
    {
        public OsdId Primary;
        public PgLogEntry Entry;
        public bool WithData;
        public bool KeepsRemoved;
        public ulong[] Behind;
        public PgVersionAndCounts Counts;
        public Transaction Transaction;
    }

    /// <summary>Takes a write of the primary, unless metadata has to be fetched for it first.</summary>
    /// <returns>False if <paramref name="wait"/> is pending; nothing has changed then.</returns>
    public bool TryHandle(OsdId from, ref WireReader reader, BufferSegment data, FetchWait? wait)
    {
        if (from != state.Primary || !state.IsReplicaActive)
        {
            return true;
        }

        ReadOnlySpan<byte> packed = Decode(from, ref reader, data, out ReceivedWrite write, out PgVersion committed);
        if (wait is not null)
        {
            Fetch(in write, wait);
            if (wait.IsPending)
            {
                _pools.Return(write.Transaction);
                return false;
            }
        }

        host.AccountClient(data.Length);
        if (!IsNext(in write))
        {
            _pools.Return(write.Transaction);
            HandleRepeated(from, write.Entry.Version);
            return true;
        }

        directReads.OnCommitted(committed);
        store.Erasure?.Undo.OnCommitted(committed);
        if (_stalled.Count > 0 || !TryApply(in write, packed))
        {
            host.Reached(RarePath.ReplicaWriteStalled);
            _stalled.Enqueue(write);
            state.HasStalledWrites = true;
        }

        return true;
    }

    /// <summary>Takes the primary's <see cref="OsdMessageType.Committed"/>.</summary>
    public void HandleCommitted(OsdId from, ref WireReader reader)
    {
        PgVersion committed = reader.ReadPgVersion();
        if (from == state.Primary && state.IsReplicaActive)
        {
            directReads.OnCommitted(committed);
            store.Erasure?.Undo.OnCommitted(committed);
            store.Removed.OnCommitted(committed);
            if (reader.Remaining > 0 && reader.ReadBoolean())
            {
                store.NoteAcknowledged(committed);
            }
        }
    }

    /// <summary>Starts to fetch the metadata that a write needs, and changes nothing.</summary>
    public void Fetch(ref WireReader reader, BufferSegment data, FetchWait wait)
    {
        Decode(OsdId.None, ref reader, data, out ReceivedWrite write, out _);
        Fetch(in write, wait);
        _pools.Return(write.Transaction);
    }

    private void Fetch(in ReceivedWrite write, FetchWait wait)
    {
        IMetadataFetcher fetcher = host.Store.Fetcher;
        fetcher.FetchSteps(write.Transaction.Steps, wait);
        if (write.Entry.Clones.Length > 0)
        {
            fetcher.FetchForOmapChange(state.Collection, SnapshotIndex.Object, wait);
            UsageFetches.FetchForClone(host.Store, state.Collection, write.Entry.Object, wait);
        }

        foreach (ref readonly TransactionStep step in write.Transaction.Steps)
        {
            if (state.Layout is null && step.Code == TransactionCode.Write)
            {
                UsageFetches.FetchForWrite(host.Store, state.Collection, step.Object!, step.Offset, step.Length, wait);
            }
            else if (state.Layout is not null && step.Name == BlockMap.Attribute)
            {
                UsageFetches.FetchForMap(host.Store, state.Collection, step.Object!, wait);
            }
        }
    }

    // Returns the bytes of the log entry.
    private ReadOnlySpan<byte> Decode(
        OsdId from,
        ref WireReader reader,
        BufferSegment data,
        out ReceivedWrite write,
        out PgVersion committed
    )
    {
        write.Primary = from;
        write.WithData = reader.ReadBoolean();
        write.Counts = new PgVersionAndCounts(reader.ReadPgVersion(), reader.ReadInt64(), reader.ReadInt64());
        WireReader atEntry = reader;
        write.Entry = PgLogEntry.Decode(ref reader);
        ReadOnlySpan<byte> packed = atEntry.ReadRaw(reader.Position - atEntry.Position);
        ObjectId id = write.Entry.Object;
        int count = reader.ReadCount(8);
        write.Behind = count == 0 ? [] : new ulong[count];
        for (int i = 0; i < count; i++)
        {
            write.Behind[i] = reader.ReadUInt64();
        }

        Transaction transaction = write.Transaction = _pools.TakeTransaction();
        if (write.WithData)
        {
            transaction.Decode(ref reader, data);
            foreach (ref readonly TransactionStep step in transaction.Steps)
            {
                if (
                    step.Collection != state.Collection
                    || !StoredIds.IsOf(id, step.Object)
                    || (step.Destination is { } destination && !StoredIds.IsOf(id, destination))
                )
                {
                    transaction.Clear();
                    throw new MalformedDataException($"pg {state.Id}: a write of {id} that reaches outside the PG");
                }
            }
        }

        committed = reader.Remaining > 0 ? reader.ReadPgVersion() : PgVersion.Zero;
        write.KeepsRemoved = reader.Remaining > 0 && reader.ReadBoolean();
        return packed;
    }

    private bool IsNext(in ReceivedWrite write) =>
        write.Entry.Version > state.Info.LastUpdate
        && write.Entry.Version.Number
            == (_stalled.Count > 0 ? _stalled.Last().Entry.Version.Number : state.Info.LastUpdate.Number) + 1;

    private void HandleRepeated(OsdId from, PgVersion version)
    {
        if (version <= state.Info.LastUpdate)
        {
            // What is applied may not be durable yet, so the answer follows an empty transaction.
            host.Reached(RarePath.ReplicaWriteRepeated);
            store.SubmitMeta(CommitKind.ReplicaWrite, from, version);
        }
        else if (!_stalled.Any(stalled => stalled.Entry.Version == version))
        {
            throw new MalformedDataException($"pg {state.Id}: write {version} follows {state.Info.LastUpdate}");
        }
    }

    private bool TryApply(in ReceivedWrite write, ReadOnlySpan<byte> packedEntry)
    {
        store.Receipts.BeforeWrite(write.Entry, write.Transaction);

        // Undoing a removal must not bring back an outdated shard as if it were the prior version.
        bool isMissed = !write.Entry.IsLost && state.Missing.ContainsKey(write.Entry.Object);
        store.Erasure?.Undo.Save(write.Entry, isMissed ? new Transaction() : write.Transaction);
        bool isKept = write.KeepsRemoved && store.Removed.TrySave(write.Entry);
        ObjectId[] missed = removals.Prepare(write.Entry);
        (ObjectId Id, PgVersion Need, bool IsDamaged)[] wereMissing = write.Entry.IsLost ? TakeLoss(write) : [];
        Invariant.Holds(
            !isMissed
                || (
                    write.Transaction.Steps is [{ Code: TransactionCode.Remove } first, ..]
                    && first.Object == write.Entry.Object
                ),
            "a write reaches a copy that misses the object"
        );
        Invariant.Holds(
            write.Entry.IsLost || write.WithData || !state.Info.Covers(write.Entry.Object),
            "a write without its data reaches a copy that has the object"
        );
        ObjectId[] missing = write.Behind.Length > 0 ? TakeClonesBehind(write) : [];
        PgVersion trim = write.Counts.TrimTo <= state.Info.LastUpdate ? write.Counts.TrimTo : PgVersion.Zero;
        store.Transaction.Append(write.Transaction);
        store.Unshared.BeforeWrite(write.Entry, write.Transaction, store.Transaction);
        SnapshotIndex.Follow(host.Store, store.Transaction, state.Collection, write.Entry.Object, write.Transaction);
        PgInfo.BeforeWrite before = state.Info.Append(write.Entry.Version, write.Counts.Objects, write.Counts.Bytes);
        if (write.Entry.IsLost)
        {
            counts.Doubt();
        }

        log.AppendWrite(write.Entry, trim > state.Info.LogTail ? trim : state.Info.LogTail, packedEntry);
        if (!store.TrySubmit(CommitKind.ReplicaWrite, write.Primary, write.Entry.Version))
        {
            state.Info.TakeBack(in before);
            foreach ((ObjectId id, PgVersion need, bool isDamaged) in wereMissing)
            {
                faults.RestoreMissing(id, need, isDamaged);
            }

            return false;
        }

        state.Log.ForgetIndex();
        log.OnWriteAppended(write.Entry);
        store.Erasure?.Undo.OnSaved();
        if (isKept)
        {
            store.Removed.Add(write.Entry.Object, write.Entry.Version);
        }

        foreach (ObjectId clone in missing)
        {
            faults.LoadMissing(clone, write.Entry.Version);
        }

        directReads.OnWrite(write.Entry.Object, write.Entry.Version);
        log.Trim(trim);
        removals.Complete(missed);
        _pools.Return(write.Transaction);
        return true;
    }

    // With its steps, an entry that gives data up makes its objects whole. Without them, they have to be recovered.
    // Returns what was missing of the object before.
    private (ObjectId Id, PgVersion Need, bool IsDamaged)[] TakeLoss(ReceivedWrite write)
    {
        PgLogEntry entry = write.Entry;
        (ObjectId Id, PgVersion Version)[] changed =
        [
            (entry.Object, entry.VersionAfter),
            .. entry.Clones.Select(effect =>
                (
                    entry.Object.WithSnapshot(effect.Snapshot),
                    effect.Kind == LogEntryKind.Delete ? PgVersion.Zero : entry.Version
                )
            ),
        ];
        (ObjectId, PgVersion, bool)[] wereMissing =
        [
            .. changed
                .Where(one => state.Missing.ContainsKey(one.Id))
                .Select(one => (one.Id, state.Missing[one.Id], state.Damaged.Contains(one.Id))),
        ];
        foreach ((ObjectId id, PgVersion version) in changed)
        {
            if (write.WithData)
            {
                merger.StopRecovering(id);
            }
            else
            {
                merger.Require(id, version);
            }
        }

        return wereMissing;
    }

    // The same on the member: the objects of the entry that its cursor covers, where it gets no data.
    // Returns those that it misses from now on.
    private ObjectId[] TakeClonesBehind(ReceivedWrite write)
    {
        List<ObjectId> missing = [];
        foreach (ulong snapshot in write.Behind)
        {
            ObjectId clone = write.Entry.Object.WithSnapshot(snapshot);
            CloneEffect effect = Array.Find(write.Entry.Clones, effect => effect.Snapshot == snapshot);
            Invariant.Holds(effect.Snapshot == snapshot && state.Info.Covers(clone));
            if (effect.Kind == LogEntryKind.Delete)
            {
                store.RemoveObject(clone);
            }
            else if (store.VersionOf(clone) != write.Entry.Version)
            {
                store.Transaction.SetOmap(
                    state.Collection,
                    GroupStore.MetaObject,
                    store.ObjectKey('M', clone),
                    EncodeNeed(write.Entry.Version)
                );
                missing.Add(clone);
            }
        }

        return [.. missing];
    }

    private static byte[] EncodeNeed(PgVersion version)
    {
        var writer = new WireWriter(12);
        Protocol.WireExtensions.WriteVersion(writer, version);
        return writer.ToArray();
    }

    /// <summary>A write is durable here.</summary>
    public void Answer(OsdId primary, PgVersion version)
    {
        WireWriter body = state.Begin();
        body.WriteVersion(version);
        if (host.Backlogs.Own is > 0 and byte backlog)
        {
            body.WriteByte(backlog); // older primaries do not read on
        }

        host.Answer(primary, OsdMessageType.ReplicaWriteReply, body);
    }

    /// <summary>Tries the stalled writes again.</summary>
    public void Retry()
    {
        while (_stalled.TryPeek(out ReceivedWrite write) && TryApply(in write, packedEntry: default))
        {
            _stalled.Dequeue();
        }

        state.HasStalledWrites = _stalled.Count > 0;
    }

    /// <summary>The interval is over.</summary>
    public void Abandon()
    {
        while (_stalled.TryDequeue(out ReceivedWrite stalled))
        {
            stalled.Transaction.Clear();
        }

        state.HasStalledWrites = false;
    }
}
