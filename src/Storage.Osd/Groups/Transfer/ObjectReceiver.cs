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
/// <param name="orders">As the primary: what was asked for.</param>
internal sealed class ObjectReceiver(
    IPlacementGroupHost host,
    GroupState state,
    GroupStore store,
    ObjectFaults faults,
    IPullOrders orders
)
{
    private readonly Dictionary<ObjectId, Receiving> _receiving = [];

    private readonly Dictionary<ObjectId, ApplyTurn> _applying = [];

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
    private sealed class ApplyTurn(ObjectReceiver receiver, OsdId from, ObjectId id, byte[] body, BufferSegment data)
        : WorkItem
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
            var reader = new WireReader(body);
            if (!receiver.TakePush(from, ref reader, Data, this))
            {
                receiver.EndApply(id, this);
            }

            Data.Buffer?.Release();
        }
    }

    private sealed record ReceivedPiece(ObjectId Object, bool Last, ApplyTurn? Turn, ulong Sending, int Piece);

    public void HandlePush(OsdId from, ref WireReader reader, BufferSegment data)
    {
        WireReader piece = reader;
        ObjectId id = ObjectId.Decode(ref reader);
        reader.ReadPgVersion();
        byte flags = reader.ReadByte();
        bool plain = (flags & (PushFlags.Refused | PushFlags.Remove)) == 0;
        if (plain)
        {
            CheckPush(ref reader, (flags & PushFlags.Based) != 0, data.Length);
        }

        // Another sending has taken the place of the one whose piece still waits.
        if ((flags & (PushFlags.First | PushFlags.Remove)) != 0 && _applying.TryGetValue(id, out ApplyTurn? old))
        {
            DropApply(id, old);
        }

        // The primary itself asked for what it gets, in a turn of its own.
        if (state.IsPrimary || !plain || (flags & PushFlags.Urgent) != 0 || _applying.ContainsKey(id))
        {
            TakePush(from, ref piece, data, null);
            return;
        }

        data.Buffer?.Retain();
        WireReader whole = piece;
        var apply = new ApplyTurn(this, from, id, whole.ReadRaw(whole.Remaining).ToArray(), data);
        _applying.Add(id, apply);
        host.Schedule(
            state.Work,
            apply,
            (flags & PushFlags.Backfill) != 0 ? WorkClass.Backfill : WorkClass.Recovery,
            data.Length
        );
    }

    // Walks a piece as DecodePush will, when its turn comes: what is wrong with it must show while its sender is at
    // hand.
    private void CheckPush(ref WireReader reader, bool based, int dataLength)
    {
        reader.ReadUInt64();
        reader.ReadInt32();
        if (based)
        {
            ReadKept(ref reader);
        }

        if (reader.ReadInt64() is (< 0 or > StoreLimits.LargestObject) and long size)
        {
            throw new MalformedDataException($"pg {state.Id}: a copy of an object of {size} bytes");
        }

        for (int i = reader.ReadCount(8); i > 0; i--)
        {
            reader.ReadBytes();
            reader.ReadBytes();
        }

        for (int i = reader.ReadCount(8); i > 0; i--)
        {
            reader.ReadBytes();
            reader.ReadBytes();
        }

        long left = dataLength;
        for (int i = reader.ReadCount(16); i > 0; i--)
        {
            long offset = reader.ReadInt64();
            long length = reader.ReadInt64();
            if (offset < 0 || length < 0 || length > left || offset > StoreLimits.LargestObject - length)
            {
                throw new MalformedDataException(
                    $"pg {state.Id}: a piece of {length} bytes at {offset}, but {left} bytes of data are left"
                );
            }

            left -= length;
        }
    }

    // Says whether the piece went to the store, which will tell when it is durable.
    private bool TakePush(OsdId from, ref WireReader reader, BufferSegment data, ApplyTurn? turn)
    {
        ObjectId id = ObjectId.Decode(ref reader);
        PgVersion version = reader.ReadPgVersion();
        byte flags = reader.ReadByte();
        if ((flags & PushFlags.Refused) != 0)
        {
            orders.OnRefused(from, id, version, (flags & PushFlags.Damaged) != 0);
            return false;
        }

        bool expected = state.IsPrimary
            ? orders.IsExpected(from, id, version)
            : from == state.Primary && state.IsReplicaActive;
        if (!expected || !StoredIds.IsContent(id))
        {
            return false;
        }

        (ulong sending, int number) =
            (flags & PushFlags.Remove) == 0 ? (reader.ReadUInt64(), reader.ReadInt32()) : (0, 0);

        if (
            !state.IsPrimary
            && state.Info.Covers(id)
            && !(state.Missing.TryGetValue(id, out PgVersion need) && need == version)
        )
        {
            // Sent again after it arrived; the answer waits until it is durable.
            if (!state.Missing.ContainsKey(id) && store.VersionOf(id) == version)
            {
                store.SubmitMeta(
                    CommitKind.PushApplied,
                    from,
                    version,
                    new ReceivedPiece(id, true, turn, sending, number)
                );
                return true;
            }

            if (state.Layout is not null && version > state.Info.LastUpdate)
            {
                // The repair of a damaged shard has overtaken a write that this full disk could not take yet.
                RefusePiece(from, version, new ReceivedPiece(id, true, turn, sending, number), PieceOutcome.NoRoom);
            }

            return false;
        }

        return ApplyPush(
            from,
            version,
            flags,
            new ReceivedPiece(id, (flags & (PushFlags.Last | PushFlags.Remove)) != 0, turn, sending, number),
            ref reader,
            data
        );
    }

    private bool ApplyPush(
        OsdId from,
        PgVersion version,
        byte flags,
        ReceivedPiece piece,
        ref WireReader reader,
        BufferSegment data
    )
    {
        ObjectId id = piece.Object;
        bool first = (flags & PushFlags.First) != 0,
            last = piece.Last,
            based = (flags & PushFlags.Based) != 0;
        (PgVersion held, List<DataExtent> kept) = based ? ReadKept(ref reader) : (PgVersion.Zero, []);
        if (based && faults.BaseVersionOf(id) != held)
        {
            RefusePiece(from, version, piece, PieceOutcome.OtherBase);
            return false;
        }

        ObjectId target = first && last && !based ? id : StoredIds.ReceivingOf(id);
        bool hadPart = _receiving.ContainsKey(id);
        if (hadPart && (target == id || (flags & PushFlags.Remove) != 0))
        {
            ForgetPart(id); // a sending that began before this one did not come to its end
        }

        if ((flags & PushFlags.Remove) != 0)
        {
            store.RemoveObject(id);
        }
        else
        {
            if (!first && !Continues(from, version, piece))
            {
                host.Reached(RarePath.StrayPiece);
                return false; // the middle of something whose beginning we do not have
            }

            if (first)
            {
                store.Transaction.Remove(state.Collection, target);
                store.Transaction.Touch(state.Collection, target);
                KeepUnchanged(id, target, kept);
                if (!last)
                {
                    _receiving[id] = new Receiving(from, version, piece.Sending) { Pieces = 1 };
                    store.Transaction.SetOmap(
                        state.Collection,
                        GroupStore.MetaObject,
                        store.ObjectKey('T', id),
                        ReadOnlyMemory<byte>.Empty
                    );
                }
            }

            ReadOnlyMemory<byte> snapshots = DecodePush(target, ref reader, data, last);
            if (last && id.Snapshot == ObjectId.NoSnapshot)
            {
                IndexReceived(id, target, first, snapshots);
            }
            else if (last)
            {
                host.Reached(RarePath.CloneRecovered);
            }

            if (last && target != id)
            {
                store.Transaction.Move(state.Collection, target, state.Collection, id);
                store.Transaction.RemoveOmap(state.Collection, GroupStore.MetaObject, store.ObjectKey('T', id));
            }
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
            CopyRoom.Takes(host, store.Transaction, id, (flags & PushFlags.Urgent) != 0)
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

            RefusePiece(from, version, piece, PieceOutcome.NoRoom);
        }
        else if (last)
        {
            if (fills)
            {
                faults.OnFilled(id);
            }

            if (repairs)
            {
                faults.CountRepaired();
                host.StateChanged();
            }
        }

        return applied;
    }

    // Reads what the first piece says of the version that it builds on.
    private (PgVersion Base, List<DataExtent> Kept) ReadKept(ref WireReader reader)
    {
        PgVersion version = reader.ReadPgVersion();
        int count = reader.ReadCount(16);
        var kept = new List<DataExtent>(count);
        for (int i = 0; i < count; i++)
        {
            var extent = new DataExtent(reader.ReadInt64(), reader.ReadInt64());
            if (
                extent.Offset < 0
                || extent.Length < 0
                || extent.Offset > StoreLimits.LargestObject
                || extent.Length > StoreLimits.LargestObject
            )
            {
                throw new MalformedDataException(
                    $"pg {state.Id}: a copy keeps {extent.Length} bytes at {extent.Offset}"
                );
            }

            kept.Add(extent);
        }

        return (version, kept);
    }

    // Takes over what did not change. It ends with the copy that is here: whatever lies behind was written since, or
    // reads as zeroes.
    private void KeepUnchanged(ObjectId id, ObjectId target, List<DataExtent> kept)
    {
        if (kept.Count == 0 || !host.Store.TryStat(state.Collection, id, out long size))
        {
            return;
        }

        foreach (DataExtent extent in kept)
        {
            long length = Math.Min(extent.Length, size - extent.Offset);
            if (length > 0)
            {
                store.Transaction.CloneRange(state.Collection, id, target, extent.Offset, length, extent.Offset);
            }
        }
    }

    // Returns the packed snapshot set that the piece brought, if any.
    private ReadOnlyMemory<byte> DecodePush(ObjectId target, ref WireReader reader, BufferSegment data, bool last)
    {
        ReadOnlyMemory<byte> snapshots = default;
        long size = reader.ReadInt64();
        for (int i = reader.ReadCount(8); i > 0; i--)
        {
            string name = reader.ReadString();
            byte[] value = reader.ReadBytes().ToArray();
            snapshots = name == SnapSet.Attribute ? value : snapshots;
            store.Transaction.SetAttribute(state.Collection, target, name, value);
        }

        for (int i = reader.ReadCount(8); i > 0; i--)
        {
            byte[] key = reader.ReadBytes().ToArray();
            store.Transaction.SetOmap(state.Collection, target, key, reader.ReadBytes().ToArray());
        }

        int used = 0;
        for (int i = reader.ReadCount(16); i > 0; i--)
        {
            long offset = reader.ReadInt64();
            long length = reader.ReadInt64();
            Invariant.Holds(offset >= 0 && length >= 0 && length <= data.Length - used); // CheckPush saw to it

            if (length > 0)
            {
                store.Transaction.Write(state.Collection, target, offset, data.Slice(used, (int)length));
                used += (int)length;
            }
        }

        if (last)
        {
            store.Transaction.Truncate(state.Collection, target, size);
        }

        return snapshots;
    }

    // The whole object is there now: its snapshot set takes the old one's place in the index.
    private void IndexReceived(ObjectId id, ObjectId target, bool first, ReadOnlyMemory<byte> snapshots)
    {
        if (!first)
        {
            // Came with the first piece.
            host.Store.TryGetAttribute(state.Collection, target, SnapSet.Attribute, out snapshots);
        }

        host.Store.TryGetAttribute(state.Collection, id, SnapSet.Attribute, out ReadOnlyMemory<byte> before);
        SnapshotIndex.Update(store.Transaction, state.Collection, id, before.Span, snapshots.Span);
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

    // The sender learns that nothing came of it; the primary's next tick begins anew.
    private void RefusePiece(OsdId from, PgVersion version, ReceivedPiece piece, PieceOutcome why)
    {
        SendReply(from, piece with { Last = true }, version, why);
        if (state.IsPrimary)
        {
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
