using Storage.Messaging;

namespace Storage.Osd.Protocol;

/// <summary>Messages between OSDs, within the range that <see cref="MessageType"/> leaves to them. The numbers are on
/// the wire: never reuse one. All of 0x300 to 0x31F and of 0x3A0 to 0x3AF begin with a
/// <see cref="GroupHeader"/>.</summary>
public static class OsdMessageType
{
    /// <summary>Primary → member: tell me your info of the PG.</summary>
    public const MessageType InfoRequest = (MessageType)0x300;

    /// <summary>Answer: exists (bool), <see cref="PgInfo"/>, <see cref="PgHistory"/>, first map of the disk (u32),
    /// lease left (ms, i32), whether it lacks objects (bool).</summary>
    public const MessageType InfoReply = (MessageType)0x301;

    /// <summary>Primary → holder of the authoritative log: send entries after a version.</summary>
    public const MessageType LogRequest = (MessageType)0x302;

    /// <summary>Answer: info, <see cref="LogSegment"/>.</summary>
    public const MessageType LogReply = (MessageType)0x303;

    /// <summary>Primary → member: here is the log from where you are; start this interval.</summary>
    public const MessageType Activate = (MessageType)0x304;

    /// <summary>Answer once durable: info, what is missing, and in which version it is here; then the receipts, and
    /// what scrubs have proven wrong here.</summary>
    public const MessageType ActivateReply = (MessageType)0x305;

    /// <summary>Primary → member: a log entry and the transaction it describes; or the entry alone, with the clones of
    /// it that the member has to take account of all the same.</summary>
    public const MessageType ReplicaWrite = (MessageType)0x306;

    /// <summary>Answer once durable: version, [the backlog of the disk u8, unless it is 0].</summary>
    public const MessageType ReplicaWriteReply = (MessageType)0x307;

    /// <summary>Primary → acting member: promise not to serve another primary for a while.</summary>
    public const MessageType Lease = (MessageType)0x308;

    /// <summary>Answer: the promise is given.</summary>
    public const MessageType LeaseReply = (MessageType)0x309;

    /// <summary>Holder → receiver: a piece of an object.</summary>
    public const MessageType Push = (MessageType)0x30A;

    /// <summary>Answer: the piece is in place.</summary>
    public const MessageType PushReply = (MessageType)0x30B;

    /// <summary>Primary → holder: push me this object.</summary>
    public const MessageType Pull = (MessageType)0x30C;

    /// <summary>Primary → backfill target: list your objects.</summary>
    public const MessageType Scan = (MessageType)0x30D;

    /// <summary>Answer: after which object, whether there are more, ids and versions.</summary>
    public const MessageType ScanReply = (MessageType)0x30E;

    /// <summary>Primary → backfill target: everything up to the cursor is yours.</summary>
    public const MessageType BackfillProgress = (MessageType)0x30F;

    /// <summary>Answer once durable.</summary>
    public const MessageType BackfillProgressReply = (MessageType)0x310;

    /// <summary>Primary → stray: the PG is clean without you, remove your copy.</summary>
    public const MessageType Remove = (MessageType)0x311;

    /// <summary>Stray → primary: I hold a copy; info and history.</summary>
    public const MessageType Notify = (MessageType)0x312;

    /// <summary>Primary → member: what the PG's history has become.</summary>
    public const MessageType HistoryUpdate = (MessageType)0x313;

    /// <summary>Primary to member, in a stretched cluster or an erasure-coded PG: a time of the member's clock from
    /// which on it may read; the primary's epoch, last write, and last committed write.</summary>
    public const MessageType LeaseShare = (MessageType)0x314;

    /// <summary>Primary → member: all members have every write up to this version. From level 7 on a flag may follow,
    /// by which the member notes that on its disk.</summary>
    public const MessageType Committed = (MessageType)0x315;

    /// <summary>Whoever gathers → holder of a shard: send these rows; object, first row and the one behind the last
    /// (u16 each), version, shard (u8), number of the request (i32), whether a client waits (bool).</summary>
    public const MessageType ShardRead = (MessageType)0x316;

    /// <summary>Answer: number (i32), <see cref="ShardAnswer"/> (u8), the shard that is there (u8); data.</summary>
    public const MessageType ShardReadReply = (MessageType)0x317;

    /// <summary>Primary → member, ahead of a <see cref="Push"/>: your shard cannot be read; object, version.</summary>
    public const MessageType ShardDamaged = (MessageType)0x318;

    /// <summary>Primary → stray of an erasure-coded PG: undo your entries after this version. Answered with
    /// <see cref="InfoReply"/>.</summary>
    public const MessageType Rewind = (MessageType)0x319;

    /// <summary>Primary → copy with forgotten writes: list your objects after this cursor.</summary>
    public const MessageType ListVersions = (MessageType)0x31C;

    /// <summary>That cursor, the next one or none, and the objects with their versions.</summary>
    public const MessageType ListVersionsReply = (MessageType)0x31D;

    /// <summary>Primary → member: take part in a scrub, or no longer; body: scrub number u64, whether (bool). Carries a
    /// <see cref="GroupHeader"/> as all up to <see cref="LastOfScrub"/>.</summary>
    public const MessageType ScrubReserve = (MessageType)0x390;

    /// <summary>Answer: number u64, granted (bool).</summary>
    public const MessageType ScrubReserveReply = (MessageType)0x391;

