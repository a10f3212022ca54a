using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// The primary's writes on their way to all members. Members make entries durable in order; a write is acknowledged,
/// and its effect shown, once all of them have it on disk.
/// </summary>
internal sealed class Replication : IEntryWriter
{
    private const int LogFactorWithoutRoom = 8;

    // While writes go on, each member spends one small transaction in this time on noting what is acknowledged.
    private static readonly TimeSpan s_notePause = TimeSpan.FromSeconds(1);

    private readonly IPlacementGroupHost _host;
    private readonly GroupState _state;
    private readonly GroupStore _store;
    private readonly LogRecords _log;
    private readonly ObjectCounts _counts;
    private readonly MissedRemovals _removals;
    private readonly IReplicationEvents _events;
    private readonly Queue<InFlightWrite> _inFlight = new();
    private readonly Dictionary<ObjectId, ObjectWrites> _writing = [];
    private readonly List<DeferredReply> _deferred = [];
    private readonly Spares<InFlightWrite> _spares;
    private readonly List<BufferSegment> _pieces;
    private readonly WireWriter _steps;

    // A member's own; null where all store the same.
    private readonly Transaction? _memberSteps;

    // Every version up to here is durable on this disk.
    private PgVersion _durableHere;
    private PgVersion _lastTraced;

    // What the members of an erasure-coded PG were last told of CommittedTo.
    private PgVersion _told;

    // Whole copies are told only until they know of this write, for which they keep a removed object.
    private PgVersion _lastKept;

    // What the members were last asked to note as acknowledged, and when; and CommittedTo at the last tick.
    private (PgVersion Version, TimeSpan At) _noted = (PgVersion.Zero, GroupState.Never);
    private PgVersion _committedAtTick;

    public Replication(
        IPlacementGroupHost host,
        GroupState state,
        GroupStore store,
        LogRecords log,
        ObjectCounts counts,
        MissedRemovals removals,
        IReplicationEvents events
    )
    {
        _host = host;
        _state = state;
        _store = store;
        _log = log;
        _counts = counts;
        _removals = removals;
        _events = events;
        (_spares, _pieces, _steps) = (host.Pools.Writes, host.Pools.Pieces, host.Pools.Acknowledgement);
        _memberSteps = store.Erasure is null ? null : new Transaction();
    }

    /// <summary>Every version up to here is durable on all members, and nothing after it is known to be.</summary>
    public PgVersion CommittedTo { get; private set; }

    /// <summary>Writes that are not durable everywhere yet.</summary>
    public int InFlight => _inFlight.Count;

    /// <summary>Answers that wait for writes.</summary>
    public int Deferred => _deferred.Count;

    public Dictionary<ObjectId, ObjectWrites>.KeyCollection BeingWritten => _writing.Keys;

    // The log of an interval with too few members may still lose against another one.
    private bool NotesAcknowledged => _state.HasEnough && _state.Map.Level >= FormatLevel.ForgottenWrites;

    // An answer that shows the effect of a write which is not durable everywhere yet.
    private readonly record struct DeferredReply(
        PgVersion After,
        ClientOperation Operation,
        ResultCode Result,
        PgVersion Version,
        int StepCount,
        byte[] Steps,
        BufferSegment[] Data
    );

    /// <summary>The interval has started: what is in the log now is durable everywhere.</summary>
    public void Begin() => CommittedTo = _state.Info.LastUpdate;

    /// <summary>The newest write to an object that is not durable everywhere, or Zero.</summary>
    public PgVersion LastWriteTo(ObjectId id) =>
        _writing.TryGetValue(id, out ObjectWrites writes) ? writes.Last : PgVersion.Zero;

    /// <summary>Has a retry answered together with the write itself, if that is not durable everywhere yet.</summary>
    public bool TryJoin(ClientOperation retry, PgVersion version)
    {
        foreach (InFlightWrite write in _inFlight)
        {
            if (write.Entry.Version == version)
            {
                write.Retries.Add(retry);
                return true;
            }
        }

        return false;
    }

    public InFlightWrite Rent() => _spares.Take() ?? new InFlightWrite();

