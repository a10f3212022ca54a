using System.Collections.Immutable;
using Google.Protobuf;
using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>The identities that nodes give their OSDs and gateways.</summary>
public sealed class DaemonIdentityTests
{
    private readonly CoreHarness _core = new(osds: 2, hosts: 2);

    public DaemonIdentityTests()
    {
        AuthorityStepTests.Secure(_core, "s3.b");
        foreach (string node in (string[])["node.a", "node.b"])
        {
            var request = new AuthCreateRequest
            {
                Name = node,
                Allow = { "node" },
                PublicKey = IdentityTests.NewKey(),
                Addresses = { "192.0.2.1" },
            };
            Do("AuthCreate", request);
        }
    }

    private ImmutableSortedDictionary<string, Entity> Entities => _core.Map.Security.Entities;

    [Fact]
    public void AnOsdReachesNoPoolAndAGatewayRunsNoOsdAlsoAfterARestart()
    {
        Do("PoolCreate", new PoolCreateRequest { Name = "vms", Confirmed = true });
        Do("DaemonCertify", Request("node.a", "osd"));
        Do("DaemonCertify", Request("node.a", "nbd"));
        var restarted = new MapState();
        restarted.Restore(_core.State.Encode());
        ClusterMap map = restarted.Map!;
        Capabilities osd = Principal.OnNode("osd.0", "node.a").RightsIn(map)!,
            gateway = Principal.OnNode("nbd.a", "node.a").RightsIn(map)!;
        Assert.Equal((Access.None, true), (osd.In(map.FindPool("vms")!), osd.RunsOsds));
        Assert.Equal((Access.All, false), (gateway.In(map.FindPool("vms")!), gateway.RunsOsds));
        Assert.Null(Principal.OnNode("osd.0", "node.b").RightsIn(map));
        Assert.Null(Principal.OnNode("node.a", "").RightsIn(map));
    }

    [Fact]
    public void ADaemonKeepsItsKeyUntilThatIsWithdrawn()
    {
        DaemonCertifyRequest first = Request("node.a", "s3"),
            again = Request("node.a", "s3");
        again.HeldKey = first.PublicKey;
        Do("DaemonCertify", first);
        Assert.Equal(first.PublicKey, ((CertificateReply)Do("DaemonCertify", again)).PublicKey);
        Do("AuthRemove", new AuthNameRequest { Name = "s3.a" });
        Assert.Equal(again.PublicKey, ((CertificateReply)Do("DaemonCertify", again)).PublicKey);
    }

    [Fact]
    public void AFormerDiskDoesNotTakeTheIdentityOfTheOsdThatHasItsNumber()
    {
        DaemonCertifyRequest own = Request("node.a", "osd"),
            former = Request("node.b", "osd");
        (own.Store, former.Store) = ($"{_core.Osd(0).Uuid}", "5f0c21aa-0000-4000-8000-000000000001");
        Do("DaemonCertify", own);
        Refused("osd.0 is another disk now", "DaemonCertify", former);
        _core.Leader.HandleStopping(new OsdId(0), _core.Osd(0).Instance);
        _core.Settle();
        Refused("osd.0 is another disk now", "DaemonCertify", former);

        former.Store = own.Store;
        Do("DaemonCertify", former);
        Assert.Equal("node.b", Entities["osd.0"].Node);
    }

    [Fact]
    public void ANodeWhoseOsdsLieUnderAnotherHostsNameIsNotTakenForOneWithoutOsds()
    {
        Do("DaemonCertify", Request("node.a", "osd"));
        Refused("rename-bucket host0 a'", "MaintenanceEnter", new MaintenanceEnterRequest { Name = "a" });
        Refused("rename-bucket host0 a'", "NodeDrain", new NodeDrainRequest { Name = "a" });
        Do("MaintenanceEnter", new MaintenanceEnterRequest { Name = "b" });
    }

