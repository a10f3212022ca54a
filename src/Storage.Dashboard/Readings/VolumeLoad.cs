using Storage.Contracts;

namespace Storage.Dashboard;

/// <summary>What the clients of all gateways do with a volume. Rates are per second.</summary>
/// <param name="Reads">Read requests.</param>
/// <param name="Writes">Write requests.</param>
/// <param name="Bytes">Bytes that are read or written.</param>
/// <param name="LatencySeconds">The mean time of a request; 0 without requests.</param>
internal readonly record struct VolumeLoad(double Reads, double Writes, double Bytes, double LatencySeconds)
{
    public double Requests => Reads + Writes;

    /// <summary>Adds up the reports of several gateways.</summary>
    public static VolumeLoad Of(IEnumerable<VolumeTraffic> gateways)
    {
        double reads = 0;
        double writes = 0;
        double bytes = 0;
        double milliseconds = 0;
        foreach (VolumeTraffic one in gateways)
        {
            reads += one.ReadsPerSecond;
            writes += one.WritesPerSecond;
            bytes += one.ReadBytesPerSecond + one.WriteBytesPerSecond;
            milliseconds += (one.ReadsPerSecond * one.ReadLatencyMs) + (one.WritesPerSecond * one.WriteLatencyMs);
        }

        return new(reads, writes, bytes, reads + writes == 0 ? 0 : milliseconds / 1000 / (reads + writes));
    }
}
