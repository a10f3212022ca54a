using System.Globalization;

namespace Storage.Coding;

/// <summary>Sizes, rates and times as people write and read them.</summary>
public static class Amount
{
    private static readonly string[] s_units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];

    /// <summary>Reads <c>4GiB</c>, <c>4G</c>, <c>512 Mi</c>, <c>1.1T</c> or plain bytes. Units are powers of 1024;
    /// <c>GB</c> and the like of 1000. A part of a byte is rounded up.</summary>
    /// <param name="text">What was typed.</param>
    /// <param name="warn">Told of a form that is taken, but may have been meant otherwise.</param>
    /// <param name="isUsuallySmall">Sizes below 1 MiB are common here, so one without a unit is no mistake.</param>
    /// <exception cref="OperatorException">It is no size, or can be read in two ways.</exception>
    public static long ParseBytes(string text, Action<string>? warn = null, bool isUsuallySmall = false)
    {
        if (
            TypedNumber.Split(text) is not [var number]
            || ByteUnit.Of(number.Unit) is not { CountsBytes: true } unit
            || unit.Scale(number.Value) is not { } bytes
        )
        {
            throw new OperatorException(
                $"{TypedNumber.Quote(text)} is no size; write for example 4GiB, 512M or 1048576."
            );
        }

        if (unit.Prefix.Length == 0 && bytes != number.Value)
        {
            throw new OperatorException(
                $"{TypedNumber.Quote(text)} is not a whole number of bytes; add a unit, as in {number.Digits}GiB."
            );
        }

        number.WarnOfPoint(warn);
        if (number.Unit.Length == 0 && bytes is > 0 and < 1 << 20 && !isUsuallySmall)
        {
            warn?.Invoke(
                $"a size without a unit counts bytes: '{bytes}' is {bytes} bytes. If you meant MiB, write {bytes}MiB."
            );
        }
        else if (unit.Rest == "b" && char.IsUpper(number.Unit[0]))
        {
            warn?.Invoke(
                $"a size counts bytes, not bits: {TypedNumber.Quote(text)} is {number.Digits}{unit.FullPrefix}B, or "
                    + $"{Bytes(bytes)}."
            );
        }

        return bytes;
    }

    /// <summary>Reads a whole number from 0, such as <c>2000</c>, <c>2k</c> or <c>1.5M</c>.</summary>
    /// <param name="text">What was typed.</param>
    /// <param name="what">What it counts, as in <c>operations</c>; null if the caller says that itself.</param>
    /// <exception cref="OperatorException">It is none, or can be read in two ways.</exception>
    public static long ParseCount(string text, string? what = null)
    {
        if (TypedNumber.Split(text) is [{ Unit: "" or "k" or "K" or "M", Value: <= long.MaxValue } number])
        {
            if (number is { MayBeThousands: true, Unit: "" })
            {
                throw TypedNumber.TwoReadings(
                    text,
                    $"{number.Digits.Replace(".", "", StringComparison.Ordinal)} if the point groups thousands",
                    $"{TypedNumber.WithoutZeroes(number.Digits)} if it is the decimal sign"
                );
            }

            decimal count =
                number.Value
                * number.Unit switch
                {
                    "" => 1,
                    "M" => 1_000_000,
                    _ => 1000,
                };
            if (count <= long.MaxValue && decimal.IsInteger(count))
            {
                return (long)count;
            }
        }

        throw new OperatorException(
            TypedNumber.Quote(text)
                + (what is null ? " is no whole number." : $" is no number of {what}; write for example 20 or 5k.")
        );
    }

    /// <summary>Reads a number such as 0.8; a comma does not pass for anything, though some countries write
    /// 0,8.</summary>
    /// <exception cref="OperatorException">It is no number.</exception>
    public static double ParseNumber(string text) =>
        double.TryParse(
            text,
            NumberStyles.AllowLeadingSign | NumberStyles.AllowDecimalPoint | NumberStyles.AllowExponent,
            CultureInfo.InvariantCulture,
            out double number
        ) && double.IsFinite(number)
            ? number
            : throw new OperatorException($"{TypedNumber.Quote(text)} is no number; write for example 0.8.");

    /// <summary>Bytes with three or four digits and a unit.</summary>
    public static string Bytes(double bytes)
    {
        int unit = 0;
        while (Math.Abs(bytes) >= 1024 && unit < s_units.Length - 1)
        {
            bytes /= 1024;
            unit++;
        }

        string format =
            unit == 0 || bytes >= 100 || bytes == Math.Truncate(bytes) ? "0"
            : bytes >= 10 ? "0.0"
            : "0.00";
        return string.Create(
            CultureInfo.InvariantCulture,
            $"{bytes.ToString(format, CultureInfo.InvariantCulture)} {s_units[unit]}"
        );
    }

    /// <summary>A count with thousands kept apart.</summary>
    public static string Count(double count) => count.ToString("#,0", CultureInfo.InvariantCulture);

    /// <summary>A part in percent, without the sign; a dash if there is no whole.</summary>
    public static string Percent(ulong part, ulong whole) =>
        whole == 0 ? "-" : (100.0 * part / whole).ToString("0.00", CultureInfo.InvariantCulture);

    /// <summary>A share from 0 to 1 in percent, with the sign.</summary>
    public static string Share(double share) => string.Create(CultureInfo.InvariantCulture, $"{share * 100:0.#} %");

    /// <summary>A moment, by the clock on this machine's wall.</summary>
    public static string LocalTime(long unixMilliseconds) =>
        DateTimeOffset
            .FromUnixTimeMilliseconds(unixMilliseconds)
            .ToLocalTime()
            .ToString("yyyy-MM-dd HH:mm:ss", CultureInfo.InvariantCulture);

    /// <summary>Local time to the minute, with the date unless it is today.</summary>
    public static string ShortTime(long unixMilliseconds)
    {
        DateTime time = DateTimeOffset.FromUnixTimeMilliseconds(unixMilliseconds).LocalDateTime;
        return time.ToString(time.Date == DateTime.Today ? "HH:mm" : "yyyy-MM-dd HH:mm", CultureInfo.InvariantCulture);
    }
}
