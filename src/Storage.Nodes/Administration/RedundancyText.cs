using System.Globalization;
using Storage.Cluster;
using Storage.Coding;

namespace Storage.Nodes.Administration;

/// <summary>Reads a pool's redundancy as an operator types it.</summary>
public static class RedundancyText
{
    /// <summary>Reads a number of copies, such as <c>3</c>, or an erasure code, such as <c>4+2</c>.</summary>
    /// <returns>The copies and no code, or 0 and the code.</returns>
    /// <exception cref="OperatorException">The text is neither.</exception>
    public static (uint Copies, StripeLayout? Code) Parse(string text) =>
        StripeLayout.Parse(text) is { } code ? (0, code)
        : uint.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out uint copies) && copies > 0
            ? (copies, null)
        : throw new OperatorException(
            $"--redundancy {text}: give a number of copies, as in 3, or data and parity shards, as in 4+2."
        );
}
