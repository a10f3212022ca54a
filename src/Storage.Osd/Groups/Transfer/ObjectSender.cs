using Storage.Cluster;
using Storage.Invariants;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Sends objects to other OSDs: in pieces that are confirmed one by one, holes left out.
/// </summary>
/// <param name="host">For messages and turns.</param>
/// <param name="state">The group's.</param>
/// <param name="store">For objects' versions.</param>
/// <param name="faults">Knows which copies cannot be read.</param>
/// <param name="changes">Tells what a target lacks of an object that it has in an older version.</param>
/// <param name="reads">Reads whole copies.</param>
/// <param name="orders">Learns what became of an object that was not asked for by its target.</param>
internal sealed class ObjectSender(
    IPlacementGroupHost host,
    GroupState state,
    GroupStore store,
    ObjectFaults faults,
    ObjectChanges changes,
    StoreReads reads,
    ISendingOrders orders
)
{
    private const int MostExtents = 64;
    private const int MostOmapEntries = 1024;
    private const int MostOmapBytes = 1 << 20;

    private readonly Dictionary<(OsdId Target, ObjectId Object), Sending> _sending = [];
    private readonly List<DataExtent> _changed = [];
    private readonly List<DataExtent> _present = [];
    private ulong _lastSending;

    public int PieceBytes =>
        host.ClientsActive
            ? Math.Min(host.Options.BusyRecoveryChunkBytes, host.Options.RecoveryChunkBytes)
            : host.Options.RecoveryChunkBytes;

    /// <summary>About how many bytes the first piece of an object has.</summary>
    public int TypicalObjectBytes =>
        (int)Math.Min(PieceBytes, state.Info.Objects > 0 ? Math.Max(0, state.Info.Bytes) / state.Info.Objects : 0);

    private sealed class Sending(
        ObjectSender sender,
        ulong number,
        OsdId target,
        ObjectId id,
        PgVersion version,
        bool answers
    ) : IReadOwner
    {
        /// <summary>
        /// Tells it from others of the same object: where a connection breaks the next one begins anew, while pieces
        /// and confirmations of the one before are still about.
        /// </summary>
        public ulong Number { get; } = number;

        /// <summary>Pieces that went out.</summary>
        public int Pieces;

        public OsdId Target { get; } = target;

        public ObjectId Object { get; } = id;

        public PgVersion Version { get; } = version;

        /// <summary>It was pulled: the pieces go back on the connection that asked.</summary>
        public bool Answers { get; } = answers;

        /// <summary>A client waits for the object.</summary>
        public bool IsUrgent;

        public WorkClass Class = WorkClass.Recovery;

        /// <summary>The turn of the next piece, where that waits for one.</summary>
        public SendTurn? Turn;

        /// <summary>The lane whose turn the first piece of a push goes out in.</summary>
        public WorkItem? Lane;

        /// <summary>The version that the target has and takes <see cref="Kept"/> from; Zero if it gets
        /// everything.</summary>
        public PgVersion Base = PgVersion.Zero;

        public readonly List<DataExtent> Kept = [];

        /// <summary>The version that the target has, until the ranges that go out have been listed.</summary>
        public PgVersion? Held;

        public FetchRounds Fetches => field ??= new FetchRounds(() => sender.OnFetched(this));

        /// <summary>In an erasure-coded PG: what the target gets.</summary>
        public ShardOrder Order;

        public bool Cancelled;
        public bool First = true;
        public bool LastSent;
        public long Size;
        public readonly List<DataExtent> Extents = [];
        public int NextExtent;
        public long WithinExtent;
        public byte[]? OmapFrom = [];
        public int PendingReads;
        public ReadStatus Status;
        public readonly List<DataExtent> Piece = [];
        public readonly List<BufferSegment> Data = [];

        public void OnRead(int index, ReadStatus status, BufferSegment data) =>
            sender.OnRead(this, index, status, data);
    }

    // The next piece of an object waits for its turn.
    private sealed class SendTurn(ObjectSender sender, Sending sending) : WorkItem
    {
        public override bool IsForOthers => sending.Answers;

        protected internal override bool Run()
        {
            sender.ReadPiece(sending);
            return false;
        }
    }

    public void HandlePull(OsdId from, ref WireReader reader)
    {
        ObjectId id = ObjectId.Decode(ref reader);
        PgVersion version = reader.ReadPgVersion();
        byte flags = reader.ReadByte();
        PgVersion held = reader.ReadPgVersion();
        ShardOrder order = state.Layout is { } layout ? ShardOrder.Decode(ref reader, layout) : default;
        if (from != state.Primary)
        {
            return;
        }

        // A shard is gathered from whoever can read its rows; from here it takes only the metadata.
        bool isWhole =
            state.Layout is not null
            || ((flags & PullFlags.LeftOver) != 0 ? !state.Damaged.Contains(id) : !state.Missing.ContainsKey(id));

        // An object of an earlier copy may be removed between two pieces, and would arrive cut short.
        if (!isWhole || state.HasLeftovers || store.VersionOf(id) != version)
        {
            // Perhaps the refusal that told of the damage was lost.
            SendRefusal(from, id, version, state.Layout is null && state.Damaged.Contains(id));
            return;
        }

        Sending sending = Begin(from, id, version, held, answers: true, order);
        sending.IsUrgent = (flags & PullFlags.Urgent) != 0;
        SendNext(sending);
    }

    private void SendRefusal(OsdId to, ObjectId id, PgVersion version, bool damaged)
    {
        WireWriter body = state.Begin();
        id.Encode(body);
        body.WriteVersion(version);
        body.WriteByte((byte)(PushFlags.Refused | (damaged ? PushFlags.Damaged : 0)));
        host.Answer(to, OsdMessageType.Push, body);
    }

    private void SendRemoval(OsdId to, ObjectId id)
    {
        WireWriter body = state.Begin();
        id.Encode(body);
        body.WriteVersion(PgVersion.Zero);
        body.WriteByte(PushFlags.Remove);
        host.Send(to, OsdMessageType.Push, body);
    }

    /// <summary>Sends an object. The first piece goes out now: it is the lane's turn, or a client waits.</summary>
    /// <param name="target">To whom.</param>
    /// <param name="id">The object.</param>
    /// <param name="version">Its version; Zero: the target removes it.</param>
    /// <param name="held">The version that the target has of it, or Zero.</param>
    /// <param name="workClass">What the other pieces count as.</param>
    /// <param name="isUrgent">A client waits: no piece waits for a turn.</param>
    /// <param name="lane">The item that runs now; it is finished with the first piece.</param>
    public void Start(
        OsdId target,
        ObjectId id,
        PgVersion version,
        PgVersion held,
        WorkClass workClass,
        bool isUrgent,
        WorkItem? lane
    )
    {
        if (version == PgVersion.Zero)
        {
            Cancel(target, id);
            SendRemoval(target, id);
            return;
        }

        ShardOrder order = state.Layout is null ? default : new ShardOrder(state.Peers[target].Info.Shard, null);
        Sending sending = Begin(target, id, version, held, answers: false, order);
        sending.IsUrgent = isUrgent;
        sending.Class = workClass;
        sending.Lane = lane;
        ReadPiece(sending);
    }

    private Sending Begin(OsdId target, ObjectId id, PgVersion version, PgVersion held, bool answers, ShardOrder order)
    {
        Cancel(target, id);
        var sending = new Sending(this, ++_lastSending, target, id, version, answers);
        Invariant.Holds(state.Content.TryStat(state.Collection, id, out sending.Size));
        sending.Size = state.Layout?.RowsOf(order.Shard, 0, StripeLayout.BlocksOf(sending.Size)).Bytes ?? sending.Size;
        sending.Order = order;
        sending.Held = held;
        _sending.Add((target, id), sending);
        return sending;
    }

    // Finds which ranges of an object go out: all that hold data, or those that changed since the version that the
    // target has.
    private void ListContent(Sending sending, PgVersion since)
    {
        if (!changes.TryFind(sending.Object, since, sending.Version, sending.Size, sending.Order.Shard, _changed))
        {
            ListExtents(sending, 0, sending.Size, sending.Extents);
            return;
        }

        host.Reached(RarePath.ChangesCopied);
        sending.Base = since;
        long at = 0;
        foreach (DataExtent changed in _changed)
        {
            if (changed.Offset > at)
            {
                sending.Kept.Add(new DataExtent(at, changed.Offset - at));
            }

            ListExtents(sending, changed.Offset, changed.Length, _present);
            sending.Extents.AddRange(_present);
            at = changed.Offset + changed.Length;
        }

        if (at < sending.Size)
        {
            sending.Kept.Add(new DataExtent(at, sending.Size - at));
        }
    }

    private void ListExtents(Sending sending, long offset, long length, List<DataExtent> extents)
    {
        if (state.Layout is not { } layout)
        {
            host.Store.ListExtents(state.Collection, sending.Object, offset, length, extents);
            return;
        }

        extents.Clear();
        var rows = new RowRange(StripeLayout.BlocksOf(offset), StripeLayout.BlocksOf(offset + length));
        BlockMap
            .Of(host.Store, state.Collection, sending.Object)
            .AddExtents(layout, sending.Order.Shard, rows, extents);
    }

    private void SendNext(Sending sending)
    {
        if (sending.IsUrgent)
        {
            host.AccountClient((int)Math.Min(sending.Size, PieceBytes));
            ReadPiece(sending);
            return;
        }

        if (sending.Lane is { } lane)
        {
            // From here on every piece has a turn of its own; the lane stays with the object and takes no other.
            sending.Lane = null;
            host.Finish(lane);
        }

        sending.Turn ??= new SendTurn(this, sending);
        if (sending.Turn.IsQueued)
        {
            return; // an answer that came twice
        }

        host.Finish(sending.Turn);
        host.Schedule(state.Work, sending.Turn, sending.Class, (int)Math.Min(sending.Size, PieceBytes));
    }

    private void FetchPiece(Sending sending, FetchWait wait)
    {
        host.Store.Fetcher.FetchWhole(state.Collection, sending.Object, DataUse.Read, wait);
        if (sending.OmapFrom is { } from)
        {
            host.Store.Fetcher.FetchOmap(state.Collection, sending.Object, from, MostOmapEntries + 1, wait);
        }
    }

    private void OnFetched(Sending sending)
    {
        if (!sending.Cancelled && !state.IsRemoved)
        {
            ReadPiece(sending);
        }
    }

    private void ReadPiece(Sending sending)
    {
        sending.PendingReads = 1; // also while it waits for metadata, an answer that comes twice starts no other piece
        if (!sending.Fetches.TryPass(sending, FetchPiece))
        {
            return;
        }

        if (sending.Held is { } held)
        {
            sending.Held = null;
            ListContent(sending, held);
        }

        sending.Piece.Clear();
        sending.Data.Clear();
        sending.Status = ReadStatus.Ok;
        long room = PieceBytes;
        while (sending.NextExtent < sending.Extents.Count && sending.Piece.Count < MostExtents && room > 0)
        {
            DataExtent extent = sending.Extents[sending.NextExtent];
            long length = Math.Min(room, extent.Length - sending.WithinExtent);
            sending.Piece.Add(new DataExtent(extent.Offset + sending.WithinExtent, length));
            sending.Data.Add(default);
            room -= length;
            sending.WithinExtent += length;
            if (sending.WithinExtent == extent.Length)
            {
                sending.NextExtent++;
                sending.WithinExtent = 0;
            }
        }

        for (int i = 0; i < sending.Piece.Count && sending.Status == ReadStatus.Ok; i++)
        {
            sending.PendingReads++;
            Read(sending, i, sending.Piece[i].Offset, (int)sending.Piece[i].Length);
        }

        FinishPieceReads(sending);
    }

    private void Read(Sending sending, int index, long offset, int length)
    {
        if (store.Erasure?.Reader is not { } shards)
        {
            reads.Start(sending, index, sending.Object, offset, length);
        }
        else if (store.VersionOf(sending.Object) != sending.Version)
        {
            OnRead(sending, index, ReadStatus.NotFound, default);
        }
        else
        {
            ContentRead read = ContentRead.For(host.Pools.Shards.Reads, sending, index);
            ShardGather gather = shards.Begin(read, sending.Object, sending.IsUrgent, sending.Order.Sources);
            read.ReadShard(shards, gather, sending.Order.Shard, offset, length);
        }
    }

    private void OnRead(Sending sending, int index, ReadStatus status, BufferSegment data)
    {
        if (status == ReadStatus.Ok)
        {
            sending.Data[index] = data;
            if (data.Length != sending.Piece[index].Length)
            {
                sending.Status = ReadStatus.NotFound; // it changed under us
            }
        }
        else
        {
            sending.Status = status;
        }

        FinishPieceReads(sending);
    }

    private void FinishPieceReads(Sending sending)
    {
        if (--sending.PendingReads > 0)
        {
            return;
        }

        if (!sending.Cancelled && !state.IsRemoved && sending.Status == ReadStatus.Ok)
        {
            SendPiece(sending);
        }

        StoreReads.Release(System.Runtime.InteropServices.CollectionsMarshal.AsSpan(sending.Data));
        sending.Data.Clear();
        if (!sending.Cancelled && !state.IsRemoved && sending.Status != ReadStatus.Ok)
        {
            OnFailed(sending);
        }
    }

    private void OnFailed(Sending sending)
    {
        End(sending);
        // A gather that has failed says nothing of this OSD's own shard.
        bool damaged = state.Layout is null && sending.Status is ReadStatus.ChecksumMismatch or ReadStatus.IoError;
        if (sending.Answers)
        {
            if (damaged)
            {
                faults.MarkDamaged(sending.Object);
            }

            SendRefusal(sending.Target, sending.Object, sending.Version, damaged);
        }
        else if (damaged)
        {
            orders.OnSourceDamaged(sending.Object);
        }
        else
        {
            orders.OnSent(sending.Target, sending.Object, false);
        }
    }

    private void SendPiece(Sending sending)
    {
        IReadOnlyList<KeyValuePair<string, ReadOnlyMemory<byte>>> attributes = sending.First
            ? host.Store.GetAttributes(state.Collection, sending.Object)
            : [];
        List<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>> omap = NextOmap(
            sending,
            attributes.Sum(one => (long)one.Key.Length + one.Value.Length)
        );
        bool last = sending.NextExtent == sending.Extents.Count && sending.OmapFrom is null;
        bool based = sending.First && sending.Base != PgVersion.Zero;
        WireWriter body = state.Begin();
        sending.Object.Encode(body);
        body.WriteVersion(sending.Version);
        body.WriteByte(
            (byte)(
                (sending.First ? PushFlags.First : 0)
                | (last ? PushFlags.Last : 0)
                | (sending.IsUrgent ? PushFlags.Urgent : 0)
                | (sending.Class == WorkClass.Backfill ? PushFlags.Backfill : 0)
                | (based ? PushFlags.Based : 0)
            )
        );
        body.WriteUInt64(sending.Number);
        body.WriteInt32(sending.Pieces++);
        if (based)
        {
            WriteKept(body, sending);
        }

        body.WriteInt64(sending.Size);
        body.WriteInt32(attributes.Count);
        foreach ((string name, ReadOnlyMemory<byte> value) in attributes)
        {
            body.WriteString(name);
            body.WriteBytes(value.Span);
            if (name == BlockMap.Attribute)
            {
                body.PatchByte(body.Length - value.Length + BlockMap.ShardAt, (byte)sending.Order.Shard);
            }
        }

        body.WriteInt32(omap.Count);
        foreach ((ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value) in omap)
        {
            body.WriteBytes(key.Span);
            body.WriteBytes(value.Span);
        }

        body.WriteInt32(sending.Piece.Count);
        foreach (DataExtent extent in sending.Piece)
        {
            body.WriteInt64(extent.Offset);
            body.WriteInt64(extent.Length);
            host.Counters.RecoveryBytes += extent.Length;
        }

        sending.First = false;
        sending.LastSent = last;
        ReadOnlySpan<BufferSegment> data = System.Runtime.InteropServices.CollectionsMarshal.AsSpan(sending.Data);
        if (sending.Answers)
        {
            host.Answer(sending.Target, OsdMessageType.Push, body, data);
        }
        else
        {
            host.Send(sending.Target, OsdMessageType.Push, body, data);
        }
    }

    // An entry may nearly fill a message, so one that goes beyond the usual size of a piece travels alone.
    private List<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>> NextOmap(Sending sending, long bytes)
    {
        var entries = new List<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>>();
        if (sending.OmapFrom is null)
        {
            return entries;
        }

        bool more = host.Store.ListOmap(state.Collection, sending.Object, sending.OmapFrom, MostOmapEntries, entries);
        for (int i = 0; i < entries.Count; i++)
        {
            bytes += entries[i].Key.Length + entries[i].Value.Length;
            if (bytes > MostOmapBytes && (i > 0 || sending.First))
            {
                sending.OmapFrom = entries[i].Key.ToArray();
                entries.RemoveRange(i, entries.Count - i);
                return entries;
            }
        }

        sending.OmapFrom = more ? [.. entries[^1].Key.Span, 0] : null;
        return entries;
    }

    private static void WriteKept(WireWriter body, Sending sending)
    {
        body.WriteVersion(sending.Base);
        body.WriteInt32(sending.Kept.Count);
        foreach (DataExtent extent in sending.Kept)
        {
            body.WriteInt64(extent.Offset);
            body.WriteInt64(extent.Length);
        }
    }

    public void HandleReply(OsdId from, ref WireReader reader)
    {
        ObjectId id = ObjectId.Decode(ref reader);
        PgVersion version = reader.ReadPgVersion();
        bool last = reader.ReadBoolean();
        var outcome = (PieceOutcome)reader.ReadByte();
        bool taken = outcome == PieceOutcome.Taken;
        ulong number = reader.ReadUInt64();
        int piece = reader.ReadInt32();
        if (!_sending.TryGetValue((from, id), out Sending? sending))
        {
            if (version == PgVersion.Zero && last)
            {
                orders.OnSent(from, id, taken);
            }

            return;
        }

        if (
            sending.Version != version
            || sending.Number != number
            || piece != sending.Pieces - 1
            || sending.PendingReads > 0
        )
        {
            return; // to another sending, or came twice
        }

        if (taken && !last)
        {
            if (!sending.LastSent)
            {
                SendNext(sending);
            }

            return;
        }

        End(sending);
        if (sending.Answers || (outcome == PieceOutcome.OtherBase && orders.TrySendWhole(from, id)))
        {
            return;
        }

        if (!taken && sending.Class == WorkClass.Backfill)
        {
            orders.OnTargetFull();
        }

        orders.OnSent(from, id, taken);
    }

    /// <summary>A client waits for an object that is being sent: no piece of it waits for a turn any more.</summary>
    public void Promote(OsdId target, ObjectId id)
    {
        if (!_sending.TryGetValue((target, id), out Sending? sending))
        {
            return;
        }

        sending.IsUrgent = true;
        if (sending.Turn is { IsQueued: true } turn)
        {
            host.Reached(RarePath.RecoveryPreempted);
            host.Cancel(turn);
            ReadPiece(sending);
        }
    }

    private void End(Sending sending)
    {
        _sending.Remove((sending.Target, sending.Object));
        sending.Cancelled = true;
        if (sending.Turn is { } turn)
        {
            host.Cancel(turn);
        }
    }

    public void Cancel(OsdId target, ObjectId id)
    {
        if (_sending.TryGetValue((target, id), out Sending? old))
        {
            End(old);
        }
    }

    public void Cancel()
    {
        foreach (Sending sending in _sending.Values)
        {
            sending.Cancelled = true; // the host takes out its turn
        }

        _sending.Clear();
    }

    public void CancelObject(ObjectId id)
    {
        foreach ((OsdId Target, ObjectId Object) key in _sending.Keys.Where(key => key.Object == id).ToArray())
        {
            End(_sending[key]);
        }
    }

    /// <summary>Finds a target that has got some pieces of an object, not the last one.</summary>
    public bool TryFindUnfinished(out OsdId target)
    {
        foreach (Sending sending in _sending.Values)
        {
            if (sending.Pieces > 0 && !sending.LastSent && !sending.Cancelled)
            {
                target = sending.Target;
                return true;
            }
        }

        target = OsdId.None;
        return false;
    }
}
