using Storage.Wire;

namespace Storage.Osd;

/// <summary>Why an object is to come into a tier.</summary>
public enum MoveReason : byte
{
    /// <summary>It is new, or whoever moves it gives no reason. The tier takes it while it has headroom.</summary>
    Placement,

    /// <summary>A client waits for room, or the object is metadata. The tier takes it if it has any room.</summary>
    Urgent,

    /// <summary>A wish or a drain asks for it. The tier takes it while it has headroom and all its copies.</summary>
    Ordered,

    /// <summary>It is cold, and makes room in a faster tier. The tier takes it like an ordered one.</summary>
    Demotion,

    /// <summary>It is hot. The tier takes it into free space, or in place of a colder object.</summary>
    Promotion,
}

/// <summary>What the source of a move tells its target.</summary>
/// <param name="Reason">Why the object moves.</param>
/// <param name="Heat">Its decaying count of requests, with which the target goes on.</param>
/// <param name="CertainHeat">The part of that count which is not due to chance.</param>
public readonly record struct MoveClaim(MoveReason Reason, float Heat = 0, float CertainHeat = 0)
{
    internal const int PackedLength = 9;

    private const float MostHeat = 1e12f;

    internal void Encode(WireWriter writer)
    {
        writer.WriteByte((byte)Reason);
        writer.WriteInt32(BitConverter.SingleToInt32Bits(Heat));
        writer.WriteInt32(BitConverter.SingleToInt32Bits(CertainHeat));
    }

    internal static MoveClaim Decode(ref WireReader reader) =>
        new((MoveReason)reader.ReadByte(), ReadHeat(ref reader), ReadHeat(ref reader));

    // What is no count must not get into a pool's sums.
    private static float ReadHeat(ref WireReader reader) =>
        BitConverter.Int32BitsToSingle(reader.ReadInt32()) is > 0 and var heat ? Math.Min(heat, MostHeat) : 0;
}
