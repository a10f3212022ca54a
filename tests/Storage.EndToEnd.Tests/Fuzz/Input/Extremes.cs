using System.Buffers.Binary;
using System.Globalization;

namespace Storage.Fuzz.Tests.Input;

/// <summary>Random values that favour the ends of ranges. They are never given to a field that holds an address or a
/// file's path: such fields get only what the tests have set up themselves.</summary>
internal sealed class Extremes(int seed) : Random(seed)
{
    private static readonly string[] s_oddNumbers = (
        "NaN Infinity -Infinity 1e308 -1e308 1e-320 0x10 +1 -0 1.5 0.999999999999 18446744073709551615 "
        + "18446744073709551616 99999999999999999999999999999999 \u0663 9999999999999TiB 8EiB 99999999999d 1,2"
    ).Split(' ');

    private static readonly string[] s_pieces =
    [
        .. "a 0 - _ % %00 %zz + = & ; , : \" ' \\ < > ]]> { } {0} ${ ${aws:username} * ? *a ( [ # \u00e9".Split(' '),
        .. " |\t|\n|\r\n|\0|\u0001|\u007f|\u0085|\u0301|\u202e|\ufeff|\ufffd|\uffff|\U0001F600|\U0010FFFF".Split('|'),
    ];

    private static readonly string[] s_times =
    [
        "0001-01-01T00:00:00Z",
        "0001-01-01T00:00:00+14:00",
        "1969-12-31T23:59:59Z",
        "2100-01-01T00:00:00Z",
        "9999-12-31T00:00:00Z",
        "9999-12-31T23:59:59.9999999Z",
        "9999-12-31T23:59:59-14:00",
        "2030-02-30T25:61:61Z",
        "Fri, 31 Dec 9999 23:59:59 GMT",
        "Mon, 01 Jan 0001 00:00:00 GMT",
    ];

    public bool OneIn(int count) => Next(count) == 0;

    public T Pick<T>(params IReadOnlyList<T> choices) => choices[Next(choices.Count)];

    /// <summary>One of the words of a text.</summary>
    public string Word(string words) => Pick(words.Split(' '));

    /// <summary>A small number, the neighbour of a power of two, or one so large that a sum overflows.</summary>
    public long Number() =>
        Next(8) switch
        {
            0 => Next(-2, 3),
            1 => Next(5000),
            2 => Pick<long>(int.MaxValue, int.MinValue, uint.MaxValue, long.MaxValue, long.MinValue, -1),
            3 => Pick<long>(int.MaxValue, uint.MaxValue, long.MaxValue, 0) - Next(5000),
            4 => NextInt64() >> Next(64),
            _ => (1L << Next(64)) + Next(-1, 2),
        };

    /// <summary>The usual number, and one time in <paramref name="oneIn"/> an extreme one.</summary>
    public long Mostly(long usual, int oneIn = 6) =>
        !OneIn(oneIn) ? usual
        : OneIn(4) ? usual + Next(-2, 3)
        : Number();

    /// <summary>The usual text, and one time in <paramref name="oneIn"/> an extreme value.</summary>
    public string Mostly(string usual, int oneIn = 6) => OneIn(oneIn) ? Value(usual) : usual;

    /// <summary>From 0 to <paramref name="longest"/>; each order of magnitude is equally likely.</summary>
    public int Length(int longest)
    {
        int top = (int)Math.Min(1L << Next(int.Log2(longest) + 2), longest);
        return Math.Clamp(OneIn(2) ? top + Next(-1, 2) : Next(top + 1), 0, longest);
    }

    public byte[] Bytes(int length)
    {
        var bytes = new byte[length];
        NextBytes(bytes.AsSpan(0, Math.Min(length, 4099)));
        for (int filled = 4099; filled < length; filled *= 2)
        {
            bytes.AsSpan(0, Math.Min(filled, length - filled)).CopyTo(bytes.AsSpan(filled));
        }

        return bytes;
    }

    public string NumberText() => OneIn(5) ? Pick(s_oddNumbers) : Number().ToString(CultureInfo.InvariantCulture);

    public string Time() => Pick(s_times);

    /// <summary>Empty, long, or of characters that mean something to some parser.</summary>
    public string Text(int longest = 5000)
    {
        string unit = OneIn(3) ? "a" : string.Concat(Enumerable.Range(0, Next(1, 4)).Select(_ => Pick(s_pieces)));
        return string.Concat(Enumerable.Repeat(unit, OneIn(2) ? 1 : Length(longest) / unit.Length));
    }

    /// <summary>An extreme value in place of a usual one: mostly of the same sort.</summary>
    public string Value(string usual) =>
        (Next(5), usual) switch
        {
            (> 0, _) when long.TryParse(usual, out _) => NumberText(),
            (> 0, [_, _, _, _, '-', .., 'Z'] or [.., 'G', 'M', 'T']) => Time(),
            (0, _) => Pick(NumberText(), Time(), ""),
            (1, _) when Ascii(usual) => usual[..Next(usual.Length + 1)],
            (2, _) when Ascii(usual) => usual.Insert(Next(usual.Length + 1), Text()),
            _ => Text(),
        };

    /// <summary>Binary fields cut off, lengthened, or with an extreme number somewhere.</summary>
    /// <param name="bytes">The fields; not changed.</param>
    /// <param name="kept">Bytes at the start that stay.</param>
    public byte[] Damage(byte[] bytes, int kept = 0)
    {
        int at = Next(kept, Math.Max(kept, OneIn(2) ? bytes.Length : Math.Min(bytes.Length, kept + 100)));
        Span<byte> number = stackalloc byte[sizeof(long)];
        BinaryPrimitives.WriteInt64LittleEndian(number, Number());
        number = number[..Math.Min(Pick(1, 2, 4, 8), bytes.Length - at)];
        return Next(5) switch
        {
            0 => bytes[..at],
            1 => [.. bytes, .. Bytes(Length(64))],
            _ => [.. bytes[..at], .. number, .. bytes[(at + number.Length)..]],
        };
    }

    private static bool Ascii(string text) => System.Text.Ascii.IsValid(text);
}
