using Google.Protobuf;
using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>The monitors' part of <c>node maintenance</c> and <c>node rm</c>, on three hosts.</summary>
public sealed class HostMaintenanceTests
{
    private readonly TierHarness _cluster = new();

    [Fact]
    public void HealingIsHeldBackForThatHostAlone()
    {
        var core = new CoreHarness(8, 4, new MonitorPolicy { DownOutInterval = TimeSpan.FromSeconds(10) });
        Assert.Equal(
            "",
            core.Admin("MaintenanceEnter", new MaintenanceEnterRequest { Name = "host0" }).Refusal.Message
        );
        core.Report(by: 2, target: 0, refused: true);
        core.Report(by: 2, target: 1, refused: true);
        core.Pass(30, 2, 3, 4, 5, 6, 7);
        Assert.Equal((true, false), (core.Osd(0).IsIn, core.Osd(1).IsIn));

        core.Elect();
        core.Pass(30, 2, 3, 4, 5, 6, 7);
        Assert.True(core.Osd(0).IsIn);

        core.Admin("MaintenanceExit", new MaintenanceExitRequest { Name = "host0", Now = true });
        core.Pass(30, 2, 3, 4, 5, 6, 7);
        Assert.False(core.Osd(0).IsIn);
    }

    [Fact]
    public void ASecondHostIsRefusedEvenWhileTheFirstOneStillRuns()
    {
        Create();
        Assert.Equal("", Enter("host0"));
        Assert.Contains(HealthCodes.HostMaintenance.Name, _cluster.HealthCodes());

        string refusal = Enter("host1");

        Assert.Contains("clients of pool vms would wait", refusal, StringComparison.Ordinal);
        Assert.Contains("End the maintenance of host0 first.", refusal, StringComparison.Ordinal);
        Assert.Equal(["host0"], HostMaintenance.HostsOf(_cluster.Map).Select(one => one.Host));
        _cluster.Do("MaintenanceEnter", new MaintenanceEnterRequest { Name = "host1", LetClientsWait = true });
    }

    [Fact]
    public void ACodeOnFewHostsGetsItsChoicesAndItsMinSizeBack()
    {
        Create(isCoded: true);
        string refusal = Enter("host0");
        Assert.Contains("--lower-min-size", refusal, StringComparison.Ordinal);
        Assert.Contains("--let-clients-wait", refusal, StringComparison.Ordinal);
        Assert.Equal(5, _cluster.Owner.MinSize);

        _cluster.Do("MaintenanceEnter", new MaintenanceEnterRequest { Name = "host0", LowerMinSize = true });
        Assert.Equal(4, _cluster.Owner.MinSize);

        _cluster.Core.Elect();
        _cluster.Pass(1);
        Assert.Equal("", Exit("host0"));
        Assert.Equal(5, _cluster.Owner.MinSize);
        Assert.DoesNotContain(_cluster.Map.Configuration.Keys, HostMaintenance.IsKey);
    }

    [Fact]
    public void AHostThatIsDownAlreadyGetsTheSameChoices()
    {
        Create(isCoded: true);
        Array.ForEach([0, 3, 6], osd => _cluster.Core.Report(by: 1, target: osd, refused: true));
        _cluster.Pass(1);

        Assert.Contains("--lower-min-size", Enter("host0"), StringComparison.Ordinal);
        _cluster.Do("MaintenanceEnter", new MaintenanceEnterRequest { Name = "host0", LowerMinSize = true });

        Assert.Equal(4, _cluster.Owner.MinSize);
    }

