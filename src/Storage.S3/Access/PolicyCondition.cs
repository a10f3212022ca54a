using System.Globalization;
using System.Net;
using System.Text.Json;

namespace Storage.S3.Access;

/// <summary>A condition of a policy's statement: an operator, a key and the values that it is compared with.</summary>
internal sealed class PolicyCondition
{
    private const string IfExists = "IfExists";
    private const string AnyValue = "ForAnyValue:";
    private const string AllValues = "ForAllValues:";

    // What tells callers apart so far that a policy with '*' as its principal is not about everybody.
    private static readonly string[] s_narrow =
    [
        "aws:SourceIp",
        "aws:SourceArn",
        "aws:SourceAccount",
        "aws:PrincipalArn",
        "aws:PrincipalAccount",
        "aws:userid",
        "aws:username",
    ];

    private readonly string _operator;
    private readonly string _key;
    private readonly string[] _values;
    private readonly bool _ifExists;
    private readonly bool _isNegated;
    private readonly bool _forAll;

    private PolicyCondition(string name, string key, string[] values, PolicyKind kind)
    {
        _key = key;
        _values = values;
        _forAll = name.StartsWith(AllValues, StringComparison.OrdinalIgnoreCase);
        name =
            _forAll ? name[AllValues.Length..]
            : name.StartsWith(AnyValue, StringComparison.OrdinalIgnoreCase) ? name[AnyValue.Length..]
            : name;
        _ifExists = name.EndsWith(IfExists, StringComparison.OrdinalIgnoreCase);
        name = (_ifExists ? name[..^IfExists.Length] : name).ToLowerInvariant();
        _isNegated = name.Contains("not", StringComparison.Ordinal);
        _operator = name.Replace("not", "", StringComparison.Ordinal);
        if (!IsKnown(_operator) || (_isNegated && !CanBeNegated(_operator)))
        {
            throw PolicyDocument.Malformed($"there is no condition operator '{name}'");
        }

        if (!RequestFacts.IsKnown(key) && !(kind == PolicyKind.Trust && RequestFacts.IsClaim(key)))
        {
            throw PolicyDocument.Malformed($"there is no condition key '{key}'");
        }

        if (!Array.TrueForAll(values, value => value.Contains("${", StringComparison.Ordinal) || IsValid(value)))
        {
            throw PolicyDocument.Malformed($"a value of '{key}' is none for the operator '{name}'");
        }
    }

    /// <summary>Whether it holds for some callers only.</summary>
    internal bool IsNarrow =>
        !_isNegated
        && !_ifExists
        && s_narrow.Contains(_key, StringComparer.OrdinalIgnoreCase)
        && Array.TrueForAll(_values, value => value is not ("*" or "0.0.0.0/0" or "::/0"));

    internal static PolicyCondition[] ParseAll(JsonElement json, PolicyKind kind) =>
        [
            .. json.EnumerateObject()
                .SelectMany(block =>
                    block
                        .Value.EnumerateObject()
                        .Select(key => new PolicyCondition(block.Name, key.Name, PolicyStatement.Texts(key), kind))
                ),
        ];

    internal bool Holds(RequestFacts facts)
    {
        string[] found = facts.Find(_key);
        if (_operator == "null")
        {
            return _values[0].Equals("true", StringComparison.OrdinalIgnoreCase) == (found.Length == 0);
        }

        if (found.Length == 0)
        {
            return _ifExists || _forAll || _isNegated;
        }

        string[] values = [.. _values.Select(facts.Fill)];
        return _forAll ? Array.TrueForAll(found, Fits)
            : _isNegated ? Array.TrueForAll(found, Fits)
            : Array.Exists(found, Fits);

        bool Fits(string one) => Array.Exists(values, value => Compare(one, value)) != _isNegated;
    }

    private static bool IsKnown(string name) =>
        name
            is "stringequals"
                or "stringequalsignorecase"
                or "stringlike"
                or "arnequals"
                or "arnlike"
                or "numericequals"
                or "numericlessthan"
                or "numericlessthanequals"
                or "numericgreaterthan"
                or "numericgreaterthanequals"
                or "dateequals"
                or "datelessthan"
                or "datelessthanequals"
                or "dategreaterthan"
                or "dategreaterthanequals"
                or "bool"
                or "binaryequals"
                or "ipaddress"
                or "null";

    private static bool CanBeNegated(string name) =>
        name
            is "stringequals"
                or "stringequalsignorecase"
                or "stringlike"
                or "arnequals"
                or "arnlike"
                or "numericequals"
                or "dateequals"
                or "ipaddress";

    private bool IsValid(string value) =>
        _operator switch
        {
            "ipaddress" => NetworkOf(value) is not null,
            "bool" or "null" => bool.TryParse(value, out _),
            _ when _operator.StartsWith("numeric", StringComparison.Ordinal) => Number(value) is not null,
            _ when _operator.StartsWith("date", StringComparison.Ordinal) => Date(value) is not null,
            _ => true,
        };

    private bool Compare(string one, string value) =>
        _operator switch
        {
            "stringequals" or "binaryequals" => one == value,
            "stringequalsignorecase" => one.Equals(value, StringComparison.OrdinalIgnoreCase),
            "stringlike" or "arnequals" or "arnlike" => Wildcard.Matches(value, one),
            "bool" => one.Equals(value, StringComparison.OrdinalIgnoreCase),
            "ipaddress" => IPAddress.TryParse(one, out IPAddress? address)
                && NetworkOf(value) is { } network
                && network.Contains(address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address),
            _ when _operator.StartsWith("date", StringComparison.Ordinal) => InOrder(
                _operator["date".Length..],
                Date(one),
                Date(value)
            ),
            _ => InOrder(_operator["numeric".Length..], Number(one), Number(value)),
        };

    private static bool InOrder<T>(string relation, T? one, T? value)
        where T : struct, IComparable<T> =>
        one is { } left
        && value is { } right
        && left.CompareTo(right) is var order
        && relation switch
        {
            "equals" => order == 0,
            "lessthan" => order < 0,
            "lessthanequals" => order <= 0,
            "greaterthan" => order > 0,
            _ => order >= 0,
        };

    private static decimal? Number(string text) =>
        decimal.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out decimal value) ? value : null;

    private static DateTimeOffset? Date(string text) =>
        long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out long seconds)
        && seconds <= DateTimeOffset.MaxValue.ToUnixTimeSeconds()
            ? DateTimeOffset.FromUnixTimeSeconds(seconds)
        : DateTimeOffset.TryParse(
            text,
            CultureInfo.InvariantCulture,
            DateTimeStyles.AssumeUniversal,
            out DateTimeOffset date
        )
            ? date
        : null;

    private static IPNetwork? NetworkOf(string text)
    {
        int slash = text.IndexOf('/', StringComparison.Ordinal);
        if (!IPAddress.TryParse(slash < 0 ? text : text[..slash], out IPAddress? address))
        {
            return null;
        }

        int bits = address.GetAddressBytes().Length * 8;
        int length = bits;
        if (slash >= 0 && (!int.TryParse(text.AsSpan(slash + 1), NumberStyles.None, null, out length) || length > bits))
        {
            return null;
        }

        // What lies beyond the length counts for nothing; IPNetwork insists on zeroes there.
        byte[] bytes = address.GetAddressBytes();
        for (int bit = length; bit < bits; bit++)
        {
            bytes[bit / 8] &= (byte)~(0x80 >> (bit % 8));
        }

        return new IPNetwork(new IPAddress(bytes), length);
    }
}
