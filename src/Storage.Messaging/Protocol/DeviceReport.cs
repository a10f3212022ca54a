using Storage.Cluster;
using Storage.Wire;

namespace Storage.Messaging;

/// <summary>How one device of an OSD has answered since the OSD's last report.</summary>
/// <param name="Role">What the OSD uses it for.</param>
/// <param name="Name">Its file, model and serial number; may be empty.</param>
/// <param name="Figures">What it has done.</param>
/// <param name="Stall">For how long the OSD has been waiting for the device's oldest request.</param>
public sealed record DeviceReport(DeviceRole Role, string Name, DeviceFigures Figures, TimeSpan Stall)
{
    private const int LeastBytes = 98;
    private const long LongestTicks = 30 * TimeSpan.TicksPerDay; // so that sums of many reports do not overflow

    internal static void EncodeAll(WireWriter writer, IReadOnlyList<DeviceReport> devices)
    {
        writer.WriteInt32(devices.Count);
        foreach ((DeviceRole role, string name, DeviceFigures figures, TimeSpan stall) in devices)
        {
            writer.WriteByte((byte)role);
            writer.WriteString(name);
            writer.WriteInt64(stall.Ticks);
            writer.WriteInt64(figures.Bytes);
            writer.WriteInt64(figures.Busy.Ticks);
            writer.WriteInt64(figures.LongestStall.Ticks);
            foreach (DeviceRequestKind kind in DeviceFigures.Kinds)
            {
                writer.WriteInt64(figures.Of(kind).Count);
                writer.WriteInt64(figures.Of(kind).Time.Ticks);
            }
        }
    }

    internal static DeviceReport[] DecodeAll(ref WireReader reader)
    {
        var devices = new DeviceReport[reader.ReadCount(LeastBytes)];
        for (int i = 0; i < devices.Length; i++)
        {
            var role = (DeviceRole)reader.ReadByte();
            string name = DiskHealth.ReadText(ref reader);
            TimeSpan stall = ReadDuration(ref reader);
            var figures = new DeviceFigures
            {
                Bytes = reader.ReadSize(),
                Busy = ReadDuration(ref reader),
                LongestStall = ReadDuration(ref reader),
            };
            foreach (DeviceRequestKind kind in DeviceFigures.Kinds)
            {
                figures.Add(kind, new RequestTimes(reader.ReadTally(), ReadDuration(ref reader)));
            }

            devices[i] = new DeviceReport(role, name, figures, stall);
        }

        return [.. devices.Where(device => Enum.IsDefined(device.Role)).DistinctBy(device => device.Role)];
    }

    private static TimeSpan ReadDuration(ref WireReader reader) => new(Math.Clamp(reader.ReadInt64(), 0, LongestTicks));
}