    public void Recycle(InFlightWrite write)
    {
        write.Reset();
        _spares.Return(write);
    }

    /// <summary>Applies a write here and sends it to the members. Its data may rest on another object than the entry's,
    /// the source. False if there is no room: then nothing was applied and nobody was told, as if it had never
    /// been.</summary>
    public bool TryCommit(InFlightWrite write, long objectsAdded, long bytesAdded, ObjectId? source)
    {
        // Invariant 1: all members are at hand, and there are enough of them.
        Invariant.Holds(
            _state.CanWrite && _state.HasUpThru,
            "a write begins in a PG that is not active with min_size members, or has no up_thru"
        );
        ObjectId id = write.Entry.Object;
        PgVersion version = write.Entry.Version;
        if (!write.Entry.IsLost)
        {
            write.Entry = write.Entry with
            {
                Touched = TouchedRange.Of(write.Transaction, _state.Collection, id),
                IsPlain = write.Shards is { ChangesMap: false } && _memberSteps is not null && IsOneWrite(write),
            };
        }

        PgInfo.BeforeWrite before = _state.Info.Append(
            version,
            _state.Info.Objects + objectsAdded,
            _state.Info.Bytes + bytesAdded
        );
        if (write.Entry.IsLost)
        {
            _counts.Doubt();
        }

        // A loss writes the whole info down, which a restart would prefer to the tail in the same entry.
        PgVersion trimTo = write.Entry.IsLost ? PgVersion.Zero : ChooseTrim();
        write.Counts = new PgVersionAndCounts(trimTo, _state.Info.Objects, _state.Info.Bytes);

        _store.Receipts.BeforeWrite(in write.Entry, write.Transaction);
        _store.Unshared.BeforeWrite(in write.Entry, write.Transaction, _store.Transaction);
        write.KeepsRemoved = _store.Removed.IsNeededFor(in write.Entry) && _store.Removed.TrySave(in write.Entry);
        AppendOwn(write);
        ObjectId[] missed = _removals.Prepare(in write.Entry);
        SnapshotIndex.Follow(_host.Store, _store.Transaction, _state.Collection, id, write.Transaction);
        _log.AppendWrite(
            in write.Entry,
            write.Counts.TrimTo > _state.Info.LogTail ? write.Counts.TrimTo : _state.Info.LogTail
        );
        long used = _host.Store.Usage.UsedBytes;
        if (!_store.TrySubmit(CommitKind.LocalWrite, version: version))
        {
            _state.Info.TakeBack(in before);
            return false;
        }

        write.GrowthBytes = Math.Max(0, _host.Store.Usage.UsedBytes - used);
        _log.OnWriteAppended(in write.Entry);
        if (_store.Erasure is { Undo: var undo })
        {
            undo.OnSaved();
            _told = CommittedTo; // only now: a write for which the disk has no room tells members nothing
        }

        if (write.KeepsRemoved)
        {
            _store.Removed.Add(id, _lastKept = version);
        }

        _events.OnWritten(id, objectsAdded, bytesAdded);
        _counts.OnWrite(id, objectsAdded, bytesAdded);
        _log.Trim(write.Counts.TrimTo);
        _inFlight.Enqueue(write);
        _lastTraced = write.Operation?.Durable is null ? _lastTraced : version;
        write.EndsMissing = write.Entry.IsLost || missed.Length > 0;
        _state.LostInFlight += write.EndsMissing ? 1 : 0;
        ref ObjectWrites writes = ref System.Runtime.InteropServices.CollectionsMarshal.GetValueRefOrAddDefault(
            _writing,
            id,
            out _
        );
        writes.Count++;
        writes.Last = version;
        WireWriter? packed = null;
        ReadOnlySpan<byte> entry = PackedEntryOf(write);
        foreach (PeerState peer in _state.Peers.Values)
        {
            if (peer.IsActivated)
            {
                if (peer.Backfill is { } backfill)
                {
                    NoteForBackfill(peer, backfill, write, source);
                }

                Send(peer, write, entry, ref packed);
            }
        }

        _removals.Complete(missed);
        return true;
    }

