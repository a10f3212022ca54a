using System.Text.RegularExpressions;
using Storage.Cluster;
using Xunit;

namespace Storage.Observability.Tests;

/// <summary>A rule or a panel that names an unknown health code never shows anything, and nobody would notice.
/// </summary>
public sealed partial class AlertCodeTests
{
    [Fact]
    public void AlertsAndBoardsNameOnlyDeclaredCodes()
    {
        Assert.Contains("OSD_DISK_HUNG", CodesIn(PrometheusFiles.Rules()));
        IEnumerable<string> boards = GrafanaBoards.All.Select(one => Regex.Unescape(one.Board.ToJsonString()));
        Assert.All(boards.Append(PrometheusFiles.Rules()).SelectMany(CodesIn), code =>
            Assert.Null(HealthCodes.Judge(code))
        );
    }

    [Theory]
    [InlineData("storage_health_check{cluster=\"a\",\n code!=\"down\"}", "down")]
    [InlineData("storage_health_check{code=~\"(MON|OSD)_DWON|FULL\"}", "FULL,MON_DWON,OSD_DWON")]
    [InlineData("summary: see OSD_GONE", "OSD_GONE")]
    [InlineData("storage_s3_responses_total{code=~\"5..\"}", "")]
    public void TheCodesOfATextAreFound(string text, string codes) =>
        Assert.Equal(codes, string.Join(',', CodesIn(text).Distinct().Order(StringComparer.Ordinal)));

    private static IEnumerable<string> CodesIn(string text) =>
        from Match named in Named().Matches(text)
        from code in Expand(named.Value)
        select code;

    // "A_(B|C)|D" stands for A_B, A_C and D.
    private static IEnumerable<string> Expand(string pattern) =>
        Choice().Match(pattern) is { Success: true } choice
            ? choice.Groups[1].Value.Split('|').SelectMany(one => Expand(Choice().Replace(pattern, one, 1)))
            : pattern.Split('|');

    // The value of the metric's label, or a word that looks like a code.
    [GeneratedRegex(@"(?<=storage_health_check\{[^}]*\bcode\s*[=!]~?=?\s*"")[^""]+|\b[A-Z]+(_[A-Z]+)+\b")]
    private static partial Regex Named();

    [GeneratedRegex(@"\(([^()]*)\)")]
    private static partial Regex Choice();
}
