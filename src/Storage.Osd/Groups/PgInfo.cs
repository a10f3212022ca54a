using Storage.Cluster;
using Storage.Invariants;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// What one OSD holds of a PG; persisted with every write, exchanged while peering.
/// LogTail ≤ LastUpdate; the log has every entry in (LogTail, LastUpdate]. It changes only by the transitions
/// below, and whoever makes one also writes it to the disk.
/// </summary>
/// <param name="isComplete">False for a new copy that cannot serve until it is filled.</param>
internal sealed class PgInfo(bool isComplete = true)
{
    /// <summary>The <see cref="Shard"/> of a whole copy, and of one that has not been given a shard yet.</summary>
    public const int NoShard = -1;

    private const byte FormatVersion = 4;
    private const byte WithoutShard = 3;

    // Says in a message that Acknowledged follows. On a disk it follows unannounced, so that an older release can
    // start there, reach the monitors, and be told why it cannot join.
    private const byte AcknowledgedBit = 0x80;

    /// <summary>Newest log entry, or <see cref="LogTail"/> if the log is empty.</summary>
    public PgVersion LastUpdate { get; private set; }

    /// <summary>The log holds what came after this.</summary>
    public PgVersion LogTail { get; private set; }

    /// <summary>First epoch of the newest interval in which this copy was activated; durable before any write of that
    /// interval.</summary>
    public Epoch LastEpochStarted { get; private set; }

    /// <summary>False while this copy is being backfilled: objects after <see cref="BackfillCursor"/> may be absent or
    /// old.</summary>
    public bool IsComplete { get; private set; } = isComplete;

    /// <summary>While not complete: objects up to this one are as the log says; null for none.</summary>
    public ObjectId? BackfillCursor { get; private set; }

    /// <summary>Objects, as the primary counts them.</summary>
    public long Objects { get; private set; }

    /// <summary>Logical bytes, as the primary counts them.</summary>
    public long Bytes { get; private set; }

    /// <summary>The counts are not certain: shares of what a parent counted before it was split, or from before objects
    /// were given up. A primary counts anew.</summary>
    public bool CountsEstimated { get; private set; }

    /// <summary>Damage found and not repaired.</summary>
    public long ScrubErrors { get; private set; }

    /// <summary>When the last scrub ended, in milliseconds since the Unix epoch; of a PG that never was, when it first
    /// became active; 0 if this copy does not know.</summary>
    public long LastScrub { get; private set; }

    /// <summary>The same for deep scrub.</summary>
    public long LastDeepScrub { get; private set; }

    /// <summary>Which shard of an erasure-coded PG this copy is, from 0.</summary>
    public int Shard { get; private set; } = NoShard;

    /// <summary>Entries up to this one were on all members, and have no undo objects any more
    /// (<see cref="UndoLog"/>).</summary>
    public PgVersion UndoAfter { get; private set; }

    /// <summary>All members of an interval had the entries up to this one, so no log that lacks one of them is right.
    /// It lags behind the truth by a second at most, and is Zero before
    /// <see cref="FormatLevel.ForgottenWrites"/>.</summary>
    public PgVersion Acknowledged { get; private set; }

    /// <summary>Whether this copy answers for an object (leaving the missing set aside).</summary>
    public bool Covers(ObjectId id) => IsComplete || (BackfillCursor is not null && id <= BackfillCursor);

    public PgInfo Copy() => (PgInfo)MemberwiseClone();

    // ---- The log.

    /// <summary>What a write changes, as it was before the write.</summary>
    internal readonly record struct BeforeWrite(PgVersion LastUpdate, long Objects, long Bytes, bool CountsEstimated);

    /// <summary>A write is added to the log, after which the PG has these counts.</summary>
    /// <returns>What <see cref="TakeBack"/> needs if the store refuses the write.</returns>
    public BeforeWrite Append(PgVersion version, long objects, long bytes)
    {
        Invariant.Holds(version > LastUpdate, "a new write is not newer than the last one");
        var before = new BeforeWrite(LastUpdate, Objects, Bytes, CountsEstimated);
        (LastUpdate, Objects, Bytes) = (version, objects, bytes);
        return before;
    }