    // The other step sets the version.
    private static bool IsOneWrite(InFlightWrite write) =>
        write.Transaction.Steps is [{ Code: TransactionCode.Write }, { Name: GroupStore.VersionAttribute }];

    private void AppendOwn(InFlightWrite write)
    {
        Transaction steps = write.StepsByMember?[_state.Self] ?? StepsOf(write, _state.Info.Shard);
        if (_store.Erasure is { Undo: var undo })
        {
            undo.OnCommitted(CommittedTo);
            undo.Save(in write.Entry, steps);
        }

        _store.Transaction.Append(steps);
        _memberSteps?.Clear();
    }

    /// <summary>Tells members what is committed: those that keep replaced data if no write has done so, and all of them
    /// when they are to note it on their disks.</summary>
    public void Tick()
    {
        bool isDue = _committedAtTick == CommittedTo || _host.Now - _noted.At >= s_notePause;
        _committedAtTick = CommittedTo;
        bool notes = isDue && _noted.Version != CommittedTo && NotesAcknowledged;
        bool frees = (_store.Erasure is not null || _told < _lastKept) && _told != CommittedTo;
        if (_state.Phase != GroupPhase.Active || !(notes || frees))
        {
            return;
        }

        if (notes)
        {
            _noted = (CommittedTo, _host.Now);
            _store.NoteAcknowledged(CommittedTo);
        }

        _told = CommittedTo;
        _store.Erasure?.Undo.OnCommitted(CommittedTo);
        _store.Removed.OnCommitted(CommittedTo);
        foreach (PeerState peer in _state.Peers.Values)
        {
            if (peer.IsActivated)
            {
                WireWriter body = _state.Begin();
                body.WriteVersion(CommittedTo);
                if (notes)
                {
                    body.WriteBoolean(true);
                }

                _host.Send(peer.Osd, OsdMessageType.Committed, body);
            }
        }
    }

    private PgVersion ChooseTrim()
    {
        // What is missing stays in the log, so that only its changes are copied. But a recovery that waits for room may
        // wait for weeks.
        int kept = _host.LogEntries * (_state.RecoveryLacksRoom ? LogFactorWithoutRoom : 1);
        if (_state.Log.Count < kept * 5 / 4 || (_state.MissingCopies > 0 && !_state.RecoveryLacksRoom))
        {
            return PgVersion.Zero;
        }

        PgVersion to = _state.Log.Entries.VersionAt(_state.Log.Count - kept);
        return to <= CommittedTo ? to : PgVersion.Zero;
    }

    // What a member that is being filled gets of a write.
    private void NoteForBackfill(PeerState peer, Backfill backfill, InFlightWrite write, ObjectId? source)
    {
        ObjectId id = write.Entry.Object;
        bool withData = peer.Info.Covers(id) || backfill.NoteWrite(id);
        if (withData && source is not null && !peer.Info.Covers(source) && !backfill.IsDone(source))
        {
            backfill.NoteStale(id); // it lacks what the write copies from
            withData = false;
        }

        if (!withData)
        {
            _host.Reached(RarePath.BackfillEntryOnly);
            write.EntryOnly.Add(peer.Osd);
        }

        if (write.Entry.Clones.Length > 0)
        {
            NoteClones(peer, backfill, write, withData);
        }
    }

    // What becomes of an entry's clones on a member that is being filled. One that lacks the live object gets the entry
    // alone: of the clones, those behind its cursor then have to be brought to it, and those in the present batch are
    // looked at again.
    private void NoteClones(PeerState peer, Backfill backfill, InFlightWrite write, bool withData)
    {
        foreach (CloneEffect effect in write.Entry.Clones)
        {
            ObjectId clone = write.Entry.Object.WithSnapshot(effect.Snapshot);
            bool covered = peer.Info.Covers(clone);
            if (withData && !covered)
            {
                backfill.NoteDone(clone);
            }
            else if (!withData && covered)
            {
                _host.Reached(RarePath.CloneBehindCursor);
                write.Behind.Add((peer.Osd, effect.Snapshot));
                if (effect.Kind == LogEntryKind.Modify)
                {
                    peer.Missing[clone] = write.Entry.Version;
                }
            }
            else if (!withData)
            {
                backfill.NoteStale(clone);
            }
        }
    }

