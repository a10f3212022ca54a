using Storage.Dashboard;
using Storage.Observability;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Cli.Tests;

public sealed class DashboardVerdictTests
{
    [Fact]
    public void AMutedFailureDoesNotLookLikeAHealthyCluster()
    {
        var status = new StatusReply { Health = HealthStatus.Ok };
        Assert.Equal(("good", "Healthy"), VerdictOf(status));

        status.Checks.Add(new HealthCheck { Code = "OSD_DOWN", Muted = true });
        status.Checks.Add(new HealthCheck { Code = "PG_DEGRADED", Muted = true });
        status.Causes.Add(
            new HealthCause
            {
                Id = "osd.2",
                Muted = true,
                Codes = { "OSD_DOWN", "PG_DEGRADED" },
            }
        );

        Assert.Equal(("", "Healthy, 1 muted"), VerdictOf(status));
    }

    private static (string, string) VerdictOf(StatusReply status) =>
        new ClusterState(new ClusterPicture(status, [], []), HasQuorum: true, Problem: null).Verdict;
}
