namespace Storage.Dashboard;

/// <summary>A volume's load at one moment.</summary>
internal readonly record struct VolumeSample(long UnixSeconds, VolumeLoad Load);

/// <summary>The load of the busiest volumes during the last day. Safe for concurrent use.</summary>
internal sealed class VolumeHistory
{
    /// <summary>How many volumes a measurement keeps.</summary>
    public const int MostVolumes = 200;

    private const long FineSeconds = 3600;
    private const long CoarseSeconds = 24 * 3600;
    private const long CoarseStep = 300;

    private readonly Lock _lock = new();
    private readonly List<Measurement> _fine = [];
    private readonly List<Measurement> _coarse = [];

    /// <summary>The time between two measurements.</summary>
    public static TimeSpan Interval { get; } = TimeSpan.FromSeconds(15);

    /// <summary>Takes the loads of all volumes in use.</summary>
    public void Add(long unixSeconds, IReadOnlyDictionary<string, VolumeLoad> loads)
    {
        var kept = new Measurement(
            unixSeconds,
            loads.OrderByDescending(one => one.Value.Requests).Take(MostVolumes).ToDictionary(),
            IsWhole: loads.Values.Count(load => load.Requests > 0) <= MostVolumes
        );
        lock (_lock)
        {
            _fine.RemoveAll(old => Math.Abs(unixSeconds - old.UnixSeconds) >= FineSeconds);
            _coarse.RemoveAll(old => Math.Abs(unixSeconds - old.UnixSeconds) >= CoarseSeconds);
            _fine.Add(kept);
            if (_coarse is not [.., var last] || Math.Abs(unixSeconds - last.UnixSeconds) >= CoarseStep)
            {
                _coarse.Add(kept);
            }
        }
    }

    /// <summary>A volume's samples for a graph of some seconds. There is none where busier volumes took its place.
    /// </summary>
    public VolumeSample[] Of(string volume, long seconds)
    {
        lock (_lock)
        {
            return
            [
                .. from one in seconds <= FineSeconds ? _fine : _coarse
                where one.IsWhole || one.Loads.ContainsKey(volume)
                select new VolumeSample(one.UnixSeconds, one.Loads.GetValueOrDefault(volume)),
            ];
        }
    }

    private sealed record Measurement(long UnixSeconds, Dictionary<string, VolumeLoad> Loads, bool IsWhole);
}
