using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>An interval that is over and may have accepted writes.</summary>
/// <param name="First">Its first epoch.</param>
/// <param name="Last">Its last epoch.</param>
/// <param name="Acting">Who served, the primary first.</param>
/// <param name="PrimaryUpFrom">The primary's life: its up_from then.</param>
public sealed record PastInterval(Epoch First, Epoch Last, OsdId[] Acting, Epoch PrimaryUpFrom)
{
    /// <summary>Who led it.</summary>
    public OsdId Primary => Acting[0];

    internal void Encode(WireWriter writer)
    {
        writer.WriteUInt32(First.Value);
        writer.WriteUInt32(Last.Value);
        writer.WriteUInt32(PrimaryUpFrom.Value);
        writer.WriteOsds(Acting);
    }

    internal static PastInterval Decode(ref WireReader reader)
    {
        Epoch first = reader.ReadEpoch();
        Epoch last = reader.ReadEpoch();
        Epoch upFrom = reader.ReadEpoch();
        OsdId[] acting = reader.ReadOsds();
        return acting.Length == 0
            ? throw new MalformedDataException($"past interval {first}-{last} without members")
            : new PastInterval(first, last, acting, upFrom);
    }
}

/// <summary>
/// What is known of a PG's past from the maps: persisted, and exchanged while peering, so that it survives the trimming
/// of maps.
/// </summary>
internal sealed class PgHistory
{
    private const byte FormatVersion = 1;
    private const byte WithLostLog = 2;

    // Announces the resumptions in a message. On a disk they follow unannounced, for the reason that PgInfo gives.
    private const byte WithResumptions = 3;

    /// <summary>Epoch of the pool's creation.</summary>
    public Epoch Created;

    /// <summary>The past is known from this epoch on: every interval since that may have accepted writes is in
    /// <see cref="Past"/>.</summary>
    public Epoch KnownFrom;

    /// <summary>Newest interval that every acting member is known to have activated.</summary>
    public Epoch LastEpochStarted;

    /// <summary>Newest interval in which all copies were complete; nothing before it matters.</summary>
    public Epoch LastEpochClean;

    /// <summary>First epoch of the present interval.</summary>
    public Epoch SameIntervalSince;

    /// <summary>The present interval may have begun before <see cref="SameIntervalSince"/>: maps were
    /// skipped.</summary>
    public bool IntervalUncertain;

    /// <summary>Newest map that this record takes account of.</summary>
    public Epoch MapEpoch;

    /// <summary>Intervals since <see cref="LastEpochClean"/> that may have accepted writes, oldest first.</summary>
    public List<PastInterval> Past = [];

    /// <summary>The last time that the PG went on without a part of its log.</summary>
    public LostLog LostLog;

    /// <summary>With which logs the last intervals started, oldest first. The array is never changed.</summary>
    public Resumption[] Resumptions = [];

    /// <summary>What the PG has lost because its disks forgot.</summary>
    public OutdatedObjects Outdated = OutdatedObjects.None;

    /// <summary>Some of the past that matters is unknown; peers must tell.</summary>
    public bool HasGap => KnownFrom > GapStart;

    /// <summary>Where a gap begins: intervals from before are known, or no longer matter.</summary>
    public Epoch GapStart => LastEpochClean > Created ? LastEpochClean : Created;

    /// <summary>Takes over what a peer knows better. Both describe the same PG; the result is the union.</summary>
    /// <returns>Whether anything changed.</returns>
    public bool Merge(PgHistory other)
    {
        bool changed = other.LostLog.Supersedes(LostLog);
        LostLog = changed ? other.LostLog : LostLog;
        if (other.Outdated.Supersedes(Outdated))
        {
            Outdated = other.Outdated;
            changed = true;
        }

        if (!other.Resumptions.AsSpan().SequenceEqual(Resumptions))
        {
            Resumption[] own = Resumptions;
            Resumptions = Resumption.Unite(own, other.Resumptions);
            changed |= !own.AsSpan().SequenceEqual(Resumptions);
        }

        if (other.LastEpochStarted > LastEpochStarted)
        {
            LastEpochStarted = other.LastEpochStarted;
            changed = true;
        }

        if (other.KnownFrom < KnownFrom && other.MapEpoch.Next >= KnownFrom)
        {
            // Of the intervals that both know, the peer knows the ends; ours may be cut off where we skipped maps.
            Epoch from = KnownFrom;
            Past.RemoveAll(interval => interval.First >= other.KnownFrom && interval.First < from);
            Past.AddRange(other.Past.Where(interval => interval.First < from));
            Past.Sort(static (a, b) => a.First.CompareTo(b.First));
            KnownFrom = other.KnownFrom;
            changed = true;
        }

        if (other.LastEpochClean > LastEpochClean)
        {
            LastEpochClean = other.LastEpochClean;
            changed = true;
        }

        Prune();
        return changed;
    }

