using Storage.Cluster;
using Storage.Wire;

namespace Storage.Messaging;

/// <summary>Says which map a node has. Body: version u8, the <see cref="MapStamp"/>. This is also a valid body of a
/// <see cref="MapSubscribe"/>, which older releases end after the epoch.</summary>
/// <param name="Stamp">The stamp of the node's newest map.</param>
public readonly record struct MapClaim(MapStamp Stamp)
{
    private const byte FormatVersion = 1;

    /// <summary>Writes the message.</summary>
    public void Encode(WireWriter writer)
    {
        writer.WriteByte(FormatVersion);
        Stamp.Encode(writer);
    }

    /// <summary>Reads the message, or a subscription that names only an epoch.</summary>
    /// <exception cref="MalformedDataException">The bytes are neither.</exception>
    public static MapClaim Decode(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(FormatVersion, "stamp of a map");
        return new MapClaim(
            reader.Remaining > sizeof(uint)
                ? MapStamp.Decode(ref reader)
                : new MapStamp(new Epoch(reader.ReadUInt32()), 0, 0)
        );
    }
}
