using Storage.Cluster;

namespace Storage.Monitor.Sickness;

/// <summary>
/// Compares each of several devices of one class with the median of the others, over one window of time. A long latency
/// alone proves nothing, because a sound device with a long queue has it too. Such a device differs from a sick one in
/// its <em>service time</em>: the time for which it was busy, divided by the work that it has done.
/// </summary>
internal sealed class DevicePeers
{
    /// <summary>A service time that no sound device has, not even a hard disk that seeks for each request.</summary>
    public static readonly TimeSpan LongestService = TimeSpan.FromMilliseconds(50);

    private const double FarSlower = 5;
    private const double FarLessEfficient = 3;
    private const double FarBusier = 3;
    private const double BytesPerRequest = 256 << 10;

    private readonly (double[] Latency, double[] Service, double[] Work)[] _byKind;
    private readonly double[] _stalls;
    private readonly double[] _work;

    public DevicePeers(DeviceFigures[] devices)
    {
        _byKind =
        [
            .. from kind in DeviceFigures.Kinds
            let active = Array.FindAll(devices, device => device.Of(kind).Count > 0)
            select (
                Sorted(active, device => device.Of(kind).Mean.TotalSeconds),
                Sorted(active, ServiceOf),
                Sorted(active, WorkOf)
            ),
        ];
        _stalls = Sorted(devices, device => device.LongestStall.TotalSeconds);
        _work = Sorted(devices, WorkOf);
    }

    /// <summary>Whether one of the devices was far slower than the others, and its load does not explain it.</summary>
    /// <param name="device">The device.</param>
    /// <param name="kind">A kind of request that it has served.</param>
    /// <param name="least">A latency below this is never slow.</param>
    /// <param name="usual">The latency of the others.</param>
    /// <returns>Null if no other device has served such requests.</returns>
    public bool? IsSlow(DeviceFigures device, DeviceRequestKind kind, TimeSpan least, out TimeSpan usual)
    {
        (double[] latencies, double[] services, double[] works) = _byKind[(int)kind];
        if (latencies.Length < 2)
        {
            usual = TimeSpan.Zero;
            return null;
        }

        TimeSpan latency = device.Of(kind).Mean;
        (double service, double work) = (ServiceOf(device), WorkOf(device));
        usual = TimeSpan.FromSeconds(MedianWithout(latencies, latency.TotalSeconds));

        // Peers with little to do answer from their caches, so they are no measure for a busy device.
        return latency >= least
            && latency >= FarSlower * usual
            && service >= FarLessEfficient * MedianWithout(services, service)
            && (work <= FarBusier * MedianWithout(works, work) || service >= LongestService.TotalSeconds);
    }

    /// <summary>Whether one of the devices had a long stall while the others, with as much to do, had none.</summary>
    public bool StallsAlone(DeviceFigures device) =>
        _stalls.Length >= 2
        && device.LongestStall >= DeviceFigures.LongStall
        && device.LongestStall.TotalSeconds >= FarSlower * MedianWithout(_stalls, device.LongestStall.TotalSeconds)
        && (
            WorkOf(device) <= FarBusier * MedianWithout(_work, WorkOf(device))
            || ServiceOf(device) >= LongestService.TotalSeconds
        );

    private static double WorkOf(DeviceFigures device) => device.All.Count + (device.Bytes / BytesPerRequest);

    private static double ServiceOf(DeviceFigures device) => device.Busy.TotalSeconds / Math.Max(1, WorkOf(device));

    private static double[] Sorted(DeviceFigures[] devices, Func<DeviceFigures, double> figure) =>
        [.. devices.Select(figure).Order()];

    // The lower of two middle values, so that two slow devices among three do not excuse each other.
    private static double MedianWithout(double[] sorted, double own)
    {
        int middle = (sorted.Length - 2) / 2;
        return sorted[middle] < own ? sorted[middle] : sorted[middle + 1];
    }
}
