using System.Text.Json;
using Storage.EndToEnd.Tests.Kit;
using Storage.Tests.Kit.Tools;

namespace Storage.EndToEnd.Tests;

/// <summary>A single scrape calls nobody. Series are in promtool's notation, with a value each 5 s.</summary>
public sealed class AlertRuleTests
{
    [FactWith("promtool")]
    public async Task AMonitorIsReportedOnceItIsAwayForTwoScrapes()
    {
        await ExpectAsync("MonitorDown", fires: false, Away("1 1 1 1 0", "0 0 0 0 1"));
        await ExpectAsync("MonitorDown", fires: true, Away("1 1 1 0 0", "0 0 0 1 1"));

        static (string, string)[] Away(string inQuorum, string check) =>
            [
                ("""storage_mon_in_quorum{cluster="c",mon="a"}""", inQuorum),
                ("""storage_health_check{cluster="c",code="MON_DOWN"}""", check),
            ];
    }

    [FactWith("promtool")]
    public async Task ADaemonThatKeepsCrashingIsReportedUntilThatIsAcknowledged()
    {
        const string Check = """storage_health_check{cluster="c",code="DAEMON_CRASHING"}""";
        await ExpectAsync("DaemonKeepsCrashing", fires: true, (Check, "0 0 0 0 1"));
        await ExpectAsync("DaemonKeepsCrashing", fires: false, (Check, "0 1 1 1 0"));
    }

    [FactWith("promtool")]
    public async Task PgsAreReportedOnceTheyAreUnavailableForTwoScrapes()
    {
        const string Peered = """storage_pool_pgs_in_state{cluster="c",pool="p",state="peered"}""";
        await ExpectAsync("DataUnavailable", fires: false, (Peered, "0 0 0 0 3"));
        await ExpectAsync("DataUnavailable", fires: true, (Peered, "0 0 0 3 3"));
    }

    [FactWith("promtool")]
    public async Task TheLastCommitsOfADeadOsdDoNotMakeItsDiskSlow()
    {
        (string, string)[] others =
        [
            .. Osd("b", "0+100x4", "0+100x4", "1+0x4"),
            .. Osd("c", "0+100x4", "0+100x4", "1+0x4"),
        ];
        await ExpectAsync(
            "DiskSlow",
            fires: false,
            [.. others, .. Osd("a", "0 100 100 stale", "0 100 110 stale", "1 1 1 0 0")]
        );
        await ExpectAsync("DiskSlow", fires: true, [.. others, .. Osd("a", "0+0x4", "0+10x4", "1+0x4")]);

        static (string, string)[] Osd(string name, string quick, string all, string up) =>
            [
                ($$"""storage_osd_commit_seconds_bucket{cluster="c",instance="{{name}}",le="0.01"}""", quick),
                ($$"""storage_osd_commit_seconds_bucket{cluster="c",instance="{{name}}",le="1"}""", all),
                ($$"""storage_osd_commit_seconds_bucket{cluster="c",instance="{{name}}",le="+Inf"}""", all),
                ($$"""up{job="storage",instance="{{name}}"}""", up),
            ];
    }

    // Whether an alert fires at the fifth scrape.
    private static async Task ExpectAsync(string alert, bool fires, params (string Name, string Values)[] series)
    {
        var question = new
        {
            expr = $$"""count(ALERTS{alertstate="firing",alertname="Storage{{alert}}"}) or vector(0)""",
            eval_time = "20s",
            exp_samples = new[] { new { labels = "{}", value = fires ? 1 : 0 } },
        };
        var test = new
        {
            interval = "5s",
            input_series = series.Select(one => new { series = one.Name, values = one.Values }),
            promql_expr_test = new[] { question },
        };
        string[] rules = [Checkout.PathOf("src/Storage.Observability/Export/alerts.yml")];
        string file = Path.GetTempFileName();
        try
        {
            await File.WriteAllTextAsync(
                file,
                JsonSerializer.Serialize(
                    new
                    {
                        rule_files = rules,
                        evaluation_interval = "5s",
                        tests = new[] { test },
                    }
                )
            );
            (await Tool.RunAsync("promtool", "test", "rules", file)).Expect();
        }
        finally
        {
            File.Delete(file);
        }
    }
}
