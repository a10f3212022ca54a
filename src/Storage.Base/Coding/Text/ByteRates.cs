namespace Storage.Coding;

/// <summary>Bytes a second as people write them. Networks are sold in bits and disks in bytes, so a unit has to tell
/// which it counts.</summary>
public static class ByteRates
{
    /// <summary>Reads a size with or without <c>/s</c>, such as <c>100MiB</c> or <c>100MB/s</c>, or bits, such as
    /// <c>800Mbit</c> or <c>1Gbps</c>.</summary>
    /// <param name="text">What was typed.</param>
    /// <param name="warn">Told of a form that is taken, but may have been meant otherwise.</param>
    /// <returns>Bytes a second, rounded up.</returns>
    /// <exception cref="OperatorException">It is no rate, or may be bits or bytes, as <c>100Mb</c>.</exception>
    public static long Parse(string text, Action<string>? warn = null) => Parse(text, warn, isOfKubernetes: false);

    /// <summary>The same for a parameter of Kubernetes. There <c>100M</c> is a power of 1000 and in commands one of
    /// 1024, so it is refused.</summary>
    /// <exception cref="OperatorException">It is no rate, or can be read in two ways.</exception>
    public static long ParseForKubernetes(string text, Action<string>? warn = null) =>
        Parse(text, warn, isOfKubernetes: true);

    private static long Parse(string text, Action<string>? warn, bool isOfKubernetes)
    {
        if (TypedNumber.Split(text) is not [var number])
        {
            throw Malformed(text);
        }

        string name =
            number.Unit.EndsWith("/s", StringComparison.OrdinalIgnoreCase) ? number.Unit[..^2]
            : number.Unit.EndsWith("bps", StringComparison.OrdinalIgnoreCase) ? number.Unit[..^2]
            : number.Unit;
        var unit = ByteUnit.Of(name);

        // Only "Mbps" is bits for everybody: tc takes "mbps" for bytes.
        bool isBits =
            unit.Rest.ToUpperInvariant() is "BIT" or "BITS"
            || (number.Unit.EndsWith("bps", StringComparison.Ordinal) && (name[0] is 'k' || char.IsUpper(name[0])));
        string stem = number.Digits + unit.FullPrefix;
        if (!isBits && (unit.Rest == "b" || number.Unit.EndsWith("BPS", StringComparison.Ordinal)))
        {
            throw TypedNumber.TwoReadings(text, $"{stem}B for bytes", $"{stem}bit for bits");
        }

        if (unit.IsLetter && isOfKubernetes && number.Value > 0)
        {
            throw TypedNumber.TwoReadings(text, $"{stem}i for powers of 1024", $"{stem}B for powers of 1000");
        }

        long bytes = (
            isBits ? unit.Scale(number.Value / 8)
            : unit.CountsBytes ? unit.Scale(number.Value)
            : null
        ) ?? throw Malformed(text);
        number.WarnOfPoint(warn);
        if (unit.IsLetter && bytes > 0)
        {
            warn?.Invoke(
                $"{TypedNumber.Quote(text)} is {Amount.Bytes(bytes)} a second. Write {stem}iB to say so, or {stem}bit "
                    + "for bits."
            );
        }
        else if (name.Length == 0 && bytes is > 0 and < 1 << 20)
        {
            warn?.Invoke($"a rate without a unit counts bytes a second. If you meant MiB, write {stem}MiB.");
        }

        return bytes;
    }

    private static OperatorException Malformed(string text) =>
        new($"{TypedNumber.Quote(text)} is no rate; write for example 100MiB, 100MB/s or 800Mbit.");
}
