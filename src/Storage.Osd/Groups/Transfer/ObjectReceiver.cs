using Storage.Cluster;
using Storage.Invariants;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Takes objects that other OSDs send: pieces wait for their turn, and the object takes its name when the last one is
/// there.
/// </summary>
/// <param name="host">For messages and turns.</param>
/// <param name="state">The group's.</param>
/// <param name="store">Keeps what arrives.</param>
/// <param name="faults">Knows what is missing here.</param>
/// <param name="rules">For copies or for shards.</param>
/// <param name="orders">As the primary: what was asked for.</param>
internal sealed class ObjectReceiver(
    IPlacementGroupHost host,
    GroupState state,
    GroupStore store,
    ObjectFaults faults,
    TransferRules rules,
    IPullOrders orders
)
{
    private readonly Dictionary<ObjectId, Receiving> _receiving = [];

    private readonly Dictionary<ObjectId, ApplyTurn> _applying = [];

    private readonly StoredVersions _versions = new(host, state, faults);

    /// <summary>Objects of which some pieces are here.</summary>
    public int Parts => _receiving.Count;

    /// <summary>Pieces that wait for their turn.</summary>
    public int Waiting => _applying.Count;

    private sealed class Receiving(OsdId from, PgVersion version, ulong sending)
    {
        public OsdId From { get; } = from;

        public PgVersion Version { get; } = version;

        /// <summary>The sender's number of the sending.</summary>
        public ulong Sending { get; } = sending;

        /// <summary>Pieces that are here.</summary>
        public int Pieces;
    }

    // A piece that arrived waits for its turn to be applied. Holds a reference on its data.
    private sealed class ApplyTurn(ObjectReceiver receiver, OsdId from, PushPiece piece, BufferSegment data) : WorkItem
    {
        public BufferSegment Data { get; } = data;

        public bool IsApplied { get; private set; }

        public override bool IsForOthers => true;

        protected internal override bool Run()
        {
            Apply();
            return false;
        }

        public void Apply()
        {
            IsApplied = true;
            if (!receiver.TakePush(from, piece, Data, this))
            {
                receiver.EndApply(piece.Object, this);
            }

            Data.Buffer?.Release();
        }
    }

    private sealed record ReceivedPiece(ObjectId Object, bool Last, ApplyTurn? Turn, ulong Sending, int Piece);

    /// <summary>Fetches the metadata that a piece will need.</summary>
    public void Fetch(ref WireReader reader, BufferSegment data, FetchWait wait)
    {
        PushPiece push = PushPiece.Decode(ref reader, data.Length);
        if (push.Has(PushFlags.Last) && !ReferenceEquals(wait, FetchWait.None))
        {
            _versions.Fetch(push.Object, wait);
        }

        host.Store.Fetcher.FetchWhole(state.Collection, push.Object, DataUse.Change, wait);
        foreach (ulong snapshot in push.Kept.Select(kept => kept.Base.Snapshot).Distinct())
        {
            host.Store.Fetcher.FetchWhole(state.Collection, push.Object.WithSnapshot(snapshot), DataUse.Share, wait);
        }
    }

    public void HandlePush(OsdId from, ref WireReader reader, BufferSegment data)
    {
        PushPiece push = PushPiece.Decode(ref reader, data.Length);
        ObjectId id = push.Object;

        // Another sending has taken the place of the one whose piece still waits.
        if (push.Has(PushFlags.First | PushFlags.Remove) && _applying.TryGetValue(id, out ApplyTurn? old))
        {
            DropApply(id, old);
        }

        // The primary itself asked for what it gets, in a turn of its own.
        if (state.IsPrimary || !push.HasContent || push.Has(PushFlags.Urgent) || _applying.ContainsKey(id))
        {
            TakePush(from, push, data, null);
            return;
        }

        data.Buffer?.Retain();
        var apply = new ApplyTurn(this, from, push, data);
        _applying.Add(id, apply);
        host.Schedule(
            state.Work,
            apply,
            push.Has(PushFlags.Backfill) ? WorkClass.Backfill : WorkClass.Recovery,
            data.Length
        );
    }

    // Says whether the piece went to the store, which will tell when it is durable.
    private bool TakePush(OsdId from, PushPiece push, BufferSegment data, ApplyTurn? turn)
    {
        (ObjectId id, PgVersion version, _) = push;
        if (push.Has(PushFlags.Refused))
        {
            orders.OnRefused(from, id, version, push.Has(PushFlags.Damaged));
            return false;
        }

        bool expected = state.IsPrimary
            ? orders.IsExpected(from, id, version)
            : from == state.Primary && state.IsReplicaActive;
        if (!expected || !StoredIds.IsContent(id))
        {
            return false;
        }

        var piece = new ReceivedPiece(id, push.IsLast, turn, push.Sending, push.Number);
        if (
            !state.IsPrimary
            && state.Info.Covers(id)
            && !(state.Missing.TryGetValue(id, out PgVersion need) && need == version)
        )
        {
            // Sent again after it arrived; the answer waits until it is durable.
            if (!state.Missing.ContainsKey(id) && store.VersionOf(id) == version)
            {
                store.SubmitMeta(CommitKind.PushApplied, from, version, piece with { Last = true });
                return true;
            }

            if (rules.RefusesUnexpectedPush(version))
            {
                RefusePiece(from, version, piece);
            }

            return false;
        }

        if (!push.Has(PushFlags.First | PushFlags.Remove) && !Continues(from, version, piece))
        {
            host.Reached(RarePath.StrayPiece);
            return false; // the middle of something whose beginning we do not have
        }

        if (!push.Kept.Select(kept => kept.Base).Distinct().All(held => _versions.CanBuild(id, held)))
        {
            RefuseBase(from, version, piece);
            return false;
        }

        return ApplyPush(from, push, piece, data);
    }

    private bool ApplyPush(OsdId from, PushPiece push, ReceivedPiece piece, BufferSegment data)
    {
        (ObjectId id, PgVersion version, _) = push;
        (bool last, bool hadPart) = (piece.Last, _receiving.ContainsKey(id));
        if (hadPart && push.Has(PushFlags.First | PushFlags.Remove))
        {
            ForgetPart(id); // a sending that began before this one did not come to its end
        }

        if (push.HasContent)
        {
            AddPiece(from, push, data);
        }
        else
        {
            store.RemoveObject(id);
        }

        bool fills = last && !(state.IsPrimary && orders.IsLeftOver(id));
        if (fills && state.Missing.ContainsKey(id))
        {
            store.Transaction.RemoveOmap(state.Collection, GroupStore.MetaObject, store.ObjectKey('M', id));
        }

        // With the new content, not once that is durable: the interval may end in between, and what is damaged no
        // longer would be taken for it for ever.
        bool repairs = last && faults.ForgetDamaged(id);
        if (repairs)
        {
            store.PersistInfo();
        }

        bool hasRoom =
            CopyRoom.Takes(host, store.Transaction, id, push.Has(PushFlags.Urgent))
            && (!state.HasStalledWrites || state.Info.Covers(id));
        if (!hasRoom)
        {
            store.Transaction.Clear();
        }

        bool applied = hasRoom && store.TrySubmit(CommitKind.PushApplied, from, version, piece);
        if (!applied || last)
        {
            _receiving.Remove(id);
        }

        if (!applied)
        {
            if (repairs)
            {
                faults.TakeBackRepair(id);
            }

            if (hadPart)
            {
                ForgetPart(id); // what it takes up may be the room that is wanted
                store.SubmitMeta();
            }

            RefusePiece(from, version, piece);
        }
        else if (last)
        {
            state.FetchedInFlight += state.IsPrimary ? 1 : 0;
            if (fills)
            {
                faults.OnFilled(id);
            }

            if (!state.IsPrimary && faults.TryAcquit(id))
            {
                // The primary would learn of the old finding again, if this OSD started before it was told.
                store.PersistInfo();
                store.SubmitMeta();
            }

            if (repairs)
            {
                faults.CountRepaired();
                host.StateChanged();
            }
        }

        return applied;
    }

    // The object is put together under another name, unless it comes in one piece that keeps nothing of the old copy.
    private void AddPiece(OsdId from, PushPiece push, BufferSegment data)
    {
        (ObjectId id, bool first) = (push.Object, push.Has(PushFlags.First));
        bool keepsOld = push.Kept.Exists(kept => kept.Base.Snapshot == id.Snapshot);
        ObjectId target = first && push.IsLast && !keepsOld ? id : StoredIds.ReceivingOf(id);
        if (first)
        {
            store.Transaction.Remove(state.Collection, target);
            store.Transaction.Touch(state.Collection, target);
        }

        AddContent(target, push, data);
        if (push.IsLast)
        {
            Complete(target, push);
        }
        else if (first)
        {
            _receiving[id] = new Receiving(from, push.Version, push.Sending) { Pieces = 1 };
            store.Transaction.SetOmap(
                state.Collection,
                GroupStore.MetaObject,
                store.ObjectKey('T', id),
                ReadOnlyMemory<byte>.Empty
            );
        }
    }

    private void AddContent(ObjectId target, PushPiece push, BufferSegment data)
    {
        Transaction transaction = store.Transaction;
        foreach ((HeldVersion held, (long offset, long length)) in push.Kept)
        {
            // The store stops at the base's end. What lies behind that reads as zeroes on the sender too.
            transaction.CloneRange(
                state.Collection,
                target.WithSnapshot(held.Snapshot),
                target,
                offset,
                length,
                offset
            );
        }

        foreach ((string name, ReadOnlyMemory<byte> value) in push.Attributes)
        {
            transaction.SetAttribute(state.Collection, target, name, value.Span);
        }

        foreach ((ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value) in push.Omap)
        {
            transaction.SetOmap(state.Collection, target, key, value);
        }

        int used = 0;
        foreach ((long offset, long length) in push.Extents.Where(extent => extent.Length > 0))
        {
            Invariant.Holds(length <= data.Length - used, "a piece was decoded that names more data than it has");
            transaction.Write(state.Collection, target, offset, data.Slice(used, (int)length));
            used += (int)length;
        }

        // Small writes would go through the journal, where the next version could not share them and nothing is
        // compressed.
        if (
            state.Map.Level >= FormatLevel.Tiers
            && (state.Pool.SnapshotSequence > 0 || state.Pool.Compression != PoolCompression.None)
        )
        {
            transaction.PlaceWritesAtOnce();
        }
    }

    private void Complete(ObjectId target, PushPiece push)
    {
        ObjectId id = push.Object;
        store.Transaction.Truncate(state.Collection, target, push.Size);
        if (id.Snapshot == ObjectId.NoSnapshot)
        {
            IndexReceived(target, push);
        }
        else
        {
            host.Reached(RarePath.CloneRecovered);
        }

        if (target != id)
        {
            store.Transaction.Move(state.Collection, target, state.Collection, id);
            store.Transaction.RemoveOmap(state.Collection, GroupStore.MetaObject, store.ObjectKey('T', id));
        }

        if (_versions.CountOthers(id, push.Version) > push.Compared)
        {
            store.Unshared.Add(id, store.Transaction);
        }
    }

    // The whole object is there now: its snapshot set takes the old one's place in the index.
    private void IndexReceived(ObjectId target, PushPiece last)
    {
        ReadOnlyMemory<byte> after = last
            .Attributes.LastOrDefault(attribute => attribute.Key == SnapSet.Attribute)
            .Value;
        if (!last.Has(PushFlags.First))
        {
            host.Store.TryGetAttribute(state.Collection, target, SnapSet.Attribute, out after);
        }

        host.Store.TryGetAttribute(state.Collection, last.Object, SnapSet.Attribute, out ReadOnlyMemory<byte> before);
        SnapshotIndex.Update(store.Transaction, state.Collection, last.Object, before.Span, after.Span);
    }

    // Whether a piece is the next one of the sending whose beginning is here.
    private bool Continues(OsdId from, PgVersion version, ReceivedPiece piece)
    {
        if (
            !_receiving.TryGetValue(piece.Object, out Receiving? known)
            || known.From != from
            || known.Version != version
        )
        {
            return false;
        }

        if (known.Sending != piece.Sending || known.Pieces != piece.Piece)
        {
            return false;
        }

        known.Pieces++;
        return true;
    }

    // The base was written to or trimmed since the sender chose it, or it is under suspicion. The transfer begins anew.
    private void RefuseBase(OsdId from, PgVersion version, ReceivedPiece piece)
    {
        if (IsPart(piece.Object))
        {
            Forget(piece.Object);
            store.SubmitMeta();
        }

        SendReply(from, piece with { Last = true }, version, PieceOutcome.OtherBase);
        if (state.IsPrimary)
        {
            orders.OnOtherBase(piece.Object);
        }
    }

    // The sender learns that nothing came of it; the primary's next tick begins anew.
    private void RefusePiece(OsdId from, PgVersion version, ReceivedPiece piece)
    {
        SendReply(from, piece with { Last = true }, version, PieceOutcome.NoRoom);
        if (state.IsPrimary)
        {
            orders.OnNoRoom(piece.Object);
            orders.OnNotTaken(piece.Object);
        }
    }

    /// <summary>A piece is durable.</summary>
    /// <param name="from">Who sent it.</param>
    /// <param name="subject">As given when it was submitted.</param>
    /// <param name="version">The object's.</param>
    public void OnDurable(OsdId from, object subject, PgVersion version)
    {
        var piece = (ReceivedPiece)subject;
        ObjectId id = piece.Object;
        if (piece.Turn is { } turn)
        {
            host.Finish(turn);
            ForgetApply(id, turn);
        }

        SendReply(from, piece, version, PieceOutcome.Taken);
        if (!piece.Last)
        {
            return;
        }

        if (state.IsPrimary)
        {
            state.FetchedInFlight--;
            orders.OnReceived(id);
        }
    }

    private void SendReply(OsdId to, ReceivedPiece piece, PgVersion version, PieceOutcome outcome)
    {
        WireWriter body = state.Begin();
        piece.Object.Encode(body);
        body.WriteVersion(version);
        body.WriteBoolean(piece.Last);
        body.WriteByte((byte)outcome);
        body.WriteUInt64(piece.Sending);
        body.WriteInt32(piece.Piece);
        if (outcome == PieceOutcome.OtherBase)
        {
            HeldVersion.EncodeList(body, _versions.ListBases(piece.Object, clonesOnly: true));
        }

        if (state.IsPrimary)
        {
            host.Send(to, OsdMessageType.PushReply, body);
        }
        else
        {
            host.Answer(to, OsdMessageType.PushReply, body);
        }
    }

    /// <summary>A client waits for an object that is arriving: no piece of it waits for its turn any more.</summary>
    public void Promote(ObjectId id)
    {
        if (_applying.TryGetValue(id, out ApplyTurn? apply) && apply.IsQueued)
        {
            host.Reached(RarePath.RecoveryPreempted);
            host.Cancel(apply);
            host.AccountClient(apply.Data.Length);
            apply.Apply();
        }
    }

    private void DropApply(ObjectId id, ApplyTurn apply)
    {
        _applying.Remove(id);
        if (apply.IsQueued)
        {
            host.Cancel(apply);
            apply.Data.Buffer?.Release();
        }
        else
        {
            host.Finish(apply);
        }
    }

    private void EndApply(ObjectId id, ApplyTurn apply)
    {
        host.Finish(apply);
        ForgetApply(id, apply);
    }

    private void ForgetApply(ObjectId id, ApplyTurn apply)
    {
        if (_applying.TryGetValue(id, out ApplyTurn? known) && ReferenceEquals(known, apply))
        {
            _applying.Remove(id);
        }
    }

    /// <summary>What has come of an object is of no use; submitted by the caller.</summary>
    public void Forget(ObjectId id)
    {
        if (_receiving.Remove(id))
        {
            ForgetPart(id);
        }
    }

    private void ForgetPart(ObjectId id)
    {
        store.Transaction.Remove(state.Collection, StoredIds.ReceivingOf(id));
        store.Transaction.RemoveOmap(state.Collection, GroupStore.MetaObject, store.ObjectKey('T', id));
    }

    /// <summary>What was half received when an interval ended is of no use.</summary>
    public void DropParts()
    {
        if (_receiving.Count == 0)
        {
            return;
        }

        host.Reached(RarePath.ReceivedPartsDropped);
        foreach (ObjectId id in _receiving.Keys)
        {
            ForgetPart(id);
        }

        _receiving.Clear();
        store.SubmitMeta();
    }

    /// <summary>The interval is over; the host has taken out all that waited. What was applied has given its data
    /// back.</summary>
    public void Abandon()
    {
        foreach (ApplyTurn apply in _applying.Values)
        {
            if (!apply.IsApplied)
            {
                apply.Data.Buffer?.Release();
            }
        }

        _applying.Clear();
        state.FetchedInFlight = 0;
    }

    /// <summary>The disk has a part of an object.</summary>
    public void Load(ObjectId id) => _receiving.Add(id, new Receiving(OsdId.None, PgVersion.Zero, 0));

    public bool IsPart(ObjectId id) => _receiving.ContainsKey(id);

    /// <summary>Finds who has sent some pieces of an object, not the last one.</summary>
    public bool TryFindUnfinished(out OsdId from)
    {
        foreach (Receiving receiving in _receiving.Values)
        {
            from = receiving.From;
            return true;
        }

        from = OsdId.None;
        return false;
    }
}