    // Where all members store the same, those that take the data get one message: it is packed for the first of them.
    private void Send(PeerState peer, InFlightWrite write, ReadOnlySpan<byte> entry, ref WireWriter? packed)
    {
        bool withData = !write.EntryOnly.Contains(peer.Osd);
        packed = withData && packed is not null ? packed : Pack(peer, write, entry, withData);
        if (withData)
        {
            // This disk's growth says nothing of another shard's. Old blocks stay a while, so all new ones count.
            _host.Spend(
                peer.Osd,
                _memberSteps is null ? write.GrowthBytes : write.Shards?.BytesOf(peer.Info.Shard) ?? 0
            );
        }

        _host.Send(
            peer.Osd,
            OsdMessageType.ReplicaWrite,
            packed,
            System.Runtime.InteropServices.CollectionsMarshal.AsSpan(_pieces)
        );
        packed = withData && _memberSteps is null && write.StepsByMember is null ? packed : null;
        _memberSteps?.Clear(); // the host holds the data
    }

    private WireWriter Pack(PeerState peer, InFlightWrite write, ReadOnlySpan<byte> entry, bool withData)
    {
        WireWriter body = _state.Begin();
        body.WriteBoolean(withData);
        body.WriteVersion(write.Counts.TrimTo);
        body.WriteInt64(write.Counts.Objects);
        body.WriteInt64(write.Counts.Bytes);
        body.WriteRaw(entry);
        int countAt = body.Length,
            count = 0;
        body.WriteInt32(0);
        foreach ((OsdId osd, ulong snapshot) in write.Behind)
        {
            if (!withData && osd == peer.Osd)
            {
                body.WriteUInt64(snapshot);
                count++;
            }
        }

        body.PatchInt32(countAt, count);

        _pieces.Clear();
        if (withData)
        {
            Transaction steps = write.StepsByMember?[peer.Osd] ?? StepsOf(write, peer.Info.Shard);
            steps.Encode(body);
            foreach (ref readonly TransactionStep step in steps.Steps)
            {
                if (step.Code == TransactionCode.Write && !step.Data.IsEmpty)
                {
                    _pieces.Add(step.Data);
                }
            }
        }

        if (
            _state.Map.Stretch is not null
            || _memberSteps is not null
            || peer.Clock.Last is not null
            || write.KeepsRemoved
        )
        {
            body.WriteVersion(CommittedTo); // for DirectReads and UndoLog
        }

        if (write.KeepsRemoved)
        {
            body.WriteBoolean(withData);
        }

        return body;
    }

    // The log has no gaps, and is trimmed only of what is committed.
    private ReadOnlySpan<byte> PackedEntryOf(InFlightWrite write)
    {
        PackedEntries entries = _state.Log.Entries;
        int index = entries.Count - 1 - (int)(_state.Info.LastUpdate.Number - write.Entry.Version.Number);
        Invariant.Holds(entries.VersionAt(index) == write.Entry.Version, "the log lacks a write in flight");
        return entries.Packed(index);
    }

    private Transaction StepsOf(InFlightWrite write, int shard)
    {
        if (_memberSteps is null)
        {
            return write.Transaction;
        }

        ShardSteps.Compose(write, shard, _memberSteps);
        return _memberSteps;
    }

    /// <summary>The connection to a member is new: what it has not confirmed is sent again.</summary>
    /// <returns>Whether it is a member that writes go to.</returns>
    public bool Resend(OsdId osd)
    {
        if (_state.Phase == GroupPhase.Active && _state.Peers.TryGetValue(osd, out PeerState? peer) && peer.IsActivated)
        {
            _told = _noted.Version = PgVersion.Zero;
            foreach (InFlightWrite write in _inFlight)
            {
                if (write.Entry.Version > peer.Durable)
                {
                    _host.Reached(RarePath.WriteResent);
                    WireWriter? packed = null;
                    Send(peer, write, PackedEntryOf(write), ref packed);
                }
            }

            return true;
        }

        return false;
    }