    /// <summary>The store has refused the write that was appended last.</summary>
    public void TakeBack(in BeforeWrite before)
    {
        Invariant.Holds(before.LastUpdate < LastUpdate, "a write is taken back that was not appended");
        Invariant.Holds(before.LastUpdate >= LogTail, "a write is taken back that was trimmed from the log");
        (LastUpdate, Objects, Bytes, CountsEstimated) = before;
    }

    /// <summary>The entries up to a version leave the log.</summary>
    public void TrimTo(PgVersion tail)
    {
        Invariant.Holds(tail > LogTail, "the tail of a log goes back");
        Invariant.Holds(tail <= LastUpdate, "a log is trimmed beyond its newest entry");
        LogTail = tail;
    }

    /// <summary>The log was merged with the authoritative one, and ends where that ends.</summary>
    /// <param name="common">The newest entry that both logs had.</param>
    /// <param name="head">The end of the authoritative log.</param>
    public void EndLogAt(PgVersion common, PgVersion head)
    {
        Invariant.Holds(common >= LogTail, "a log is cut before its tail");
        LastUpdate = head > common ? head : common;
        Acknowledged = common < Acknowledged ? common : Acknowledged;
    }

    /// <summary>All members have the entries up to a version.</summary>
    /// <returns>Whether this copy did not know that of the entries that it has.</returns>
    public bool TryAcknowledge(PgVersion version)
    {
        version = version < LastUpdate ? version : LastUpdate; // later ones wait for room on this disk
        bool isNew = version > Acknowledged;
        Acknowledged = isNew ? version : Acknowledged;
        return isNew;
    }

    /// <summary>The log on disk has newer writes than the stored info. The loader checks what the disk says.</summary>
    public void Replay(PgVersion newest, PgVersion tail, long objects, long bytes)
    {
        Invariant.Holds(newest > LastUpdate, "an info is replayed to a write that it has already");
        (LastUpdate, LogTail, Objects, Bytes) = (newest, tail, objects, bytes);
    }

    /// <summary>All members have the entries up to this one, and their undo objects are removed.</summary>
    public void EndUndoUpTo(PgVersion version)
    {
        Invariant.Holds(version > UndoAfter, "undo objects are removed a second time");
        Invariant.Holds(version <= LastUpdate, "a write counts as committed that the log lacks");
        UndoAfter = version;
    }

    /// <summary>The entries after a version have left the log, so later ones in their place can be undone.</summary>
    public void AllowUndoAfter(PgVersion version) => UndoAfter = version < UndoAfter ? version : UndoAfter;

    // ---- Intervals and backfill.

    /// <summary>This copy has the log with which an interval started. An older interval changes nothing.</summary>
    public void NoteStarted(Epoch interval) =>
        LastEpochStarted = interval > LastEpochStarted ? interval : LastEpochStarted;

    /// <summary>This copy serves as a shard from now on, or with <see cref="NoShard"/> as a whole copy.</summary>
    public void TakeShard(int shard)
    {
        Invariant.Holds(shard is >= NoShard and <= byte.MaxValue, "a shard's number does not fit its byte");
        Shard = shard;
    }

    /// <summary>The copy takes another's log, and answers for no object until backfill has reached it.</summary>
    public void BeginBackfill(PgVersion tail, PgVersion head)
    {
        Invariant.Holds(tail <= head, "a PG's log begins after its newest entry");
        (IsComplete, BackfillCursor, LogTail, LastUpdate) = (false, null, tail, head);
        Acknowledged = PgVersion.Zero;
    }

    /// <summary>Backfill has brought the objects up to a cursor, or with null all of them.</summary>
    public void AdvanceBackfill(ObjectId? cursor)
    {
        Invariant.Holds(!IsComplete, "a complete copy is backfilled");
        Invariant.Holds(
            cursor is null || BackfillCursor is null || cursor >= BackfillCursor,
            "a backfill cursor goes back"
        );
        (IsComplete, BackfillCursor) = (cursor is null, cursor);
    }

