using System.Globalization;
using Storage.Coding;

namespace Storage.Services;

/// <summary>The values of <c>pool set</c>.</summary>
public static class PoolSettings
{
    /// <summary>Turns a value as an operator types it into what the monitors take: a size becomes bytes.</summary>
    /// <exception cref="OperatorException">The setting takes a size, and the value is none.</exception>
    public static string ToMonitors(string key, string value) =>
        key == "quota_bytes" ? Amount.ParseBytes(value).ToString(CultureInfo.InvariantCulture) : value;
}
