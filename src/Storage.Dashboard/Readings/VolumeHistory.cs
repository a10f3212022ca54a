namespace Storage.Dashboard;

/// <summary>A volume's mean load during the time that ends at a moment.</summary>
internal readonly record struct VolumeSample(long UnixSeconds, VolumeLoad Load);

/// <summary>The load of each volume during the last day, in about 2 KiB for a volume that was in use, and nothing for
/// any other. Figures are kept to 0.4 %. Safe for concurrent use.</summary>
internal sealed class VolumeHistory
{
    /// <summary>How many volumes have a history. Further ones wait until others have idled for a day.</summary>
    public const int MostVolumes = 16_384;

    private const int Figures = 4;

    // Each is a ring of slots. A slot has the means of the measurements of so many seconds.
    private static readonly Ring[] s_rings = [new(0, 15, 40, 0), new(1, 60, 60, 40), new(2, 600, 144, 100)];
    private static readonly int s_slots = s_rings.Sum(ring => ring.Slots);

    private readonly Lock _lock = new();
    private readonly Dictionary<string, Series> _volumes = [];
    private readonly (long Last, int Count)[] _measured = new (long, int)[s_slots];
    private long _latest;
    private long _incompleteAt = long.MinValue;

    /// <summary>The time between two measurements.</summary>
    public static TimeSpan Interval { get; } = TimeSpan.FromSeconds(15);

    /// <summary>Takes the loads of all volumes in use.</summary>
    public void Add(long unixSeconds, IReadOnlyDictionary<string, VolumeLoad> loads)
    {
        lock (_lock)
        {
            _latest = unixSeconds;
            Admit(loads);
            foreach (Ring ring in s_rings)
            {
                int slot = ring.First + (int)(unixSeconds / ring.Step % ring.Slots);
                (long last, int before) = _measured[slot];
                int count = last / ring.Step == unixSeconds / ring.Step ? before + 1 : 1;
                _measured[slot] = (unixSeconds, count);
                foreach ((string name, Series series) in _volumes)
                {
                    series.Add(ring.Number, slot, count, loads.GetValueOrDefault(name));
                }
            }
        }
    }

    /// <summary>A volume's samples for a graph of some seconds, the oldest first. There is none for a time of which
    /// nothing is known.</summary>
    public VolumeSample[] Of(string volume, long seconds)
    {
        Ring ring = s_rings.FirstOrDefault(one => one.Seconds >= seconds, s_rings[^1]);
        lock (_lock)
        {
            Series? series = _volumes.GetValueOrDefault(volume);
            long unknownUntil = series?.UnknownUntil ?? _incompleteAt;
            return
            [
                .. from slot in Enumerable.Range(ring.First, ring.Slots)
                let at = _measured[slot].Last
                where _measured[slot].Count > 0 && at > unknownUntil && at <= _latest && at > _latest - ring.Seconds
                orderby at
                select new VolumeSample(at, series?.Read(slot) ?? default),
            ];
        }
    }

    private void Admit(IReadOnlyDictionary<string, VolumeLoad> loads)
    {
        foreach ((string name, Series series) in _volumes)
        {
            if (Math.Abs(_latest - series.BusyAt) > s_rings[^1].Seconds)
            {
                _volumes.Remove(name);
            }
        }

        long unknownUntil = _incompleteAt = Math.Min(_incompleteAt, _latest - 1); // a clock may have been set back
        foreach (string name in loads.Where(one => one.Value.Requests > 0).Select(one => one.Key))
        {
            if (!_volumes.TryGetValue(name, out Series? series) && _volumes.Count >= MostVolumes)
            {
                _incompleteAt = _latest;
                continue;
            }

            (series ?? (_volumes[name] = new Series(unknownUntil))).BusyAt = _latest;
        }
    }

    private sealed record Ring(int Number, int Step, int Slots, int First)
    {
        public int Seconds => Step * Slots;
    }

    private sealed class Series(long unknownUntil)
    {
        private readonly ushort[] _means = new ushort[s_slots * Figures]; // the upper halves of floats
        private readonly float[] _sums = new float[s_rings.Length * Figures]; // of each ring's present slot

        public long UnknownUntil => unknownUntil;

        public long BusyAt { get; set; }

        // The latency is summed up as the time of all requests, so that idle moments do not lower its mean.
        public void Add(int ring, int slot, int count, VolumeLoad load)
        {
            ReadOnlySpan<double> figures = [load.Reads, load.Writes, load.Bytes, load.LatencySeconds * load.Requests];
            for (int i = 0; i < Figures; i++)
            {
                ref float sum = ref _sums[(ring * Figures) + i];
                sum = (count == 1 ? 0 : sum) + (float)figures[i];
                _means[(slot * Figures) + i] = (ushort)((BitConverter.SingleToUInt32Bits(sum / count) + 0x8000) >> 16);
            }
        }

        public VolumeLoad Read(int slot)
        {
            double requests = Mean(0) + Mean(1);
            return new(Mean(0), Mean(1), Mean(2), requests > 0 ? Mean(3) / requests : 0);

            double Mean(int figure) => BitConverter.UInt32BitsToSingle((uint)_means[(slot * Figures) + figure] << 16);
        }
    }
}
