using Storage.Wire;

namespace Storage.Cluster;

/// <summary>What the map knows of a token by which nodes join.</summary>
/// <param name="Ends">Milliseconds since 1970 UTC.</param>
/// <param name="MostUses">Nodes that may join by it.</param>
/// <param name="Uses">Nodes that have.</param>
/// <param name="Monitors">A node that joins may run a monitor while fewer than so many may.</param>
public sealed record TokenInfo(long Ends, uint MostUses, uint Uses, uint Monitors)
{
    private const byte FormatVersion = 1;

    internal void Encode(WireWriter writer)
    {
        int start = GrowingRecord.Begin(writer, FormatVersion, FormatVersion);
        writer.WriteInt64(Ends);
        writer.WriteUInt32(MostUses);
        writer.WriteUInt32(Uses);
        writer.WriteUInt32(Monitors);
        GrowingRecord.End(writer, start);
    }

    internal static TokenInfo Decode(ref WireReader reader)
    {
        WireReader record = GrowingRecord.Read(ref reader, FormatVersion, "token record", out _);
        return new TokenInfo(record.ReadInt64(), record.ReadUInt32(), record.ReadUInt32(), record.ReadUInt32());
    }
}
