using Storage.Nodes.Administration;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Nodes.Tests;

/// <summary>What a command says while it waits for PGs to get clean.</summary>
public sealed class RecoveryProgressTests
{
    [Fact]
    public void AWaitNamesOnlyWhatRecoveryCannotMend()
    {
        var osds = new OsdDumpReply { Flags = { "noscrub" } };
        osds.Osds.Add([new OsdInfo { Up = true, In = true }, new OsdInfo { Id = 4 }]);
        var status = new StatusReply { Checks = { new HealthCheck { Code = "PG_DEGRADED" } } };
        Assert.Empty(RecoveryProgress.Obstacles(osds, status));

        osds.Osds.Add(new OsdInfo { Id = 5, In = true });
        osds.Flags.Add("nobackfill");
        status.Checks.Add(new HealthCheck { Code = "PG_BACKFILL_FULL" });
        Assert.Collection(
            RecoveryProgress.Obstacles(osds, status),
            text => Assert.Contains("'storage osd out 5'", text, StringComparison.Ordinal),
            text => Assert.Contains("'storage osd unset nobackfill'", text, StringComparison.Ordinal),
            text => Assert.Contains("PG_BACKFILL_FULL", text, StringComparison.Ordinal)
        );
    }
}
