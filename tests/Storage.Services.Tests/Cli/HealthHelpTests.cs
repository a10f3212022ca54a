using Microsoft.AspNetCore.Components;
using Microsoft.AspNetCore.Components.Web;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.Cli.Admin;
using Storage.Cluster;
using Storage.Coding;
using Storage.Dashboard.Parts;
using Storage.Nodes.Results;
using Xunit;

namespace Storage.Cli.Tests;

/// <summary>What a terminal and the dashboard make of the declarations of health codes and settings.</summary>
public sealed class HealthHelpTests
{
    [Fact]
    public void ACodeIsExplainedInPlainTextWithItsPages()
    {
        ExplainedHealthCode row = Assert.Single(HealthHelpCommand.Explain("pg_damaged"));

        Assert.Equal(("PG_DAMAGED", "Data", "HEALTH_ERR"), (row.Code, row.Group, row.Severity));
        Assert.StartsWith("A scrub has found copies that differ", row.Meaning);
        Assert.Contains("'storage pg repair PG' replaces", row.Remedy);
        Assert.Collection(
            row.Manual,
            page => Assert.EndsWith("docs/reference/health.md#pg_damaged", page),
            page => Assert.EndsWith("docs/operate/damaged-data.md", page)
        );
    }

    [Fact]
    public void AMistypedCodeGetsTheNearestOne() =>
        Assert.Equal(
            "there is no health check 'OSD_DWN'; did you mean 'OSD_DOWN'?",
            Assert.Throws<OperatorException>(() => HealthHelpCommand.Explain("OSD_DWN")).Message
        );

    [Fact]
    public void EveryDeclarationHasItsTextsAndNoMarkupReachesATerminal() =>
        Assert.All(
            HealthHelpCommand
                .Explain("")
                .SelectMany(row => new[] { row.Meaning, row.Remedy })
                .Concat(KnownSettings.All.Select(setting => setting.Meaning.ToString())),
            text => Assert.DoesNotMatch(@"^$|`|\*\*|\]\(|\|", text)
        );

    [Theory]
    [InlineData("Run `a [b]`,\nor **wait**.\n\nSee [this](../a.md#b).", "Run 'a [b]', or wait.\nSee this.")]
    [InlineData("2 * 3 [or so] `", "2 * 3 [or so] `")]
    [InlineData("| links | effect |\n|---|---|\n| of `a` | None. |", "Links, and effect:\n- of 'a': None.")]
    public void MarkdownBecomesPlainText(string markdown, string plain) =>
        Assert.Equal(plain, new ManualText(markdown).ToString());

    [Fact]
    public void LinksAreGivenFromTheManualsFolder() =>
        Assert.Equal(["use/a.md#b", "reference/c.md"], new ManualText("[a](../use/a.md#b) [c](c.md) [d](#d)").Links);

    [Fact]
    public async Task TheDashboardShowsMeaningAndRemedyOfTheCodesThatItKnows()
    {
        string html = await RenderAsync("PG_AVAILABILITY");

        Assert.Contains("so <b>clients wait</b>. This is normal", html);
        Assert.Contains("<code>storage pg query PG</code> names the OSDs", html);
        Assert.Contains("operate/pools.md#while-osds-are-down", html);
        Assert.Empty((await RenderAsync("OF_A_LATER_RELEASE")).Trim());
    }

    private static async Task<string> RenderAsync(string code)
    {
        await using ServiceProvider services = new ServiceCollection().BuildServiceProvider();
        await using var renderer = new HtmlRenderer(services, NullLoggerFactory.Instance);
        var parameters = ParameterView.FromDictionary(new Dictionary<string, object?> { ["Code"] = code });
        return await renderer.Dispatcher.InvokeAsync(async () =>
            (await renderer.RenderComponentAsync<CodeHelp>(parameters)).ToHtmlString()
        );
    }
}
