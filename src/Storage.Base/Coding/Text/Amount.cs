using System.Globalization;

namespace Storage.Coding;

/// <summary>Sizes, rates and times as people write and read them.</summary>
public static class Amount
{
    private static readonly string[] s_units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];

    /// <summary>Reads <c>4GiB</c>, <c>4G</c>, <c>512M</c>, <c>1.5T</c> or plain bytes. Units are powers of 1024;
    /// <c>GB</c> and the like of 1000.</summary>
    /// <exception cref="OperatorException">It is no size, is negative or is not a whole number of bytes.</exception>
    public static long ParseBytes(string text)
    {
        ReadOnlySpan<char> rest = text.AsSpan().Trim();
        int digits = 0;
        while (digits < rest.Length && (char.IsAsciiDigit(rest[digits]) || rest[digits] == '.'))
        {
            digits++;
        }

        string unit = rest[digits..].Trim().ToString().ToUpperInvariant();
        decimal scale = 1;
        if (unit is not ("" or "B"))
        {
            int power = "KMGTPE".IndexOf(unit[0], StringComparison.Ordinal) + 1;
            decimal step = unit[1..] switch
            {
                "" or "IB" or "I" => 1024,
                "B" => 1000,
                _ => 0,
            };
            if (power == 0 || step == 0)
            {
                throw Malformed(text);
            }

            for (int i = 0; i < power; i++)
            {
                scale *= step;
            }
        }

        if (
            !decimal.TryParse(
                rest[..digits],
                NumberStyles.AllowDecimalPoint,
                CultureInfo.InvariantCulture,
                out decimal number
            )
            || number > long.MaxValue / scale
        )
        {
            throw Malformed(text);
        }

        decimal bytes = number * scale;
        return bytes == decimal.Truncate(bytes)
            ? (long)bytes
            : throw new OperatorException($"'{text}' is not a whole number of bytes.");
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
            : throw new OperatorException($"'{text}' is no number; write for example 0.8.");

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

    private static OperatorException Malformed(string text) =>
        new($"'{text}' is no size; write for example 4GiB, 512M or 1048576.");
}
