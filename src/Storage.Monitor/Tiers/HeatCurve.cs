using Storage.Messaging;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Tiers;

/// <summary>Which share of a pool's requests its hottest bytes get.</summary>
internal sealed class HeatCurve
{
    /// <summary>With fewer requests, chance alone moves a share by more than about three points.</summary>
    public const int LeastSample = 1000;

    private readonly (double Bytes, double Requests)[] _levels = new (double, double)[HeatBucket.Levels];
    private readonly long _storedBytes;

    // The OSDs estimate the bytes of each level, and their sum may be more than the pool holds.
    private readonly double _scale;

    /// <param name="buckets">Of all OSDs and tiers, in any order.</param>
    /// <param name="storedBytes">What the pool holds; what is in no bucket is cold.</param>
    public HeatCurve(IEnumerable<HeatBucket> buckets, long storedBytes)
    {
        foreach (HeatBucket bucket in buckets)
        {
            _levels[bucket.Level].Bytes += bucket.Bytes;
            _levels[bucket.Level].Requests += bucket.RequestsPerDay;
        }

        _storedBytes = storedBytes;
        _scale = Math.Min(1, storedBytes / Math.Max(1, _levels.Sum(level => level.Bytes)));
        RequestsPerDay = _levels.Sum(level => level.Requests);
    }

    /// <summary>The rate of all requests.</summary>
    public double RequestsPerDay { get; }

    /// <summary>The point of the curve for the hottest bytes. Within a level, all bytes count as equally hot.</summary>
    /// <param name="bytes">From 0; more than the pool holds stands for all.</param>
    public HeatPoint At(double bytes)
    {
        bytes = Math.Min(bytes, _storedBytes);
        double left = bytes;
        double requests = 0;
        for (int level = _levels.Length - 1; level >= 0 && left > 0; level--)
        {
            double size = _levels[level].Bytes * _scale;
            requests += _levels[level].Requests * (size > left ? left / size : 1);
            left -= size;
        }

        return new HeatPoint
        {
            Bytes = (ulong)bytes,
            DataShare = _storedBytes > 0 ? bytes / _storedBytes : 0,
            RequestShare = RequestsPerDay > 0 ? Math.Min(1, requests / RequestsPerDay) : 0,
        };
    }
}
