using Storage.Cluster;
using Storage.Invariants;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Sends objects to other OSDs: in pieces that are confirmed one by one, without holes and without the blocks
/// that the target has already (<see cref="TransferPlanner"/>).
/// </summary>
/// <param name="host">For messages and turns.</param>
/// <param name="state">The group's.</param>
/// <param name="store">For objects' versions.</param>
/// <param name="faults">Knows which copies cannot be read.</param>
/// <param name="changes">Tells what a target lacks of an object that it has in an older version.</param>
/// <param name="rules">Knows where the data of copies or of shards comes from.</param>
/// <param name="orders">Learns what became of an object that was not asked for by its target.</param>
internal sealed class ObjectSender(
    IPlacementGroupHost host,
    GroupState state,
    GroupStore store,
    ObjectFaults faults,
    ObjectChanges changes,
    TransferRules rules,
    ISendingOrders orders
)
{
    private const int MostOmapEntries = 1024;
    private const int MostOmapBytes = 1 << 20;

    private readonly Dictionary<(OsdId Target, ObjectId Object), Sending> _sending = [];
    private readonly TransferPlanner _planner = new(host, state, store, changes);
    private readonly StoredVersions _versions = new(host, state, faults);
    private ulong _lastSending;

    public int PieceBytes =>
        host.ClientsActive
            ? Math.Min(host.Options.BusyRecoveryChunkBytes, host.Options.RecoveryChunkBytes)
            : host.Options.RecoveryChunkBytes;

    /// <summary>About how many bytes the first piece of an object has.</summary>
    public int TypicalObjectBytes =>
        (int)Math.Min(PieceBytes, state.Info.Objects > 0 ? Math.Max(0, DistinctBytes) / state.Info.Objects : 0);

    // The PG's own count has every clone in its full length.
    private long DistinctBytes =>
        state.Pool.SnapshotSequence == 0
            ? state.Info.Bytes
            : Math.Min(state.Info.Bytes, host.Store.GetUse(state.Collection).DataBytes * state.DataShards);

    private sealed class Sending(
        ObjectSender sender,
        ulong number,
        OsdId target,
        ITransferSource source,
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

        public ITransferSource Source { get; } = source;

        public ObjectId Object => Source.Object;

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

        /// <summary>What the target has named as bases; null where the primary goes by what it knows.</summary>
        public List<HeldVersion>? Held;

        /// <summary>Null until the metadata for the first piece has been fetched.</summary>
        public TransferPlan? Plan;

        public FetchRounds Fetches => field ??= new FetchRounds(() => sender.OnFetched(this));

        public bool Cancelled;
        public bool LastSent;
        public byte[]? OmapFrom = [];
        public int PendingReads;
        public ReadStatus Status;
        public List<KeptRange> Kept = [];
        public List<DataExtent> Piece = [];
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
        PgVersion older = reader.ReadPgVersion();
        ITransferSource source = rules.SourceOfPull(id, ref reader);
        List<HeldVersion> held = HeldVersion.DecodeList(ref reader);
        if (from != state.Primary)
        {
            return;
        }

        bool canAnswer = rules.CanAnswerPull(id, isLeftOver: (flags & PullFlags.LeftOver) != 0);

        // An object of an earlier copy may be removed between two pieces, and would arrive cut short.
        if (!canAnswer || state.HasLeftovers || store.VersionOf(id) != version)
        {
            // Perhaps the refusal that told of the damage was lost.
            SendRefusal(from, id, version, rules.RefusesAsDamaged(id));
            return;
        }

        Sending sending = Begin(from, source, version, answers: true);
        sending.Held = older == PgVersion.Zero ? held : [.. held, new HeldVersion(id.Snapshot, older)];
        sending.IsUrgent = (flags & PullFlags.Urgent) != 0;
        SendNext(sending);
    }

    private void SendRefusal(OsdId to, ObjectId id, PgVersion version, bool damaged)
    {
        WireWriter body = state.Begin();
        new PushPiece(id, version, (byte)(PushFlags.Refused | (damaged ? PushFlags.Damaged : 0))).Encode(
            body,
            state.Map.Level
        );
        host.Answer(to, OsdMessageType.Push, body);
    }

    private void SendRemoval(OsdId to, ObjectId id)
    {
        WireWriter body = state.Begin();
        new PushPiece(id, PgVersion.Zero, PushFlags.Remove).Encode(body, state.Map.Level);
        host.Send(to, OsdMessageType.Push, body);
    }

    /// <summary>Sends an object. The first piece goes out now: it is the lane's turn, or a client waits.</summary>
    /// <param name="target">To whom.</param>
    /// <param name="id">The object.</param>
    /// <param name="version">Its version; Zero: the target removes it.</param>
    /// <param name="workClass">What the other pieces count as.</param>
    /// <param name="isUrgent">A client waits: no piece waits for a turn.</param>
    /// <param name="lane">The item that runs now; it is finished with the first piece.</param>
    public void Start(OsdId target, ObjectId id, PgVersion version, WorkClass workClass, bool isUrgent, WorkItem? lane)
    {
        if (version == PgVersion.Zero)
        {
            Cancel(target, id);
            SendRemoval(target, id);
            return;
        }

        Sending sending = Begin(target, rules.SourceOfPush(id, target), version, answers: false);
        sending.IsUrgent = isUrgent;
        sending.Class = workClass;
        sending.Lane = lane;
        ReadPiece(sending);
    }

    private Sending Begin(OsdId target, ITransferSource source, PgVersion version, bool answers)
    {
        Cancel(target, source.Object);
        var sending = new Sending(this, ++_lastSending, target, source, version, answers);
        _sending.Add((target, source.Object), sending);
        return sending;
    }

    // The target has refused a base, and has named those that it takes. After a second refusal it gets everything.
    private void Restart(Sending refused, List<HeldVersion> bases)
    {
        host.Reached(RarePath.ChangesRefused);
        Sending sending = Begin(refused.Target, refused.Source, refused.Version, answers: false);
        (sending.IsUrgent, sending.Class, sending.Lane) = (refused.IsUrgent, refused.Class, refused.Lane);
        sending.Held = refused.Held is null ? bases : [];
        ReadPiece(sending);
    }

    private List<HeldVersion> ListHeldBy(OsdId target, ObjectId id) =>
        [
            .. _versions
                .List(id)
                .Select(other => new HeldVersion(other.Snapshot, orders.VersionAt(target, other)))
                .Where(held => held.Version != PgVersion.Zero),
        ];

    private void SendNext(Sending sending)
    {
        int bytes = (int)Math.Min(sending.Plan?.BytesLeft ?? TypicalObjectBytes, PieceBytes);
        if (sending.IsUrgent)
        {
            host.AccountClient(bytes);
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
        host.Schedule(state.Work, sending.Turn, sending.Class, bytes);
    }

    private void FetchPiece(Sending sending, FetchWait wait)
    {
        if (sending.Plan is null)
        {
            _versions.List(sending.Object, wait).ForEach(version => sending.Source.Fetch(version, wait));
        }

        sending.Source.Fetch(sending.Object, wait);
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

        sending.Status = ReadStatus.Ok;
        if (IsSound(sending))
        {
            sending.Plan ??= _planner.Plan(sending.Source, sending.Held ?? ListHeldBy(sending.Target, sending.Object));
            (sending.Kept, sending.Piece) = sending.Plan.TakePiece(PieceBytes);
            for (int i = 0; i < sending.Piece.Count && sending.Status == ReadStatus.Ok; i++)
            {
                sending.PendingReads++;
                sending.Data.Add(default);
                sending.Source.Read(sending, i, sending.Piece[i], sending.IsUrgent);
            }
        }

        FinishPieceReads(sending);
    }

    // Whether this OSD still has the version that it sends, and can tell what that consists of.
    private bool IsSound(Sending sending) =>
        store.VersionOf(sending.Object) == sending.Version && !store.HasGarbledMap(sending.Object);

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

        bool isWanted = !sending.Cancelled && !state.IsRemoved;
        bool isRead = isWanted && sending.Status == ReadStatus.Ok && IsSound(sending);
        if (isRead)
        {
            SendPiece(sending);
        }

        StoreReads.Release(System.Runtime.InteropServices.CollectionsMarshal.AsSpan(sending.Data));
        sending.Data.Clear();
        if (isWanted && !isRead)
        {
            OnFailed(sending);
        }
    }

    private void OnFailed(Sending sending)
    {
        End(sending);
        bool damaged =
            (sending.Source.ReadsOwnDisk && sending.Status is ReadStatus.ChecksumMismatch or ReadStatus.IoError)
            || (state.Info.Covers(sending.Object) && faults.MarkIfGarbled(sending.Object));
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
        Invariant.Holds(!sending.LastSent, "a piece follows the last one of its object");
        TransferPlan plan = sending.Plan!;
        bool first = sending.Pieces == 0;
        IReadOnlyList<KeyValuePair<string, ReadOnlyMemory<byte>>> attributes = first
            ? sending.Source.GetAttributes()
            : [];
        List<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>> omap = NextOmap(
            sending,
            attributes.Sum(one => (long)one.Key.Length + one.Value.Length)
        );
        sending.LastSent = plan.IsDone && sending.OmapFrom is null;
        int flags =
            (first ? PushFlags.First : 0)
            | (sending.LastSent ? PushFlags.Last : 0)
            | (sending.IsUrgent ? PushFlags.Urgent : 0)
            | (sending.Class == WorkClass.Backfill ? PushFlags.Backfill : 0);
        var piece = new PushPiece(sending.Object, sending.Version, (byte)flags)
        {
            Sending = sending.Number,
            Number = sending.Pieces++,
            Size = plan.Size,
            Attributes = attributes,
            Omap = omap,
            Extents = sending.Piece,
            Kept = sending.Kept,
            Compared = plan.Compared,
        };
        host.Counters.RecoveryBytes += sending.Piece.Sum(extent => extent.Length);
        WireWriter body = state.Begin();
        piece.Encode(body, state.Map.Level);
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
            if (bytes > MostOmapBytes && (i > 0 || sending.Pieces == 0 || sending.Kept.Count > 0))
            {
                sending.OmapFrom = entries[i].Key.ToArray();
                entries.RemoveRange(i, entries.Count - i);
                return entries;
            }
        }

        sending.OmapFrom = more ? [.. entries[^1].Key.Span, 0] : null;
        return entries;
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
        List<HeldVersion> bases = HeldVersion.DecodeList(ref reader);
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
        if (sending.Answers)
        {
            return;
        }

        if (outcome == PieceOutcome.OtherBase)
        {
            Restart(sending, bases);
            return;
        }

        if (!taken)
        {
            orders.OnNoRoom(id);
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