    [Fact]
    public void NamesRightsAndAddressesAreNotTheCallersToChoose()
    {
        DaemonCertifyRequest gateway = Request("node.a", "s3");
        Do("DaemonCertify", gateway);
        Do("DaemonCertify", Request("node.a", "osd"));
        Refused("osd.0 is up on node.a", "DaemonCertify", Request("node.b", "osd"));
        Refused("there is no osd.7", "DaemonCertify", new DaemonCertifyRequest(Request("node.a", "osd")) { Osd = 7 });
        Refused("a client has the name s3.b", "DaemonCertify", Request("node.b", "s3"));
        Refused("osd, nbd or s3", "DaemonCertify", Request("node.a", "mon"));
        Refused("s3.a is no node", "DaemonCertify", Request("s3.a", "s3"));
        Refused("cannot be changed", "AuthCaps", new AuthCapsRequest { Name = "osd.0", Allow = { "admin" } });
        Refused("only a node gives", "AuthCaps", new AuthCapsRequest { Name = "node.b", Allow = { "gateway" } });
        var moved = new AuthKeyRequest
        {
            Name = "s3.a",
            PublicKey = gateway.PublicKey,
            Addresses = { "192.0.2.9" },
        };
        Refused("only nodes have addresses", "AuthRenew", moved);
        Do("AuthRenew", new AuthKeyRequest(moved) { Name = "node.a" });
        Assert.Equal(["192.0.2.9"], Entities["s3.a"].Addresses);
    }

    [Fact]
    public void TheyGoWithTheirOsdOrTheirNode()
    {
        Do("DaemonCertify", Request("node.a", "osd"));
        Do("DaemonCertify", Request("node.a", "nbd"));
        _core.Leader.HandleStopping(new OsdId(0), _core.Osd(0).Instance);
        _core.Settle();
        Do("OsdPurge", new OsdPurgeRequest { Osd = 0, Confirmed = true });
        Assert.Equal(["nbd.a", "node.a", "node.b", "s3.b"], Entities.Keys);
        Do("AuthRemove", new AuthNameRequest { Name = "node.a" });
        Assert.Equal(["node.b", "s3.b"], Entities.Keys);
    }

    [Fact]
    public void WhoeverWithdrawsANodeIsToldHowToRemoveItsEmptyHost()
    {
        var core = new CoreHarness(osds: 2, hosts: 2);
        AuthorityStepTests.Secure(core, "x");
        UpgradeProgressTests.AddNode(core, "host0", "192.0.2.1");
        UpgradeProgressTests.AddNode(core, "host1", "192.0.2.2");
        core.Leader.HandleStopping(new OsdId(0), core.Osd(0).Instance);
        core.Settle();
        core.Admin("OsdPurge", new OsdPurgeRequest { Osd = 0, Confirmed = true });

        Assert.EndsWith("'storage crush rm host0'", Withdraw("node.host0"));
        Assert.EndsWith("withdrawn", Withdraw("node.host1"));

        string Withdraw(string name) =>
            ((ChangeReply)core.Admin("AuthRemove", new AuthNameRequest { Name = name }).Reply!).Message;
    }

    [Fact]
    public void NoneIsGivenBeforeTheUpgradeIsFinished()
    {
        var older = new CoreHarness(level: FormatLevel.Receipts);
        AuthorityStepTests.Secure(older, "x");
        Assert.Equal(RefusalReason.NotSupported, older.Admin("DaemonCertify", Request("node.a", "s3")).Refusal.Reason);
    }

    private static DaemonCertifyRequest Request(string node, string role) =>
        new()
        {
            Node = node,
            Role = role,
            PublicKey = IdentityTests.NewKey(),
        };

    private IMessage Do(string method, IMessage request)
    {
        (Refusal refusal, IMessage? reply) = _core.Admin(method, request);
        Assert.Equal(Refusal.None, refusal);
        return reply!;
    }

    private void Refused(string why, string method, IMessage request) =>
        Assert.Contains(why, _core.Admin(method, request).Refusal.Message, StringComparison.Ordinal);
}
