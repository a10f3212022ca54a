using Storage.Cluster;
using Storage.Consensus;
using Storage.Wire;

namespace Storage.Monitor.Quorum;

/// <summary>What keeps a monitor from leading well. The numbers are on the wire.</summary>
[Flags]
public enum MonitorAilments
{
    /// <summary>Nothing.</summary>
    None = 0,

    /// <summary>A write to its disk has not ended for long.</summary>
    HungDisk = 1,

    /// <summary>Its disk is far slower than that of another monitor.</summary>
    SlowDisk = 2,

    /// <summary>Its file system has little room or none.</summary>
    FullDisk = 4,

    /// <summary>Its links to several hosts lose packets or drop large frames.</summary>
    BadLinks = 8,
}

/// <summary>How a monitor's checks of its own files stand; see <see cref="MonitorScrubs"/>.</summary>
/// <param name="Wanted">The highest number of a check that it knows to be asked for.</param>
/// <param name="Done">The highest one that it has made.</param>
/// <param name="Damage">What its last check could not mend; empty if nothing.</param>
public sealed record MonitorScrubState(long Wanted, long Done, string Damage);

/// <summary>What a monitor tells another one first on each connection, and then twice a second. Body: version u8, and
/// the fields in their order. A reader ignores what follows.</summary>
/// <param name="Term">The sender's term.</param>
/// <param name="Applied">The last entry that it has applied. The term is 0 if its log no longer has that entry.</param>
/// <param name="Map">Its map after that entry.</param>
/// <param name="SeesFork">Whether it has found that the receiver has another history.</param>
/// <param name="Ailments">What is wrong with the sender.</param>
/// <param name="SyncMilliseconds">How long the fastest of its last synced probes took; -1 if it has too few.</param>
/// <param name="Place">Its host and folder, for people; empty while nothing is wrong.</param>
public sealed record MonitorBulletin(
    ulong Term,
    LogPosition Applied,
    MapStamp Map,
    bool SeesFork,
    MonitorAilments Ailments,
    int SyncMilliseconds,
    string Place
)
{
    private const byte FormatVersion = 1;
    private const int LongestPlace = 500;

    /// <summary>Its checks of its files; null from release 1.5, which makes none.</summary>
    public MonitorScrubState? Scrubs { get; init; }

    /// <summary>Writes the message.</summary>
    public void Encode(WireWriter writer)
    {
        writer.WriteByte(FormatVersion);
        writer.WriteUInt64(Term);
        writer.WriteUInt64(Applied.Index);
        writer.WriteUInt64(Applied.Term);
        Map.Encode(writer);
        writer.WriteBoolean(SeesFork);
        writer.WriteByte((byte)Ailments);
        writer.WriteInt32(SyncMilliseconds);
        writer.WriteString(Place);
        if (Scrubs is not null)
        {
            writer.WriteInt64(Scrubs.Wanted);
            writer.WriteInt64(Scrubs.Done);
            writer.WriteString(Scrubs.Damage);
        }
    }

    /// <summary>Reads the message.</summary>
    /// <exception cref="MalformedDataException">The bytes are no such message.</exception>
    public static MonitorBulletin Decode(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(FormatVersion, "monitor's bulletin");
        return new MonitorBulletin(
            reader.ReadUInt64(),
            new LogPosition(reader.ReadUInt64(), reader.ReadUInt64()),
            MapStamp.Decode(ref reader),
            reader.ReadBoolean(),
            (MonitorAilments)reader.ReadByte(),
            reader.ReadInt32(),
            ReadText(ref reader)
        )
        {
            Scrubs =
                reader.Remaining > 0 ? new(ReadNumber(ref reader), ReadNumber(ref reader), ReadText(ref reader)) : null,
        };
    }

    private static long ReadNumber(ref WireReader reader) => Math.Clamp(reader.ReadInt64(), 0, long.MaxValue / 2);

    private static string ReadText(ref WireReader reader) =>
        string.Concat(reader.ReadString().Where(c => !char.IsControl(c)).Take(LongestPlace));
}
