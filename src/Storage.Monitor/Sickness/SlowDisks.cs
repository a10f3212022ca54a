using System.Numerics;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Core;

namespace Storage.Monitor.Sickness;

/// <summary>Finds devices that stay far slower than their peers, or stall again and again. It sums the OSDs' reports
/// over windows of five seconds, and has <see cref="DevicePeers"/> judge each window. Soft state.</summary>
internal sealed class SlowDisks(MapLeader leader)
{
    private static readonly TimeSpan s_window = TimeSpan.FromSeconds(5);

    private readonly SortedDictionary<(OsdId Osd, DeviceRole Role), DeviceHistory> _devices = [];
    private TimeSpan _windowEnds;

    /// <summary>Leadership begins.</summary>
    public void Clear() => _devices.Clear();

    /// <summary>Takes the report of an OSD that is in the map.</summary>
    public void Record(OsdStatistics statistics, ClusterMap map)
    {
        foreach (DeviceReport report in statistics.Devices)
        {
            if (!_devices.TryGetValue((statistics.Osd, report.Role), out DeviceHistory? device))
            {
                _devices[(statistics.Osd, report.Role)] = device = new DeviceHistory(map.FindOsd(statistics.Osd)!);
            }

            device.Window = report with { Figures = report.Figures.Plus(device.Window?.Figures ?? default) };
        }
    }

    /// <summary>Time passed; called while this monitor leads.</summary>
    public void Tick(ClusterMap map, TimeSpan now)
    {
        if (now < _windowEnds)
        {
            return;
        }

        _windowEnds = now + s_window;
        foreach (((OsdId, DeviceRole) key, DeviceHistory device) in _devices.ToArray())
        {
            // What has made a disk sick must not count against it again once it is back, nor against its replacement.
            if (map.FindOsd(device.Osd)?.Uuid != device.Uuid || (device.IsSick && !map.IsSick(device.Osd)))
            {
                _devices.Remove(key);
            }

            device.IsSick = map.IsSick(device.Osd);
        }

        DeviceHistory[] reported = [.. _devices.Values.Where(device => device.Window is not null)];
        if (leader.Policy.SlowDiskLatency > TimeSpan.Zero)
        {
            foreach (IEnumerable<DeviceHistory> alike in reported.GroupBy(device => KindOf(map, device)))
            {
                var peers = new DevicePeers([.. alike.Select(device => device.Window!.Figures)]);
                foreach (DeviceHistory device in alike.Where(device => !IsBehindOwnData(device)))
                {
                    JudgeStalls(device, peers, now);
                    JudgeLatencies(device, peers, now);
                }
            }
        }

        Array.ForEach(reported, device => device.Window = null);
    }

    /// <summary>Among the newest windows of a history, those that were bad.</summary>
    private static int Count(uint history, int newest) => BitOperations.PopCount(history & ((1u << newest) - 1));

    // A database on a fast device is no peer of one on a hard disk, although both OSDs have the same class.
    private (string? Class, DeviceRole Role, bool IsFast) KindOf(ClusterMap map, DeviceHistory device) =>
        (
            map.Crush.GetDeviceClass(device.Osd.Value),
            device.Window!.Role,
            device.Window.Role == DeviceRole.Database && _devices.ContainsKey((device.Osd, DeviceRole.Journal))
        );

    // The database shares a disk with the journal, and its probes wait in that disk's queue. Only the figures of that
    // disk can tell whether load is the reason.
    private bool IsBehindOwnData(DeviceHistory device) =>
        device.Window!.Role == DeviceRole.Database
        && (
            _devices.GetValueOrDefault((device.Osd, DeviceRole.Journal))
            ?? _devices.GetValueOrDefault((device.Osd, DeviceRole.Data))
        )
            ?.Window
            ?.Figures
            .Busy
            > s_window / 2;

    // One stall below the default timeout touches at most four windows.
    private void JudgeStalls(DeviceHistory device, DevicePeers peers, TimeSpan now)
    {
        DeviceReport window = device.Window!;
        bool stalls = peers.StallsAlone(window.Figures),
            isHung = leader.Statistics.Sick.Find(device.Osd)?.Cause == SickCause.HungDisk;
        device.Stalls = isHung ? 0 : (device.Stalls << 1) | (stalls ? 1u : 0);
        if (stalls && Count(device.Stalls, newest: 24) >= 5)
        {
            leader.Sick.Suspect(device.Osd, SickCause.SlowDisk, SickDiskHealth.DescribeStalls(window), now);
        }
        else if (stalls)
        {
            leader.Sick.Prolong(device.Osd, now);
        }
    }

    private void JudgeLatencies(DeviceHistory device, DevicePeers peers, TimeSpan now)
    {
        DeviceReport window = device.Window!;

        // A database's compactions load its device, and no meter sees them.
        TimeSpan least = leader.Policy.SlowDiskLatency * (window.Role == DeviceRole.Database ? 8 : 1);
        foreach (DeviceRequestKind kind in DeviceFigures.Kinds.Reverse())
        {
            if (window.Figures.Of(kind).Count == 0)
            {
                continue;
            }

            // In an idle cluster only a sick OSD writes, because it probes its disk.
            bool? isSlow = peers.IsSlow(window.Figures, kind, least, out TimeSpan usual);
            if (isSlow is null && window.Figures.Of(kind).Mean >= DevicePeers.LongestService + least)
            {
                leader.Sick.Prolong(device.Osd, now);
            }

            ref uint history = ref device.Slow[(int)kind];
            history = isSlow is null ? history : (history << 1) | (isSlow.Value ? 1u : 0);
            if (isSlow == true && (Count(history, newest: 7) >= 6 || Count(history, newest: 16) >= 10))
            {
                string evidence = SickDiskHealth.DescribeLatency(window, kind, usual);
                leader.Sick.Suspect(device.Osd, SickCause.SlowDisk, evidence, now);
            }
            else if (isSlow == true && Count(history, newest: 3) >= 2)
            {
                leader.Sick.Prolong(device.Osd, now);
            }
        }
    }

    private sealed class DeviceHistory(OsdInfo osd)
    {
        public OsdId Osd => osd.Id;

        public Guid Uuid => osd.Uuid;

        /// <summary>Whether its OSD was sick when the last window ended.</summary>
        public bool IsSick { get; set; }

        /// <summary>The sum of the reports in the present window; null if there was none.</summary>
        public DeviceReport? Window { get; set; }

        /// <summary>A bit for each window, the newest lowest: whether the device stalled in it.</summary>
        public uint Stalls { get; set; }

        /// <summary>By kind of request, a bit for each window that could be judged: whether the device was
        /// slow.</summary>
        public uint[] Slow { get; } = new uint[DeviceFigures.Kinds.Count];
    }
}