    /// <summary>A write is on this OSD's disk.</summary>
    public void OnDurableHere(PgVersion version)
    {
        Trace(_state.Self, _durableHere, version);
        _durableHere = version;
        AdvanceCommitted();
    }

    public void HandleReply(OsdId from, ref WireReader reader)
    {
        PgVersion version = reader.ReadPgVersion();
        _host.Backlogs.Note(from, reader.Remaining > 0 ? reader.ReadByte() : default);
        if (
            _state.Phase == GroupPhase.Active
            && _state.Peers.TryGetValue(from, out PeerState? peer)
            && peer.IsActivated
            && version > peer.Durable
        )
        {
            Invariant.Holds(
                version <= _state.Info.LastUpdate,
                "a member has a write durable that its primary never made"
            );
            Trace(from, peer.Durable, version);
            peer.Durable = version;
            AdvanceCommitted();
        }
    }

    private void AdvanceCommitted()
    {
        if (_state.Phase != GroupPhase.Active)
        {
            return;
        }

        // Members make entries durable in order, so the lowest of their positions is durable everywhere.
        PgVersion all = _durableHere;
        foreach (PeerState peer in _state.Peers.Values)
        {
            if (peer.IsActivated && peer.Durable < all)
            {
                all = peer.Durable;
            }
        }

        bool any = false;
        while (_inFlight.TryPeek(out InFlightWrite? write) && write.Entry.Version <= all)
        {
            _inFlight.Dequeue();
            _state.LostInFlight -= write.EndsMissing ? 1 : 0;
            CommittedTo = write.Entry.Version;
            any = true;
            Acknowledge(write);
        }

        if (any)
        {
            ReleaseDeferred();
            _events.OnAcknowledged();
        }
    }

    private void Acknowledge(InFlightWrite write)
    {
        Invariant.Holds(_state.HasEnough, "a write is acknowledged with fewer members than min_size");
        Invariant.Holds(
            write.Entry.Version <= _durableHere,
            "a write is acknowledged that the primary's disk does not have"
        );
        ref ObjectWrites writes = ref System.Runtime.InteropServices.CollectionsMarshal.GetValueRefOrNullRef(
            _writing,
            write.Entry.Object
        );
        if (--writes.Count == 0)
        {
            _writing.Remove(write.Entry.Object);
        }

        if (write.IsTrim)
        {
            _events.OnTrimmed(write.Entry.Object);
        }

        PgLogEntry answered = write.LongAnswer is { } whole ? write.Entry with { Reply = whole } : write.Entry;
        if (write.Operation is { } operation)
        {
            AnswerWritten(operation, answered);
        }

        foreach (ClientOperation retry in write.Retries)
        {
            AnswerWritten(retry, answered);
        }

        Recycle(write);
    }

    /// <summary>Answers a write that is durable everywhere.</summary>
    /// <param name="operation">The operation, or a retry of it.</param>
    /// <param name="entry">Its entry, if the log still has it.</param>
    /// <param name="version">Its version, where the log has not.</param>
    public void AnswerWritten(ClientOperation operation, PgLogEntry? entry, PgVersion version = default)
    {
        ReadOnlySpan<byte> steps = entry is { } known ? known.Reply : default;
        if (steps.IsEmpty)
        {
            _steps.Clear();
            for (int i = 0; i < operation.StepCount; i++)
            {
                OperationReply.EncodeStep(_steps, ResultCode.Ok, 0, default);
            }

            steps = _steps.WrittenSpan;
        }

        _host.Complete(operation, ResultCode.Ok, entry?.Version ?? version, operation.StepCount, steps);
    }

