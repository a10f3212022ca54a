using System.Globalization;
using Storage.Cluster;

namespace Storage.Simulation.Running;

/// <summary>The redundancy of a tier.</summary>
/// <param name="Size">Copies of each object, or shards.</param>
/// <param name="Layout">The erasure code; null for copies.</param>
public sealed record TierShape(int Size, StripeLayout? Layout)
{
    /// <summary>Reads a number of copies, or a code such as <c>4+2</c>. Codes get the smallest stripe unit.</summary>
    /// <param name="text">The text.</param>
    /// <returns>The redundancy.</returns>
    /// <exception cref="FormatException">The text is neither.</exception>
    public static TierShape Parse(string text) =>
        int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out int copies) && copies > 0
            ? new(copies, null)
        : StripeLayout.Parse(text) is { IsValid: true } code
            ? new(code.Shards, code with { UnitBytes = StripeLayout.BlockBytes })
        : throw new FormatException($"'{text}' is no tier: write a number of copies, or a code such as 4+2");

    /// <inheritdoc/>
    public override string ToString() => Layout?.ToString() ?? Size.ToString(CultureInfo.InvariantCulture);
}
