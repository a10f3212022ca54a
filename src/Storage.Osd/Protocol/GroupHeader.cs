using System.Buffers.Binary;
using Storage.Cluster;
using Storage.Wire;

namespace Storage.Osd.Protocol;

/// <summary>Begins every message about a PG: version u8, pool i64, seed u32, sender's map epoch u32, start of the
/// sender's interval u32.</summary>
/// <param name="Group">The PG.</param>
/// <param name="Epoch">The sender's map.</param>
/// <param name="Interval">First epoch of the interval in which it was sent; a message from another interval is
/// void.</param>
public readonly record struct GroupHeader(PgId Group, Epoch Epoch, Epoch Interval)
{
    // 3: pieces of copied objects are numbered; 4: copies may build on an older version.
    private const byte FormatVersion = 4;

    internal void Encode(WireWriter writer)
    {
        Span<byte> bytes = writer.Reserve(21);
        bytes[0] = FormatVersion;
        BinaryPrimitives.WriteInt64LittleEndian(bytes[1..], Group.Pool);
        BinaryPrimitives.WriteUInt32LittleEndian(bytes[9..], Group.Seed);
        BinaryPrimitives.WriteUInt32LittleEndian(bytes[13..], Epoch.Value);
        BinaryPrimitives.WriteUInt32LittleEndian(bytes[17..], Interval.Value);
    }

    /// <summary>Reads the header that a message's body begins with.</summary>
    /// <exception cref="MalformedDataException">The body has none.</exception>
    public static GroupHeader Of(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        return Decode(ref reader);
    }

    internal static GroupHeader Decode(ref WireReader reader)
    {
        reader.ReadExactVersion(FormatVersion, "PG message");
        return new GroupHeader(
            new PgId(reader.ReadInt64(), reader.ReadUInt32()),
            new Epoch(reader.ReadUInt32()),
            new Epoch(reader.ReadUInt32())
        );
    }
}
