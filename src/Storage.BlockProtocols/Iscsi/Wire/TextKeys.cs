using System.Globalization;
using System.Text;
using System.Text.Unicode;

namespace Storage.Iscsi;

/// <summary>Collects the text of a login or text request, which may come in several PDUs, and splits it into keys and
/// values (RFC 7143 §6.1). Its methods throw <see cref="IscsiProtocolException"/>.</summary>
internal sealed class TextKeys
{
    /// <summary>Bytes of one request's text.</summary>
    public const int LongestText = 32 << 10;

    private const int LongestKey = 63;

    private byte[] _text = [];

    public static byte[] Encode(IEnumerable<(string Key, string Value)> pairs) =>
        Encoding.UTF8.GetBytes(string.Concat(pairs.Select(pair => $"{pair.Key}={pair.Value}\0")));

    /// <summary>Reads a decimal or hexadecimal number; null if the text is none.</summary>
    public static uint? Number(string text) =>
        text.StartsWith("0x", StringComparison.OrdinalIgnoreCase)
            ? uint.TryParse(text.AsSpan(2), NumberStyles.AllowHexSpecifier, null, out uint hex)
                ? hex
                : null
            : uint.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out uint number)
                ? number
                : null;

    /// <summary>Reads a binary value in hexadecimal or Base64; null if the text is none.</summary>
    public static byte[]? Binary(string text)
    {
        if (text is ['0', 'x' or 'X', _, ..] && text[2..] is var digits && digits.All(char.IsAsciiHexDigit))
        {
            return Convert.FromHexString(digits.Length % 2 == 0 ? digits : "0" + digits);
        }

        byte[] bytes = new byte[text.Length];
        return text is ['0', 'b' or 'B', _, ..] && Convert.TryFromBase64Chars(text.AsSpan(2), bytes, out int length)
            ? bytes[..length]
            : null;
    }

    public static IscsiProtocolException TooLong() => new($"a request has more than {LongestText} bytes of text");

    public void Append(ReadOnlySpan<byte> part) =>
        _text = _text.Length + part.Length <= LongestText ? [.. _text, .. part] : throw TooLong();

    /// <summary>Forgets what was collected.</summary>
    public void Clear() => _text = [];

    /// <summary>Splits and forgets what was collected. No key or value has a control character, so all may be logged.
    /// </summary>
    public OrderedDictionary<string, string> Take()
    {
        byte[] text = _text;
        Clear();
        if (!Utf8.IsValid(text))
        {
            throw new IscsiProtocolException("the text of a request is not UTF-8");
        }

        var pairs = new OrderedDictionary<string, string>();
        foreach (string pair in Encoding.UTF8.GetString(text).Split('\0', StringSplitOptions.RemoveEmptyEntries))
        {
            int equals = pair.IndexOf('=', StringComparison.Ordinal);
            if (equals is < 1 or > LongestKey || pair.Any(char.IsControl))
            {
                throw new IscsiProtocolException("the text of a request is no list of KEY=VALUE");
            }

            if (!pairs.TryAdd(pair[..equals], pair[(equals + 1)..]))
            {
                throw new IscsiProtocolException($"a request has the key {pair[..equals]} twice");
            }
        }

        return pairs;
    }
}
