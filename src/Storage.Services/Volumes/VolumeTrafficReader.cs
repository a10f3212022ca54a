using Storage.Block;
using Storage.Contracts;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Reads what gateways report about the use of volumes.</summary>
internal static class VolumeTrafficReader
{
    // Gateways report once a second.
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(1.2);

    /// <summary>Lists what happens at the moment, the busiest volume first. If there are reports, it reads them twice,
    /// because a dead gateway's last report stays and can be told only by not changing.</summary>
    public static async Task<List<VolumeTraffic>> ReadAsync(
        VolumeStore store,
        string pool,
        Func<VolumeActivity, bool> isWanted,
        CancellationToken cancellation
    )
    {
        HashSet<(ulong, ulong)> before = [.. (await ListAsync()).Select(entry => (entry.Session, entry.Reports))];
        if (before.Count == 0)
        {
            return [];
        }

        await Task.Delay(s_interval, store.Time, cancellation);
        return
        [
            .. (await ListAsync())
                .Where(entry => !before.Contains((entry.Session, entry.Reports)))
                .OrderByDescending(entry => entry.Counts.Reads + entry.Counts.Writes)
                .Select(Describe),
        ];

        async Task<IEnumerable<VolumeActivity>> ListAsync() =>
            (await store.Settings.ListActivityAsync(pool, cancellation)).Where(isWanted);
    }

    private static VolumeTraffic Describe(VolumeActivity entry)
    {
        LoadCounts counts = entry.Counts;
        double seconds = Math.Max(entry.Period.TotalSeconds, 0.001);
        return new VolumeTraffic
        {
            Volume = entry.Volume,
            Gateway = entry.Gateway,
            PeriodMs = entry.Period.TotalMilliseconds,
            ReadsPerSecond = counts.Reads / seconds,
            WritesPerSecond = counts.Writes / seconds,
            ReadBytesPerSecond = counts.ReadBytes / seconds,
            WriteBytesPerSecond = counts.WriteBytes / seconds,
            ReadLatencyMs = MeanMilliseconds(counts.ReadTime, counts.Reads),
            WriteLatencyMs = MeanMilliseconds(counts.WriteTime, counts.Writes),
            HeldBackMs = MeanMilliseconds(counts.HeldBack, counts.Reads + counts.Writes),
        };
    }

    private static double MeanMilliseconds(TimeSpan time, long count) =>
        count == 0 ? 0 : time.TotalMilliseconds / count;
}
