using Storage.Wire;

namespace Storage.Monitor.Sites;

/// <summary>What a monitor tells the others four times a second; they send its time back.</summary>
/// <param name="SentAt">By its own clock.</param>
/// <param name="WantsOthers">They are to measure too, though their map is not stretched.</param>
/// <param name="CanLead">It reaches a majority well.</param>
/// <param name="Reached">Those that it reaches well, and what they have said of that.</param>
internal sealed record MonitorReach(
    TimeSpan SentAt,
    bool WantsOthers,
    bool CanLead,
    (ulong Id, TimeSpan RoundTrip, bool CanLead)[] Reached
)
{
    private const byte FormatVersion = 1;

    public static MonitorReach Decode(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(FormatVersion, "whom a monitor reaches");
        var reached = new (ulong, TimeSpan, bool)[reader.ReadCount(17)];
        for (int i = 0; i < reached.Length; i++)
        {
            reached[i] = (reader.ReadUInt64(), new TimeSpan(reader.ReadInt64()), reader.ReadBoolean());
        }

        return new MonitorReach(new TimeSpan(reader.ReadInt64()), reader.ReadBoolean(), reader.ReadBoolean(), reached);
    }

    public void Encode(WireWriter writer)
    {
        writer.WriteByte(FormatVersion);
        writer.WriteInt32(Reached.Length);
        foreach ((ulong id, TimeSpan roundTrip, bool canLead) in Reached)
        {
            writer.WriteUInt64(id);
            writer.WriteInt64(roundTrip.Ticks);
            writer.WriteBoolean(canLead);
        }

        writer.WriteInt64(SentAt.Ticks);
        writer.WriteBoolean(WantsOthers);
        writer.WriteBoolean(CanLead);
    }
}
