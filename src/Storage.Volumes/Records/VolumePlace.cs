using System.Globalization;

namespace Storage.Volumes;

/// <summary>Where a volume is. Headers store it as the text <c>.moved/POOL/ID</c>.</summary>
/// <param name="PoolId">The pool.</param>
/// <param name="Id">The volume's id there.</param>
public sealed record VolumePlace(long PoolId, string Id)
{
    private const string Mark = ".moved/";

    /// <summary>As a moved volume's header holds it.</summary>
    public override string ToString() => string.Create(CultureInfo.InvariantCulture, $"{Mark}{PoolId}/{Id}");

    /// <returns>Null if the text is something else.</returns>
    internal static VolumePlace? Parse(string? text) =>
        text is not null
        && text.StartsWith(Mark, StringComparison.Ordinal)
        && text[Mark.Length..].Split('/') is [string pool, string id]
        && long.TryParse(pool, NumberStyles.None, CultureInfo.InvariantCulture, out long number)
            ? new VolumePlace(number, id)
            : null;
}
