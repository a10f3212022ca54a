using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// The heat for each byte of the coldest objects that a primary could move to a slower tier. Primaries that share disks
/// tell each other. Otherwise one that leads few objects would move its hot ones down while another has cold ones left.
/// </summary>
/// <param name="Any">Of the coldest that it knows; infinite if there is none.</param>
/// <param name="Pressed">Of the coldest on a disk that is too full; infinite if there is none.</param>
internal readonly record struct ColdestObjects(float Any, float Pressed)
{
    public static ColdestObjects None => new(float.PositiveInfinity, float.PositiveInfinity);

    public static ColdestObjects Decode(ref WireReader reader) =>
        new(BitConverter.Int32BitsToSingle(reader.ReadInt32()), BitConverter.Int32BitsToSingle(reader.ReadInt32()));

    public void Encode(WireWriter writer)
    {
        writer.WriteInt32(BitConverter.SingleToInt32Bits(Any));
        writer.WriteInt32(BitConverter.SingleToInt32Bits(Pressed));
    }
}
