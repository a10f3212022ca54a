using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>For which intervals an OSD's disk cannot vouch that it has all writes which it confirmed.</summary>
/// <param name="DoubtedBefore">It may have lost writes of intervals that began before this epoch.</param>
/// <param name="LostBefore">It has lost writes, which may be of any interval that began before this epoch.</param>
internal readonly record struct DiskTrust(Epoch DoubtedBefore, Epoch LostBefore)
{
    public static DiskTrust Decode(ref WireReader reader) => new(reader.ReadEpoch(), reader.ReadEpoch());

    public void Encode(WireWriter writer)
    {
        writer.WriteUInt32(DoubtedBefore.Value);
        writer.WriteUInt32(LostBefore.Value);
    }
}
