using System.Globalization;
using Storage.Coding;

namespace Storage.Services;

/// <summary>The values of <c>pool set</c>.</summary>
public static class PoolSettings
{
    /// <summary>Turns a value as an operator types it into what the monitors take: a quota becomes a plain number.
    /// </summary>
    /// <exception cref="OperatorException">The setting is a quota, and the value is none.</exception>
    public static string ToMonitors(string key, string value, Action<string>? warn = null) =>
        key switch
        {
            "quota_bytes" => Amount
                .ParseBytes(value, warn, isUsuallySmall: true)
                .ToString(CultureInfo.InvariantCulture),
            "quota_objects" => Amount.ParseCount(value, "objects").ToString(CultureInfo.InvariantCulture),
            _ => value,
        };

    /// <summary>Says what was understood, given the result of <see cref="ToMonitors"/>.</summary>
    public static string Describe(string key, string value) =>
        $"{key} = {(key == "quota_bytes" && value != "0" ? Amount.Bytes(Amount.ParseBytes(value)) : value)}";
}
