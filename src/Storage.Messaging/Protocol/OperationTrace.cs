using Storage.Cluster;
using Storage.Wire;

namespace Storage.Messaging;

/// <summary>Where a traced operation's time went, each counted from its arrival by the primary's clock.</summary>
/// <param name="Sequence">Of the operation.</param>
/// <param name="Started">When it had waited for its PG and its object.</param>
/// <param name="Answered">When it was done.</param>
/// <param name="Durable">Of a write: when the primary knew that each member's disk has it.</param>
public sealed record OperationTrace(
    ulong Sequence,
    TimeSpan Started,
    TimeSpan Answered,
    IReadOnlyList<(OsdId Osd, TimeSpan At)> Durable
)
{
    private const byte FormatVersion = 1;

    /// <summary>Reads a message's body.</summary>
    /// <exception cref="MalformedDataException">It is none.</exception>
    public static OperationTrace Decode(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(FormatVersion, "operation trace");
        var durable = new (OsdId, TimeSpan)[reader.ReadCount(12)];
        for (int i = 0; i < durable.Length; i++)
        {
            durable[i] = (new OsdId(reader.ReadInt32()), new TimeSpan(reader.ReadInt64()));
        }

        return new OperationTrace(
            reader.ReadUInt64(),
            new TimeSpan(reader.ReadInt64()),
            new TimeSpan(reader.ReadInt64()),
            durable
        );
    }

    /// <summary>Writes a message's body.</summary>
    public void Encode(WireWriter writer)
    {
        writer.WriteByte(FormatVersion);
        writer.WriteInt32(Durable.Count);
        foreach ((OsdId osd, TimeSpan at) in Durable)
        {
            writer.WriteInt32(osd.Value);
            writer.WriteInt64(at.Ticks);
        }

        writer.WriteUInt64(Sequence);
        writer.WriteInt64(Started.Ticks);
        writer.WriteInt64(Answered.Ticks);
    }
}
