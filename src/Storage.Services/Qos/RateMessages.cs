using Storage.Contracts;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Translates between the limits that headers keep and those in requests and results.</summary>
internal static class RateMessages
{
    // Headers keep whole milliseconds, and cannot be read if a burst has none.
    private const double ShortestBurstSeconds = 0.1;

    public static Rates Describe(VolumeLimits limits) =>
        new()
        {
            Iops = Describe(limits[LimitKind.Operations]),
            ReadIops = Describe(limits[LimitKind.ReadOperations]),
            WriteIops = Describe(limits[LimitKind.WriteOperations]),
            Bandwidth = Describe(limits[LimitKind.Bytes]),
            ReadBandwidth = Describe(limits[LimitKind.ReadBytes]),
            WriteBandwidth = Describe(limits[LimitKind.WriteBytes]),
        };

    /// <summary>Applies what a request gives to some limits.</summary>
    /// <param name="limits">The limits so far.</param>
    /// <param name="rates">The rates that change; null for none.</param>
    /// <param name="operationBytes">The new size of an operation; null if it stays.</param>
    /// <exception cref="IOException">A number is out of range.</exception>
    public static VolumeLimits Change(VolumeLimits limits, Rates? rates, long? operationBytes)
    {
        (LimitKind, Rate?)[] given =
        [
            (LimitKind.Operations, rates?.Iops),
            (LimitKind.ReadOperations, rates?.ReadIops),
            (LimitKind.WriteOperations, rates?.WriteIops),
            (LimitKind.Bytes, rates?.Bandwidth),
            (LimitKind.ReadBytes, rates?.ReadBandwidth),
            (LimitKind.WriteBytes, rates?.WriteBandwidth),
        ];
        foreach ((LimitKind kind, Rate? rate) in given)
        {
            limits = rate is null ? limits : limits.With(kind, LimitOf(rate));
        }

        return operationBytes is { } bytes ? limits.WithOperationBytes(bytes) : limits;
    }

    private static RateLimit LimitOf(Rate rate) =>
        rate.BurstSeconds == 0
        || (rate.BurstSeconds >= ShortestBurstSeconds && rate.BurstSeconds <= RateLimit.LongestBurst.TotalSeconds)
            ? new RateLimit(rate.PerSecond, rate.Burst, TimeSpan.FromMilliseconds(Math.Round(rate.BurstSeconds * 1000)))
            : throw new ServiceException(ErrorCode.Invalid, "burst_seconds is 0.1 to 86400, or 0 without a burst");

    private static Rate? Describe(RateLimit limit) =>
        limit.IsSet
            ? new Rate
            {
                PerSecond = limit.PerSecond,
                Burst = limit.Burst,
                BurstSeconds = limit.BurstLength.TotalSeconds,
            }
            : null;
}