    /// <summary>If a copy knows writes to be acknowledged that the PG has gone on without: the last write before them.
    /// Null otherwise, and where the PG has named that loss as a <see cref="LostLog"/>.</summary>
    public PgVersion? FindFork(PgInfo copy)
    {
        PgVersion fork = copy.Acknowledged;
        foreach (Resumption later in Resumptions)
        {
            fork = later.Interval > copy.LastEpochStarted && later.Known < fork ? later.Known : fork;
        }

        return fork < copy.Acknowledged && LostLog.Before <= copy.LastEpochStarted ? fork : null;
    }

    /// <summary>Forgets intervals from before the last clean one.</summary>
    public void Prune()
    {
        Epoch clean = LastEpochClean;
        Past.RemoveAll(interval => interval.Last < clean);
    }

    public PgHistory Copy()
    {
        var copy = (PgHistory)MemberwiseClone();
        copy.Past = [.. Past];
        return copy;
    }

    public void Encode(WireWriter writer, bool isStored = false)
    {
        byte format =
            Resumptions.Length > 0 && !isStored ? WithResumptions
            : LostLog != default ? WithLostLog
            : FormatVersion;
        writer.WriteByte(format);
        writer.WriteUInt32(Created.Value);
        writer.WriteUInt32(KnownFrom.Value);
        writer.WriteUInt32(LastEpochStarted.Value);
        writer.WriteUInt32(LastEpochClean.Value);
        writer.WriteUInt32(SameIntervalSince.Value);
        writer.WriteBoolean(IntervalUncertain);
        writer.WriteUInt32(MapEpoch.Value);
        writer.WriteInt32(Past.Count);
        foreach (PastInterval interval in Past)
        {
            interval.Encode(writer);
        }

        if (format >= WithLostLog)
        {
            LostLog.Encode(writer);
        }

        if (Resumptions.Length > 0)
        {
            writer.WriteInt32(Resumptions.Length);
            foreach (Resumption resumption in Resumptions)
            {
                resumption.Encode(writer);
            }

            Outdated.Encode(writer);
        }
    }

    public static PgHistory Decode(ref WireReader reader, bool isStored = false)
    {
        byte format = reader.ReadVersion(WithResumptions, "PG history");
        var history = new PgHistory
        {
            Created = reader.ReadEpoch(),
            KnownFrom = reader.ReadEpoch(),
            LastEpochStarted = reader.ReadEpoch(),
            LastEpochClean = reader.ReadEpoch(),
            SameIntervalSince = reader.ReadEpoch(),
            IntervalUncertain = reader.ReadBoolean(),
            MapEpoch = reader.ReadEpoch(),
        };
        for (int i = reader.ReadCount(20); i > 0; i--)
        {
            history.Past.Add(PastInterval.Decode(ref reader));
        }

        history.LostLog = format >= WithLostLog ? LostLog.Decode(ref reader) : default;
        if (format >= WithResumptions || (isStored && reader.Remaining > 0))
        {
            history.Resumptions = new Resumption[reader.ReadCount(Resumption.Length)];
            for (int i = 0; i < history.Resumptions.Length; i++)
            {
                history.Resumptions[i] = Resumption.Decode(ref reader);
            }

            history.Outdated = OutdatedObjects.Decode(ref reader);
        }

        return history;
    }
}
