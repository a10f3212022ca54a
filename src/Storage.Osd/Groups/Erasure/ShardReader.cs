using System.Runtime.InteropServices;
using Storage.Cluster;
using Storage.Invariants;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Runs the gathers of one copy of a PG: asks this disk and other OSDs for rows, and turns to others when one fails or
/// is late. An object does not change while it is gathered (<see cref="IsHeld"/>), so a source that is asked later
/// still has the same version.
/// </summary>
/// <param name="host">For messages and time.</param>
/// <param name="state">The group's, with what the members have.</param>
/// <param name="store">For objects' versions.</param>
/// <param name="faults">Knows which shards a scrub has found wrong.</param>
/// <param name="reads">Reads this copy's shards.</param>
/// <param name="server">Judges whether this copy has a shard.</param>
/// <param name="events">Hears of what is found.</param>
internal sealed class ShardReader(
    IPlacementGroupHost host,
    GroupState state,
    GroupStore store,
    ObjectFaults faults,
    StoreReads reads,
    ShardServer server,
    IShardEvents events
) : IReadOwner
{
    private static readonly TimeSpan s_askAgain = TimeSpan.FromSeconds(5);

    private readonly ShardPools _pools = host.Pools.Shards;
    private readonly LinkedItems<ShardGather> _gathers = new();
    private readonly Dictionary<int, ShardPiece> _requests = [];
    private readonly Dictionary<ObjectId, int> _holds = [];
    private int _lastRequest;

    /// <summary>Objects that are being gathered.</summary>
    public int Held => _holds.Count;

    /// <summary>Whether an object must not change now.</summary>
    public bool IsHeld(ObjectId id) => _holds.ContainsKey(id);

    /// <summary>Keeps an object from changing, until as many calls of <see cref="Release"/>.</summary>
    public void Hold(ObjectId id) => CollectionsMarshal.GetValueRefOrAddDefault(_holds, id, out _)++;

    public void Release(ObjectId id)
    {
        if (--CollectionsMarshal.GetValueRefOrNullRef(_holds, id) == 0)
        {
            _holds.Remove(id);
            events.OnReleased(id);
        }
    }

    public ShardGather Rent() => _pools.Gathers.Take() ?? new ShardGather();

    /// <summary>Begins a gather of the version that this copy has of an object. The caller says which rows it wants,
    /// and starts it.</summary>
    /// <param name="owner">Gets the rows.</param>
    /// <param name="id">The object.</param>
    /// <param name="isUrgent">A client waits.</param>
    /// <param name="sources">Whom the primary has named; null on the primary.</param>
    public ShardGather Begin(IGatherOwner owner, ObjectId id, bool isUrgent, List<ShardSource>? sources = null)
    {
        ShardGather gather = Rent();
        BlockMap map = BlockMap.Of(host.Store, state.Collection, id);
        gather.Begin(state.Layout!, owner, id, store.VersionOf(id), in map);
        gather.IsUrgent = isUrgent;
        if (sources is null)
        {
            ListSources(id, isUrgent, gather.Sources);
        }
        else
        {
            foreach (ShardSource source in sources)
            {
                gather.Sources.Add(_pools.IsStalled(source.Osd, host.Now) ? source with { IsDoubtful = true } : source);
            }
        }

        return gather;
    }

    public void Start(ShardGather gather)
    {
        _gathers.Add(gather);
        Hold(gather.Object);
        Advance(gather);
    }

    /// <summary>As the primary: adds everybody who may have a shard of an object, this OSD first. A shard that a scrub
    /// has found wrong is left out, because whatever is decoded from it is wrong as well.</summary>
    public void ListSources(ObjectId id, bool avoidsSlow, List<ShardSource> sources)
    {
        if (!faults.IsBlamed(state.Self, id))
        {
            sources.Add(new ShardSource(state.Self, state.Info.Shard, IsDoubtful(null, id, avoidsSlow)));
        }

        foreach (PeerState peer in state.Peers.Values)
        {
            if (peer.Info.Shard != PgInfo.NoShard && state.MayHoldObjects(peer) && !faults.IsBlamed(peer.Osd, id))
            {
                sources.Add(new ShardSource(peer.Osd, peer.Info.Shard, IsDoubtful(peer, id, avoidsSlow)));
            }
        }
    }

    /// <summary>As the primary: the shards of an object that can be read without decoding, a bit for each.</summary>
    public uint ShardsAtHand(ObjectId id)
    {
        uint shards = IsDoubtful(null, id, avoidsSlow: true) ? 0 : 1u << state.Info.Shard;
        foreach (PeerState peer in state.Peers.Values)
        {
            shards |= IsDoubtful(peer, id, avoidsSlow: true) ? 0 : 1u << peer.Info.Shard;
        }

        return shards;
    }

    private bool IsDoubtful(PeerState? peer, ObjectId id, bool avoidsSlow) =>
        (
            peer is null
                ? state.Missing.ContainsKey(id)
                : !peer.IsActivated || !peer.Info.Covers(id) || peer.Missing.ContainsKey(id)
        ) || IsAvoided(peer?.Osd ?? state.Self, avoidsSlow);

    // Recovery can wait for a busy OSD. A hung disk would hold each object, and the writes to it, for seconds.
    private bool IsAvoided(OsdId osd, bool avoidsSlow) =>
        state.Map.IsSick(osd) || (avoidsSlow ? _pools.IsSlow(osd, host.Now) : _pools.IsStalled(osd, host.Now));

    private void Advance(ShardGather gather)
    {
        if (gather.IsBusy)
        {
            return; // the loop below goes on
        }

        gather.IsBusy = true;
        ShardGather.Progress progress;
        while ((progress = gather.Plan()) != ShardGather.Progress.Done && TryAskMore(gather, progress)) { }

        if (progress == ShardGather.Progress.Waiting)
        {
            gather.IsBusy = false;
        }
        else if (progress == ShardGather.Progress.Done)
        {
            Finish(gather, ReadStatus.Ok);
        }
        else if (gather.MetDamage && gather.AllWanted.Count > 1)
        {
            host.Reached(RarePath.GatherHalved);
            new HalvedGather(this, gather).GatherNext();
        }
        else
        {
            Finish(gather, gather.MetDamage ? ReadStatus.ChecksumMismatch : ReadStatus.NotFound);
        }
    }

    // Says whether anything has changed by that.
    private bool TryAskMore(ShardGather gather, ShardGather.Progress progress)
    {
        if (progress == ShardGather.Progress.Stuck)
        {
            return (state.IsPrimary && TryAddSources(gather)) || gather.TryProbeDoubtfulSources();
        }

        bool isAnswered = false;
        while (gather.Asked < gather.PieceCount)
        {
            ShardPiece piece = gather.PieceAt(gather.Asked++);
            _lastRequest = (_lastRequest % int.MaxValue) + 1;
            (piece.Request, piece.AskedAt) = (_lastRequest, host.Now);
            _requests.Add(piece.Request, piece);
            host.Counters.ShardReads++;
            Ask(piece);
            isAnswered |= piece.Request == 0;
        }

        return isAnswered;
    }

    // Others may have told what they have since the gather began.
    private bool TryAddSources(ShardGather gather)
    {
        var all = new List<ShardSource>();
        ListSources(gather.Object, avoidsSlow: false, all);
        all.RemoveAll(source => gather.Sources.Exists(known => known.Osd == source.Osd));
        gather.Sources.AddRange(all);
        return all.Count > 0;
    }

    private void Ask(ShardPiece piece)
    {
        ShardGather gather = piece.Gather;
        (OsdId osd, int shard, _) = gather.Sources[piece.Source];
        piece.DueAt = host.Now + s_askAgain;
        if (osd != state.Self)
        {
            WireWriter body = state.Begin();
            gather.Object.Encode(body);
            body.WriteUInt16((ushort)piece.Rows.First);
            body.WriteUInt16((ushort)piece.Rows.End);
            body.WriteVersion(gather.Version);
            body.WriteByte((byte)shard);
            body.WriteInt32(piece.Request);
            body.WriteBoolean(gather.IsUrgent);
            body.WriteBoolean(gather.LeavesHeat);
            host.Send(osd, OsdMessageType.ShardRead, body);
        }
        else if (server.Judge(gather.Object, gather.Version, ref shard) is not ShardAnswer.Rows and var refusal)
        {
            Take(piece, refusal, shard, default);
        }
        else
        {
            piece.DueAt = TimeSpan.MaxValue;
            reads.Start(this, piece.Request, gather.Object, piece.Rows.Offset, piece.Rows.Bytes, gather.LeavesHeat);
        }
    }

    void IReadOwner.OnRead(int index, ReadStatus status, BufferSegment data)
    {
        if (_requests.TryGetValue(index, out ShardPiece? piece))
        {
            Take(piece, ShardServer.AnswerOf(status), 0, data);
        }

        data.Buffer?.Release();
    }

    public void HandleReply(OsdId from, ref WireReader reader, BufferSegment data)
    {
        (int request, var answer, int shard) = (reader.ReadInt32(), (ShardAnswer)reader.ReadByte(), reader.ReadByte());
        if (!_requests.TryGetValue(request, out ShardPiece? piece) || piece.Gather.Sources[piece.Source].Osd != from)
        {
            return; // too late, or the second one
        }

        if (data.Length > piece.Rows.Bytes || (answer == ShardAnswer.OtherShard && shard >= state.Layout!.Shards))
        {
            throw new MalformedDataException($"pg {state.Id}: {data.Length} bytes of shard {shard} as an answer");
        }

        Take(piece, answer, shard, data);
    }

    private void Take(ShardPiece piece, ShardAnswer answer, int shard, BufferSegment data)
    {
        if (answer == ShardAnswer.NotYet)
        {
            piece.DueAt = host.Now;
            return;
        }

        ShardGather gather = piece.Gather;
        ShardSource source = gather.Sources[piece.Source];
        Invariant.Holds(_requests.Remove(piece.Request), "rows are taken that nobody waits for");
        piece.Request = 0;
        if (answer == ShardAnswer.Rows)
        {
            piece.Data = ShardBlocks.Pad(data, piece.Rows.Bytes);
        }
        else
        {
            gather.Sources[piece.Source] = source with { HasFailed = true };
        }

        if (
            answer == ShardAnswer.OtherShard
            && !gather.Sources.Exists(known => (known.Osd, known.Shard) == (source.Osd, shard))
        )
        {
            gather.Sources.Add(new ShardSource(source.Osd, shard, IsDoubtful: true));
        }
        else if (answer == ShardAnswer.Damaged)
        {
            gather.MetDamage = true;
            if (state.IsPrimary)
            {
                events.OnDamaged(source.Osd, gather.Object);
            }
        }

        Advance(gather);
    }

    /// <summary>Ends a gather, and tells its owner.</summary>
    public void Finish(ShardGather gather, ReadStatus status)
    {
        ObjectId id = gather.Object;
        Invariant.Holds(IsHeld(id), "an object could change while it was gathered");
        for (int shard = 0; shard < gather.Layout.Shards && status == ReadStatus.Ok; shard++)
        {
            Invariant.Holds(
                gather.Rows[shard].Length == Math.Max(0, gather.Wanted[shard].Bytes),
                "a gather succeeds with other rows than were wanted"
            );
        }

        _gathers.Remove(gather);
        for (int i = 0; i < gather.PieceCount; i++)
        {
            _requests.Remove(gather.PieceAt(i).Request);
        }

        if (gather.DecodedBytes > 0)
        {
            host.Reached(RarePath.ShardDecoded);
            host.Counters.DecodedBytes += gather.DecodedBytes;
        }

        if (status != ReadStatus.Ok && state.Phase == GroupPhase.Active && store.VersionOf(id) == gather.Version)
        {
            events.OnUndecodable(id, isDamaged: status != ReadStatus.NotFound);
        }

        gather.Owner.OnGathered(gather, status);
        gather.End();
        _pools.Gathers.Return(gather);
        Release(id);
    }

    /// <summary>Stops counting on sources that are late or gone, and repeats requests.</summary>
    public void Tick()
    {
        foreach (int request in _requests.Count == 0 ? [] : _requests.Keys.Order().ToArray())
        {
            if (_requests.TryGetValue(request, out ShardPiece? piece))
            {
                Watch(piece);
            }
        }
    }

    private void Watch(ShardPiece piece)
    {
        ShardGather gather = piece.Gather;
        OsdId osd = gather.Sources[piece.Source].Osd;
        if (state.WillNotAnswer(osd, host.Now - piece.AskedAt))
        {
            Take(piece, ShardAnswer.Absent, 0, default);
        }
        else if (!piece.IsLate && host.Now - piece.AskedAt > (gather.IsUrgent ? host.Options.SlowShardAge : s_askAgain))
        {
            host.Reached(RarePath.ShardLate);
            host.Counters.SlowShardReads++;
            piece.IsLate = true;
            _pools.MarkSlow(osd, host.Now);
            if (!gather.IsUrgent)
            {
                _pools.MarkStalled(osd, host.Now);
            }

            Advance(gather);
        }
        else if (host.Now >= piece.DueAt)
        {
            Ask(piece);
        }
    }

    /// <summary>The connection to an OSD is new: what it owes is asked again.</summary>
    public void Resend(OsdId osd)
    {
        for (ShardGather? gather = _gathers.First; gather is not null; gather = gather.Next)
        {
            for (int i = 0; i < gather.Asked; i++)
            {
                if (gather.PieceAt(i) is { Request: not 0 } piece && gather.Sources[piece.Source].Osd == osd)
                {
                    Ask(piece);
                }
            }
        }
    }

    /// <summary>The interval is over: all gathers fail.</summary>
    public void Abandon()
    {
        while (_gathers.First is { } gather)
        {
            // One that was halved ends with its half, which began later.
            while (gather.IsBusy)
            {
                gather = gather.Next!;
            }

            Finish(gather, ReadStatus.NotFound);
        }
    }
}