    /// <summary>Answers once every write to the object that the answer may show is durable everywhere. Takes the data's
    /// references over.</summary>
    public void Answer(
        ClientOperation operation,
        ResultCode result,
        PgVersion version,
        int stepCount,
        ReadOnlySpan<byte> steps,
        ReadOnlySpan<BufferSegment> data,
        PgVersion? shows = null
    )
    {
        PgVersion after = shows ?? LastWriteTo(operation.Object);

        if (after > CommittedTo)
        {
            _host.Reached(RarePath.ReplyDeferred);
            _deferred.Add(
                new DeferredReply(after, operation, result, version, stepCount, steps.ToArray(), data.ToArray())
            );
            return;
        }

        _host.Complete(operation, result, version, stepCount, steps, data);
        StoreReads.Release(data);
    }

    private void ReleaseDeferred()
    {
        for (int i = 0; i < _deferred.Count; i++)
        {
            DeferredReply reply = _deferred[i];
            if (reply.After <= CommittedTo)
            {
                _deferred.RemoveAt(i--);
                _host.Complete(reply.Operation, reply.Result, reply.Version, reply.StepCount, reply.Steps, reply.Data);
                StoreReads.Release(reply.Data);
            }
        }
    }

    /// <summary>The interval is over: whether a write in flight took effect, the next interval's log decides.</summary>
    /// <param name="requeue">Takes the operations back.</param>
    public void Abandon(Action<ClientOperation> requeue)
    {
        while (_inFlight.TryDequeue(out InFlightWrite? write))
        {
            if (write.Operation is { } operation)
            {
                _host.Reached(RarePath.WriteRequeued);
                requeue(operation);
            }

            write.Retries.ForEach(requeue);
            Recycle(write);
        }

        foreach (DeferredReply reply in _deferred)
        {
            StoreReads.Release(reply.Data);
            requeue(reply.Operation);
        }

        _state.LostInFlight = 0;
        _deferred.Clear();
        _writing.Clear();
        _store.Erasure?.Undo.OnCommitted(CommittedTo);
        if (NotesAcknowledged && !_state.IsRemoved)
        {
            _store.NoteAcknowledged(CommittedTo);
        }

        CommittedTo = PgVersion.Zero;
        _durableHere = _told = _lastKept = _noted.Version = PgVersion.Zero;
    }

    /// <summary>Asserts what must hold between events.</summary>
    public void CheckInvariants()
    {
        PgVersion last = CommittedTo;
        foreach (InFlightWrite write in _inFlight)
        {
            Invariant.Holds(
                write.Entry.Version > last,
                "writes in flight are out of order, or one of them counts as committed"
            );
            last = write.Entry.Version;
        }

        Invariant.Holds(
            last <= _state.Info.LastUpdate,
            "a write is committed or in flight that the primary's log does not have"
        );
        Invariant.Holds(_inFlight.Count == 0 || _state.HasEnough, "a PG takes writes with fewer members than min_size");
    }

    /// <summary>Says what an operation waits for, if it is a write on its way.</summary>
    public string? Describe(ClientOperation operation) =>
        FindLate(operation) switch
        {
            null => null,
            [] => "waits for the writes before it",
            var late => $"waits for {string.Join(", ", late)} to make it durable",
        };

    /// <summary>The members that do not have an operation's write yet; null if it is none in flight.</summary>
    public OsdId[]? FindLate(ClientOperation operation)
    {
        foreach (InFlightWrite write in _inFlight)
        {
            if (ReferenceEquals(write.Operation, operation) || write.Retries.Contains(operation))
            {
                return
                [
                    .. write.Entry.Version > _durableHere ? [_state.Self] : Array.Empty<OsdId>(),
                    .. _state
                        .Peers.Values.Where(peer => peer.IsActivated && peer.Durable < write.Entry.Version)
                        .Select(peer => peer.Osd),
                ];
            }
        }

        return null;
    }

    private void Trace(OsdId member, PgVersion before, PgVersion now)
    {
        if (_lastTraced <= before)
        {
            return;
        }

        foreach (InFlightWrite write in _inFlight)
        {
            if (write.Entry.Version > before && write.Entry.Version <= now)
            {
                write.Operation?.Durable?.Add((member, _host.Now - write.Operation.Arrived));
            }
        }
    }
}
