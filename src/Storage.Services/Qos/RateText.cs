using System.Globalization;
using Storage.Coding;
using Storage.Contracts;

namespace Storage.Services;

/// <summary>A limit as users type it: RATE, RATE:BURST, RATE:BURST:TIME or <see cref="None"/>.</summary>
public static class RateText
{
    /// <summary>Lifts a limit.</summary>
    public const string None = "none";

    /// <summary>Writes a limit so that <see cref="Parse"/> reads it exactly; null is no limit.</summary>
    public static string Of(Rate? rate, bool countsBytes)
    {
        return rate is not { PerSecond: > 0 } ? None
            : rate.Burst == 0 ? Number(rate.PerSecond)
            : string.Create(
                CultureInfo.InvariantCulture,
                $"{Number(rate.PerSecond)}:{Number(rate.Burst)}:{rate.BurstSeconds}s"
            );

        string Number(long count) =>
            !countsBytes ? $"{count}"
            : count % (1 << 20) == 0 ? $"{count >> 20}MiB"
            : $"{count}B";
    }

    /// <summary>Reads a limit of bytes or of operations a second.</summary>
    /// <exception cref="OperatorException">The text is no limit.</exception>
    public static Rate Parse(string text, bool countsBytes, Action<string> warn)
    {
        if (text == None)
        {
            return new Rate();
        }

        string[] parts = text.Split(':');
        if (parts.Length > 3)
        {
            throw new OperatorException($"'{text}' is no limit; write for example 2000 or 2000:8000:60s.");
        }

        var rate = new Rate { PerSecond = Number(parts[0]) };
        if (rate.PerSecond == 0)
        {
            throw new OperatorException($"a limit of 0 would stop the volume; '{None}' lifts a limit.");
        }

        if (parts.Length > 1)
        {
            rate.Burst = Number(parts[1]);
            rate.BurstSeconds =
                parts.Length < 3
                    ? 1
                    : Durations
                        .Parse(parts[2], TimeSpan.FromMilliseconds(100), TimeSpan.FromDays(1), warn: warn)
                        .TotalSeconds;
        }

        return rate;

        long Number(string part) => countsBytes ? ByteRates.Parse(part, warn) : Amount.ParseCount(part, "operations");
    }
}