    [Fact]
    public void APoolInTheTrashKeepsItsHostsOrIsRestoredWithAWarning()
    {
        Create();
        _cluster.Do("PoolRemove", new PoolRemoveRequest { Name = "vms", Confirmed = true });
        Assert.Contains(
            "the removed pool 'vms' would have 2 of the 3 places",
            Drain("host2"),
            StringComparison.Ordinal
        );

        _cluster.Do("OsdOut", new OsdIdsRequest { Osds = { 2, 5, 8 } });
        IMessage? reply = _cluster.Core.Admin("PoolTrashRestore", new PoolTrashRestoreRequest { Pool = "vms" }).Reply;

        Assert.Contains("Add hosts or disks", ((ChangeReply)reply!).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void ACodeOnFewHostsIsCreatedWithTheNameOfABetterChoice()
    {
        Create(isCoded: true);
        Assert.Contains(_cluster.Listed().Warnings, text =>
            text.EndsWith("or choose 3 copies.", StringComparison.Ordinal)
        );
    }

    [Fact]
    public void TheEndWaitsForTheHostAndForWhatItHasMissed()
    {
        Create();
        Assert.Equal("", Enter("host0"));
        _cluster.Core.Report(by: 1, target: 0, refused: true);
        _cluster.Pass(1);
        Assert.Equal("host0 is not back: it lacks osd.0. Boot it, or run 'storage node start' there", Exit("host0"));

        _cluster.Core.Boot(0, 101);
        _cluster.Core.Settle();
        _cluster.Group = report => report with { State = "active+recovering", MissingCopies = 1 };
        _cluster.Pass(1);
        Assert.StartsWith("host0 still lacks what was written", Exit("host0"), StringComparison.Ordinal);

        _cluster.Group = report => report;
        _cluster.Pass(1);
        Assert.Equal("", Exit("host0"));
        Assert.DoesNotContain(HealthCodes.HostMaintenance.Name, _cluster.HealthCodes());
    }

    [Fact]
    public void AHostIsDrainedOnlyIfThePoolsCanDoWithoutIt()
    {
        Create();
        Assert.EndsWith("Add a host first", Drain("host2"), StringComparison.Ordinal);
        _cluster.Do(
            "PoolSet",
            new PoolSetRequest
            {
                Name = "vms",
                Key = "size",
                Value = "2",
                Confirmed = true,
            }
        );

        Assert.Equal("", Drain("host2"));

        Assert.Equal([2, 5, 8], Enumerable.Range(0, 9).Where(osd => _cluster.Map.Crush.GetDeviceWeight(osd) == 0));
    }

    [Fact]
    public void AnUnknownHostAndAnUnfinishedUpgradeAreRefused()
    {
        Assert.StartsWith("there is no host 'host7'", Enter("host7"), StringComparison.Ordinal);
        Assert.Contains(
            "storage upgrade finish",
            new TierHarness(level: 5).Try("MaintenanceEnter", new MaintenanceEnterRequest { Name = "host0" }),
            StringComparison.Ordinal
        );
    }

    [Theory]
    [InlineData("node", "On a node that has a monitor, add --lower-min-size")]
    [InlineData("monitor", "\n  Add --lower-min-size")]
    public void ALowerMinSizeIsOfferedOnlyWhereItIsAllowed(string rights, string advice)
    {
        Create(isCoded: true);
        var node = new Entity("node.host1", Capabilities.Parse(rights), ["key"]);
        _cluster.Core.Change(draft => draft.Security = (draft.Security with { Mode = NetworkMode.Mixed }).With(node));
        MapLeader leader = _cluster.Core.Leader;
        var forecast = new Maintenance.MaintenanceForecast(
            _cluster.Map,
            [.. leader.Statistics.Views(_cluster.Map, _cluster.Core.Now, leader.Policy.StaleAfter)],
            _cluster.Core.Quorum(),
            "host1"
        );

        string text = forecast.Explain("harm", new MapDraft(_cluster.Map, 0, 0), new Principal(node.Name, "key"));

        Assert.Contains(advice, text, StringComparison.Ordinal);
    }

    private void Create(bool isCoded = false)
    {
        PoolCreateRequest request = isCoded
            ? new()
            {
                Type = Rpc.Admin.PoolType.Erasure,
                DataChunks = 4,
                CodingChunks = 2,
            }
            : new() { Size = 3 };
        (request.Name, request.PgNum) = ("vms", 8);
        _cluster.Do("PoolCreate", request);
        _cluster.Pass(1);
    }

    private string Enter(string host) => _cluster.Try("MaintenanceEnter", new MaintenanceEnterRequest { Name = host });

    private string Exit(string host) => _cluster.Try("MaintenanceExit", new MaintenanceExitRequest { Name = host });

    private string Drain(string host) => _cluster.Try("NodeDrain", new NodeDrainRequest { Name = host });
}
