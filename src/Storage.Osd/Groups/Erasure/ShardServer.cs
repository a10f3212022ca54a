using Storage.Cluster;
using Storage.Invariants;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>What became of a request for rows. The numbers are on the wire.</summary>
internal enum ShardAnswer : byte
{
    /// <summary>The rows follow; those behind the shard's end are left out, and are holes.</summary>
    Rows = 0,

    /// <summary>The OSD does not have this version.</summary>
    Absent = 1,

    Damaged = 2,

    /// <summary>The write that makes this version has yet to be applied there.</summary>
    NotYet = 3,

    /// <summary>The OSD has this version, but another shard of it.</summary>
    OtherShard = 4,
}

/// <summary>Gives rows of this copy to whoever gathers. The object itself says which version and which shard it is,
/// so that nothing else is ever decoded, whatever the asker believes of this copy.</summary>
/// <param name="host">For messages.</param>
/// <param name="state">The group's.</param>
/// <param name="store">For objects' versions.</param>
/// <param name="reads">Reads the shards.</param>
internal sealed class ShardServer(IPlacementGroupHost host, GroupState state, GroupStore store, StoreReads reads)
{
    /// <summary>The most rows of one request: the answer is one message.</summary>
    public const int MostRows = (BufferPool.LargestBuffer / StripeLayout.BlockBytes) - 2;

    /// <summary>A request whose rows are being read. Pooled by the OSD.</summary>
    internal sealed class Request : IReadOwner
    {
        public ShardServer Server { get; set; } = null!;

        public OsdId From { get; set; }

        public Epoch Interval { get; set; }

        public void OnRead(int index, ReadStatus status, BufferSegment data) =>
            Server.OnRead(this, index, status, data);
    }

    public static ShardAnswer AnswerOf(ReadStatus status) =>
        status switch
        {
            ReadStatus.Ok => ShardAnswer.Rows,
            ReadStatus.NotFound => ShardAnswer.Absent,
            _ => ShardAnswer.Damaged,
        };

    /// <summary>Reads what a <see cref="OsdMessageType.ShardRead"/> begins with.</summary>
    public static (ObjectId Id, RowRange Rows) ReadSubject(ref WireReader reader)
    {
        ObjectId id = ObjectId.Decode(ref reader);
        var rows = new RowRange(reader.ReadUInt16(), reader.ReadUInt16());
        return rows.Count is > 0 and <= MostRows && StoredIds.IsContent(id)
            ? (id, rows)
            : throw new MalformedDataException($"a request for rows {rows.First} to {rows.End} of {id}");
    }

    /// <summary>Says whether this copy has a shard of a version.</summary>
    /// <param name="id">The object.</param>
    /// <param name="version">The version that is wanted.</param>
    /// <param name="shard">The shard that is wanted; becomes the one that is here.</param>
    public ShardAnswer Judge(ObjectId id, PgVersion version, ref int shard)
    {
        if (store.VersionOf(id) != version)
        {
            return state.IsReplicaActive && version > state.Info.LastUpdate ? ShardAnswer.NotYet : ShardAnswer.Absent;
        }

        (int wanted, shard) = (shard, BlockMap.OrNone(host.Store, state.Collection, id).Shard);
        return shard == wanted ? ShardAnswer.Rows
            : shard == PgInfo.NoShard ? ShardAnswer.Absent
            : ShardAnswer.OtherShard;
    }

    public void HandleRead(OsdId from, ref WireReader reader)
    {
        (ObjectId id, RowRange rows) = ReadSubject(ref reader);
        (PgVersion version, int shard, int number) = (reader.ReadPgVersion(), reader.ReadByte(), reader.ReadInt32());
        (bool isUrgent, bool leavesHeat) = (reader.ReadBoolean(), reader.ReadBoolean());
        if (isUrgent)
        {
            host.AccountClient(rows.Bytes);
        }

        if (Judge(id, version, ref shard) is not ShardAnswer.Rows and var refusal)
        {
            Answer(from, number, refusal, shard, default);
            return;
        }

        Request request = host.Pools.Shards.Requests.Take() ?? new Request();
        (request.Server, request.From, request.Interval) = (this, from, state.Interval);
        reads.Start(request, number, id, rows.Offset, rows.Bytes, leavesHeat);
    }

    /// <summary>The primary has heard that an object cannot be read here, and is about to send it.</summary>
    public void HandleDamaged(OsdId from, ref WireReader reader, ObjectFaults faults)
    {
        (ObjectId id, PgVersion version) = (ObjectId.Decode(ref reader), reader.ReadPgVersion());
        if (from == state.Primary && state.IsReplicaActive && state.Info.Covers(id) && store.VersionOf(id) == version)
        {
            faults.MarkDamaged(id);
        }
    }

    private void OnRead(Request request, int number, ReadStatus status, BufferSegment data)
    {
        if (!state.IsRemoved && request.Interval == state.Interval)
        {
            Answer(request.From, number, AnswerOf(status), 0, data);
        }

        data.Buffer?.Release();
        request.Server = null!;
        host.Pools.Shards.Requests.Return(request);
    }

    private void Answer(OsdId to, int number, ShardAnswer answer, int shard, BufferSegment data)
    {
        WireWriter body = state.Begin();
        body.WriteInt32(number);
        body.WriteByte((byte)answer);
        body.WriteByte((byte)shard);
        host.Answer(to, OsdMessageType.ShardReadReply, body, data.IsEmpty ? default : new(in data));
    }
}