    /// <summary>Primary → member: what are your copies of this range; body: number u64, deep (bool), from (exclusive,
    /// optional id), to (inclusive, optional id), writes wait for it (bool, may be absent).</summary>
    public const MessageType ScrubMapRequest = (MessageType)0x392;

    /// <summary>Answer: number u64, <see cref="ScrubMap"/>.</summary>
    public const MessageType ScrubMapReply = (MessageType)0x393;

    /// <summary>Primary → member: these copies of yours are bad and will be replaced, or are to be removed.</summary>
    public const MessageType ScrubMark = (MessageType)0x394;

    /// <summary>Answer once durable: number u64.</summary>
    public const MessageType ScrubMarkReply = (MessageType)0x395;

    /// <summary>Primary → member: when the PG was scrubbed, and what is wrong with it.</summary>
    public const MessageType ScrubState = (MessageType)0x396;

    /// <summary>Last of scrub's messages.</summary>
    public const MessageType LastOfScrub = (MessageType)0x399;

    /// <summary>OSD → OSD: sign of life; body: version u8, epoch u32, sent (ticks, i64), bytes until the sender is full
    /// and until its reserve is gone (i64 each), whether it has room for metadata (bool), used and total bytes of its
    /// disk (i64 each), <see cref="ColdestObjects"/> (f32 twice).</summary>
    public const MessageType Ping = (MessageType)0x320;

    /// <summary>Answer; same body.</summary>
    public const MessageType PingReply = (MessageType)0x321;

    /// <summary>Member → primary, from <see cref="Cluster.FormatLevel.Tiers"/> on: reads that the member has served
    /// itself, for the objects' heat. Body: version u8, then for each read: pool i64, object, offset, length and the
    /// object's size (i32 each), how many reads it stands for (u8). No answer.</summary>
    public const MessageType DirectReadNotes = (MessageType)0x322;

    /// <summary>OSD → OSD, from <see cref="Cluster.FormatLevel.ClusterNetwork"/> on: where do you listen in the cluster
    /// network. No body.</summary>
    public const MessageType AddressRequest = (MessageType)0x323;

    /// <summary>Answer: the IP address (string), or an empty one. The port is the OSD's usual one.</summary>
    public const MessageType AddressReply = (MessageType)0x324;

    /// <summary>Primary → target: keep a slot for this PG's recovery or backfill; kind (u8), priority (i32). Sent again
    /// to renew.</summary>
    public const MessageType Reserve = (MessageType)0x3A0;

    /// <summary>Answer once there is one, or at once if there is no room: kind (u8), granted (bool).</summary>
    public const MessageType ReserveReply = (MessageType)0x3A1;

    /// <summary>Primary → target: the slot is no longer needed; kind (u8).</summary>
    public const MessageType ReleaseReservation = (MessageType)0x3A2;

    /// <summary>Primary → whoever has a part in an object's recovery: a client waits for it; object.</summary>
    public const MessageType Urge = (MessageType)0x3A3;

    /// <summary>Primary → holder of a copy: which blocks of it cannot be read; object, version.</summary>
    public const MessageType DamageRequest = (MessageType)0x3A4;

    /// <summary>Answer: object, version, whether the copy is whole (bool), damaged blocks (u32 each; none as well where
    /// the copy has another version).</summary>
    public const MessageType DamageReply = (MessageType)0x3A5;

    /// <summary>Primary → holder of another copy: send these blocks; object, which copy (u8; 0 the object, 1 what it
    /// was cloned from), blocks (u32 each).</summary>
    public const MessageType BlocksRequest = (MessageType)0x3A6;

    /// <summary>Answer with those that can be read: object, the copy's version or Zero, blocks (number u32, length
    /// i32); data.</summary>
    public const MessageType BlocksReply = (MessageType)0x3A7;

    /// <summary>Primary → holder of the damaged copy: take those of these blocks that fit; object, version, the range
    /// of bytes (from, to: i64) that may have been written since the other copy's, blocks and data as in
    /// <see cref="BlocksReply"/>. Answered by
    /// <see cref="DamageReply"/> once durable.</summary>
    public const MessageType Mend = (MessageType)0x3A8;

    /// <summary>Primary → anybody with a copy: what can be read of an unfound object; object, version, request (i32),
    /// first row (i32), rows (u8; 0 asks for the object's metadata).</summary>
    public const MessageType SalvageRead = (MessageType)0x3AC;

    /// <summary>Answer: request, the version and shard (u8) that are here, sound rows (u64), metadata if any; the rows
    /// as data.</summary>
    public const MessageType SalvageReply = (MessageType)0x3AD;

    /// <summary>First of the further messages that carry a <see cref="GroupHeader"/>.</summary>
    public const MessageType FirstOfGroupMore = (MessageType)0x3A0;

    /// <summary>Last of the further messages that carry a <see cref="GroupHeader"/>.</summary>
    public const MessageType LastOfGroupMore = (MessageType)0x3AF;

    /// <summary>Last of the messages that carry a <see cref="GroupHeader"/>.</summary>
    public const MessageType LastOfGroup = (MessageType)0x31F;

    /// <summary>Whether a message carries a <see cref="GroupHeader"/>.</summary>
    /// <param name="type">The message's type.</param>
    /// <returns>True if it is about one PG.</returns>
    public static bool IsOfGroup(MessageType type) =>
        type
            is (>= MessageType.OsdPeerFirst and <= LastOfGroup)
                or (>= ScrubReserve and <= LastOfScrub)
                or (>= FirstOfGroupMore and <= LastOfGroupMore);
}
