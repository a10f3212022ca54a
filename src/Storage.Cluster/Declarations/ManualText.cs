using System.Text.RegularExpressions;

namespace Storage.Cluster;

/// <summary>How a piece of a <see cref="ManualText"/> is shown.</summary>
public enum ManualStyle
{
    /// <summary>As ordinary words.</summary>
    Words,

    /// <summary>As a command or a name that an operator types.</summary>
    Code,

    /// <summary>With emphasis.</summary>
    Strong,
}

/// <summary>A piece of a paragraph.</summary>
/// <param name="Text">Its characters, without markup.</param>
/// <param name="Style">How it is shown.</param>
/// <param name="Target">The page and heading that it links to, below the manual's folder; null if it is no link or
/// leads to its own page.</param>
public readonly record struct ManualSpan(string Text, ManualStyle Style = ManualStyle.Words, string? Target = null);

/// <summary>A text that stands in the manual's reference, and that terminals and the dashboard show too. It is only
/// parsed when it is shown.</summary>
/// <param name="Markdown">As it stands in a page of <c>docs/reference</c>. It may have paragraphs, code spans, strong
/// words, links into the manual, and tables.</param>
public readonly partial record struct ManualText(string Markdown)
{
    /// <summary>The paragraphs, for a reader without Markdown. Each row of a table becomes a paragraph.</summary>
    public IEnumerable<IEnumerable<ManualSpan>> Paragraphs => Markdown.Split("\n\n").SelectMany(Unfold).Select(Parse);

    /// <summary>The other pages that it links to, below the manual's folder.</summary>
    public IEnumerable<string> Links =>
        Paragraphs.SelectMany(spans => spans).Select(span => span.Target).OfType<string>();

    /// <summary>The plain text, with a line for each paragraph. Commands stand in quotes, as in all messages.</summary>
    public override string ToString() =>
        string.Join('\n', Paragraphs.Select(spans => string.Concat(spans.Select(Plain))));

    private static string Plain(ManualSpan span) => span.Style == ManualStyle.Code ? $"'{span.Text}'" : span.Text;

    private static IEnumerable<string> Unfold(string block)
    {
        if (!block.StartsWith('|'))
        {
            return [block.Replace('\n', ' ')];
        }

        // The first row has the headings, and the second one is the rule below them.
        string[][] rows =
        [
            .. block.Split('\n').Select(row => row.Trim('|').Split('|', StringSplitOptions.TrimEntries)),
        ];
        string headings = string.Join(", and ", rows[0]);
        return
        [
            $"{char.ToUpperInvariant(headings[0])}{headings[1..]}:",
            .. rows.Skip(2).Select(row => "- " + string.Join(": ", row)),
        ];
    }

    private static IEnumerable<ManualSpan> Parse(string paragraph) =>
        from Match piece in Piece().Matches(paragraph)
        let text = piece.Groups["text"].Value
        select piece.Groups["target"].Success ? new ManualSpan(text, Target: Resolve(piece.Groups["target"].Value))
        : piece.Groups["code"].Success ? new ManualSpan(text, ManualStyle.Code)
        : piece.Groups["strong"].Success ? new ManualSpan(text, ManualStyle.Strong)
        : new ManualSpan(text);

    private static string? Resolve(string link) =>
        link.StartsWith('#') ? null
        : link.StartsWith("../", StringComparison.Ordinal) ? link[3..]
        : "reference/" + link;

    [GeneratedRegex(
        @"\[(?<text>[^\]]+)\]\((?<target>[^)]+)\)|(?<code>`)(?<text>[^`]+)`|(?<strong>\*\*)(?<text>[^*]+)\*\*"
            + @"|(?<text>.[^\[`*]*)"
    )]
    private static partial Regex Piece();
}
