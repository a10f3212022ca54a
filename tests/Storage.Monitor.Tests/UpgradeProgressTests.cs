using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using Storage.Wire;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>The steps of an upgrade that are left when all daemons run the new build.</summary>
public sealed class UpgradeProgressTests
{
    private readonly CoreHarness _core = new(osds: 2, level: FormatLevel.Receipts);

    public UpgradeProgressTests()
    {
        AuthorityStepTests.Secure(_core, "x");
        AddNode(_core, "a", "osd0");
        AddNode(_core, "b", "osd1");
        var gateway = new GatewayRecord("s3.b:80", "b", "osd1:80", "") { Owner = "node.b" };
        _core.Change(draft => draft.SetConfiguration(GatewayRecord.KeyOf(gateway.Name), gateway.Encode()));
        ReportDisk(_core, 1, isUnconverted: true);
    }

    internal static void AddNode(CoreHarness core, string name, string address) =>
        core.Change(draft =>
            draft.Security = draft.Security.With(
                new Entity($"node.{name}", Capabilities.Parse("node"), [$"key-{name}"]) { Addresses = [address] }
            )
        );

    internal static void ReportDisk(CoreHarness core, int osd, bool isUnconverted)
    {
        var writer = new WireWriter();
        new OsdStatistics(new OsdId(osd), core.Map.Epoch, 100, 10, 0, 0, 0, 0, 0, 0, 0, [])
        {
            Database = new DatabaseSpace(100, 1, 90, DatabaseState.Ample),
            IsUnconverted = isUnconverted,
        }.Encode(writer);
        core.Leader.HandleStatistics(OsdStatistics.Decode(writer.WrittenSpan), core.Now);
    }

    [Fact]
    public void AfterTheFinishEachDaemonIsNamedUntilItsLastStepIsTaken()
    {
        Assert.Equal(new UpgradeSteps { Unfinished = true }, Steps());
        _core.Change(draft => draft.RaiseLevel(FormatLevel.Newest));
        Assert.Equal(["osd.0 a", "osd.1 b", "s3.b:80 b"], Steps().WithNodeRights.Select(Describe));
        Assert.Equal(["osd.1 b"], Steps().Unconverted.Select(Describe));

        Certify("node.a", "osd", 0);
        Certify("node.b", "osd", 1);
        Assert.Equal(["s3.b:80 b"], Steps().WithNodeRights.Select(Describe));
        Certify("node.b", "s3", 0);
        ReportDisk(_core, 1, isUnconverted: false);
        Assert.Equal(new UpgradeSteps(), Steps());

        static string Describe(NodeDaemon daemon) => $"{daemon.Name} {daemon.Node}";
    }

    [Fact]
    public void NoIdentitiesAreAskedForWhereNodesCannotGiveThem()
    {
        _core.Change(draft => draft.RaiseLevel(FormatLevel.Newest));
        Assert.Empty(Steps(isInstalled: false).WithNodeRights);
    }

    private UpgradeSteps Steps(bool isInstalled = true) =>
        UpgradeProgress.Of(_core.Map, _core.Leader.Statistics, _core.Quorum() with { IsOnInstalledNode = isInstalled });

    private void Certify(string node, string role, int osd)
    {
        var request = new DaemonCertifyRequest
        {
            Node = node,
            Role = role,
            Osd = osd,
            PublicKey = IdentityTests.NewKey(),
        };
        Assert.Equal(Refusal.None, _core.Admin("DaemonCertify", request).Refusal);
    }
}
