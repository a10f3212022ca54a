using System.Globalization;

namespace Storage.Volumes;

/// <summary>
/// What a stream of changes says of its snapshots beyond their names. It is a line of text, <c>.storage to=ID from=ID
/// sample=HEX result=HEX encrypted=1 share=1</c>, which no snapshot can be called. Readers pass over unknown words.
/// </summary>
/// <param name="To">The snapshot that the stream holds, as <see cref="SnapshotOrigins.Identify"/> names it.</param>
/// <param name="IsEncrypted">The volume's data is a LUKS2 container that gateways open.</param>
internal sealed record DiffNote(string To, bool IsEncrypted)
{
    private const string Mark = ".storage ";
    private const int LongestIdentity = 128;

    /// <summary>The volume is a share.</summary>
    public bool IsShare { get; init; }

    /// <summary>The snapshot that the stream builds on; null if it has all data.</summary>
    public string? From { get; init; }

    /// <summary>The <see cref="VolumeSample"/> of <see cref="From"/>.</summary>
    public uint? FromSample { get; init; }

    /// <summary>The <see cref="VolumeSample"/> of <see cref="To"/>, in a stream that continues another: no checksum
    /// covers the part that came before the cut.</summary>
    public uint? ToSample { get; init; }

    /// <summary>Reads what <see cref="ToString"/> gave.</summary>
    /// <returns>Null if the text is no note.</returns>
    public static DiffNote? TryParse(string text)
    {
        if (!text.StartsWith(Mark, StringComparison.Ordinal))
        {
            return null;
        }

        string[] words = text.Split(' ');
        return Find("to=") is not { } to
            ? null
            : new DiffNote(to, Find("encrypted=") == "1")
            {
                IsShare = Find("share=") == "1",
                From = Find("from="),
                FromSample = FindSample("sample="),
                ToSample = FindSample("result="),
            };

        uint? FindSample(string key) =>
            uint.TryParse(Find(key), NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out uint sample)
                ? sample
                : null;

        string? Find(string key) =>
            Array.Find(words, word => word.StartsWith(key, StringComparison.Ordinal))?[key.Length..]
                is { Length: > 0 and <= LongestIdentity } value
                ? value
                : null;
    }

    /// <inheritdoc/>
    public override string ToString() =>
        $"{Mark}to={To}"
        + (From is null ? "" : string.Create(CultureInfo.InvariantCulture, $" from={From} sample={FromSample:x8}"))
        + (ToSample is null ? "" : string.Create(CultureInfo.InvariantCulture, $" result={ToSample:x8}"))
        + (IsEncrypted ? " encrypted=1" : "")
        + (IsShare ? " share=1" : "");
}
