using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Observability.Tests;

public sealed class AlertHistoryTests
{
    [Fact]
    public void AnAlertKeepsItsWorstStateAndBeginsAnewAfterItsEnd()
    {
        var history = new AlertHistory();
        history.Add([Check("OSD_DOWN", HealthStatus.Warn, "one")], At(1));
        history.Add([Check("OSD_DOWN", HealthStatus.Err, "three")], At(2));
        history.Add([Check("OSD_DOWN", HealthStatus.Warn, "one")], At(3));
        history.Add([], At(4));
        history.Add([Check("OSD_DOWN", HealthStatus.Warn, "two")], At(5));

        Assert.Equal(
            new PastAlert[]
            {
                new("OSD_DOWN", HealthStatus.Err, "three", At(1), At(4)),
                new("OSD_DOWN", HealthStatus.Warn, "two", At(5), null),
            },
            history.All
        );
    }

    [Fact]
    public void ACheckThatComesAndGoesPushesOutNoAlertThatLasts()
    {
        var history = new AlertHistory();
        HealthCheck lasting = Check("MON_DOWN", HealthStatus.Warn, "");
        for (int second = 0; second < 1000; second += 2)
        {
            history.Add([lasting, Check("SLOW_OPS", HealthStatus.Warn, "")], At(second));
            history.Add([lasting], At(second + 1));
        }

        Assert.Equal(AlertHistory.MostEnded + 1, history.All.Count);
        Assert.Equal(("MON_DOWN", At(0), At(998)), (history.All[0].Code, history.All[0].Began, history.All[^1].Began));
    }

    private static DateTimeOffset At(int second) => DateTimeOffset.FromUnixTimeSeconds(second);

    private static HealthCheck Check(string code, HealthStatus severity, string summary) =>
        new()
        {
            Code = code,
            Severity = severity,
            Summary = summary,
        };
}