    /// <summary>A copy without a log has no objects either, so it is complete as any new copy is.</summary>
    public void CompleteAsEmpty()
    {
        Invariant.Holds(LastUpdate == PgVersion.Zero, "a copy that has had writes counts as empty");
        IsComplete = true;
    }

    // ---- Statistics.

    /// <summary>Takes the counts of another copy, or a share of them after a split.</summary>
    public void TakeCounts(long objects, long bytes, bool areEstimated) =>
        (Objects, Bytes, CountsEstimated) = (objects, bytes, areEstimated);

    /// <summary>The objects were counted one by one.</summary>
    public void NoteCounted(long objects, long bytes) => TakeCounts(objects, bytes, areEstimated: false);

    /// <summary>The counts are no longer certain.</summary>
    public void DoubtCounts() => CountsEstimated = true;

    /// <summary>Takes the times of the last scrub and deep scrub, in milliseconds since the Unix epoch.</summary>
    public void NoteScrubbed(long last, long lastDeep) => (LastScrub, LastDeepScrub) = (last, lastDeep);

    /// <summary>Takes the number of damaged objects that are not repaired.</summary>
    public void NoteScrubErrors(long errors)
    {
        Invariant.Holds(errors >= 0, "a negative number of objects is damaged");
        ScrubErrors = errors;
    }

    public void Encode(WireWriter writer, bool isStored = false)
    {
        int announced = Acknowledged != PgVersion.Zero && !isStored ? AcknowledgedBit : 0;
        writer.WriteByte((byte)((Shard == NoShard ? WithoutShard : FormatVersion) | announced));
        writer.WriteVersion(LastUpdate);
        writer.WriteVersion(LogTail);
        writer.WriteUInt32(LastEpochStarted.Value);
        writer.WriteInt64(Objects);
        writer.WriteInt64(Bytes);
        writer.WriteInt64(ScrubErrors);
        writer.WriteInt64(LastScrub);
        writer.WriteInt64(LastDeepScrub);
        writer.WriteBoolean(CountsEstimated);
        writer.WriteBoolean(IsComplete);
        writer.WriteBoolean(BackfillCursor is not null);
        BackfillCursor?.Encode(writer);
        if (Shard != NoShard)
        {
            writer.WriteByte((byte)Shard);
            writer.WriteVersion(UndoAfter);
        }

        if (Acknowledged != PgVersion.Zero)
        {
            writer.WriteVersion(Acknowledged);
        }
    }

    public static PgInfo Decode(ref WireReader reader, bool isStored = false)
    {
        byte first = reader.ReadByte();
        int format = first & ~AcknowledgedBit;
        if (format is not (WithoutShard or FormatVersion))
        {
            throw new MalformedDataException($"PG info has format version {format}; this build knows {FormatVersion}");
        }

        var info = new PgInfo
        {
            LastUpdate = reader.ReadPgVersion(),
            LogTail = reader.ReadPgVersion(),
            LastEpochStarted = reader.ReadEpoch(),
            Objects = reader.ReadInt64(),
            Bytes = reader.ReadInt64(),
            ScrubErrors = reader.ReadInt64(),
            LastScrub = reader.ReadInt64(),
            LastDeepScrub = reader.ReadInt64(),
            CountsEstimated = reader.ReadBoolean(),
            IsComplete = reader.ReadBoolean(),
        };
        if (reader.ReadBoolean())
        {
            info.BackfillCursor = ObjectId.Decode(ref reader);
        }

        if (format > WithoutShard)
        {
            (info.Shard, info.UndoAfter) = (reader.ReadShard(), reader.ReadPgVersion());
        }

        info.Acknowledged = first != format || (isStored && reader.Remaining > 0) ? reader.ReadPgVersion() : default;
        if (info.LogTail > info.LastUpdate)
        {
            throw new MalformedDataException(
                $"PG info with log tail {info.LogTail} after last update {info.LastUpdate}"
            );
        }

        return info;
    }
}
