using System.Net;
using Google.Protobuf;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Admin;
using Storage.Rpc.Admin;
using Storage.Wire;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>The ports and rules of shares in the cluster map, and who may change them.</summary>
public sealed class ShareRecordTests
{
    private const long Pool = 1;
    private const long OtherPool = 2;
    private const string Tenant = "volumes rw pool=vms namespace=acme";

    private readonly CoreHarness _core = new(osds: 3, hosts: 3);

    public ShareRecordTests()
    {
        foreach (string name in (string[])["vms", "other"])
        {
            Do(
                new PoolCreateRequest
                {
                    Name = name,
                    Application = "block",
                    Confirmed = true,
                }
            );
        }
    }

    [Theory]
    [InlineData("10.0.0.7", "10.0.0.7/32")]
    [InlineData("10.0.0.0/24", "10.0.0.0/24")]
    [InlineData("0.0.0.0/0", "0.0.0.0/0")]
    [InlineData("fd00::1", "fd00::1/128")]
    [InlineData("::ffff:10.0.0.0/120", "10.0.0.0/24")]
    [InlineData("10.0.0.7/24", null)]
    [InlineData("10.1", null)]
    [InlineData("010.0.0.1", null)]
    [InlineData("10.0.0.0/33", null)]
    [InlineData("10.0.0.0/", null)]
    [InlineData("fe80::1%2", null)]
    [InlineData("host", null)]
    [InlineData("", null)]
    public void ANetworkIsTakenOnlyIfItMeansWhatItSeemsTo(string text, string? meant) =>
        Assert.Equal(meant, ShareRule.ParseNetwork(text)?.ToString());

    [Fact]
    public void TheLongestPrefixDecidesAndMappedAddressesCountAsIPv4()
    {
        ShareRule wide = Rule("10.0.0.0/8"),
            narrow = Rule("10.1.0.0/16") with { IsReadOnly = true, AllowsRoot = true },
            six = Rule("::/0");
        ShareRecord record = Serve(Record(1) with { Rules = [wide, narrow, six] });
        Assert.Equal(narrow, record.RuleFor(IPAddress.Parse("10.1.2.3")));
        Assert.Equal(wide, record.RuleFor(IPAddress.Parse("::ffff:10.2.2.3")));
        Assert.Equal(six, record.RuleFor(IPAddress.Parse("fd00::1")));
        Assert.Null(record.RuleFor(IPAddress.Parse("::ffff:11.0.0.1")));
        Assert.Null(record.RuleFor(IPAddress.Parse("11.0.0.1")));
    }

    [Fact]
    public void EachShareGetsAPortThatNoShareAndNoDaemonHas()
    {
        _core.Leader.Gateways.Handle(new("nbd.a:20491", "a", "10.0.0.1:20491", ""), 1, Principal.Anybody, _core.Now);
        _core.Pass(1, 0, 1, 2);
        ShareRecord first = Serve(Record(1));
        Assert.Equal([20490, 20492], new[] { first.Port, Serve(Record(2)).Port });
        Assert.Equal(RefusalReason.NotAllowedNow, Refuse(Set(null, Record(3) with { Port = 20491 })));
        Assert.Equal(RefusalReason.NotAllowedNow, Refuse(Set(null, Record(3) with { Port = 20492 })));
        Assert.Equal(3049, Serve(Record(3) with { Port = 3049 }).Port);
        Do(Set(first, null));
        Configure("share_last_port", "20492");
        Assert.Equal(20490, Serve(Record(4)).Port);
        Assert.Equal(RefusalReason.LimitReached, Refuse(Set(null, Record(5))));
        Assert.Throws<RefusedException>(() => Refuse(Set(null, Record(5) with { Port = 111 })));
    }

    [Fact]
    public void APortComesBackOnlyAfterAllOthersAndInTheOrderOfItsRelease()
    {
        Configure("share_last_port", "20494");
        ShareRecord[] shares = [Serve(Record(1)), Serve(Record(2)), Serve(Record(3))];
        Do(Set(shares[2], null));
        Do(Set(shares[0], shares[0] with { Port = 3000 }));
        Do(Set(shares[1], null));
        Assert.Equal(_core.Map.Epoch.Value, SharePortHistory.LastChangeIn(_core.Map));
        Assert.Equal(
            [20493, 20494, 20492, 20490, 20491],
            Enumerable.Range(4, 5).Select(id => Serve(Record((ulong)id)).Port)
        );
    }

    [Fact]
    public void GapsOfUnknownAgeComeLateAndTheListOfPortsIsTrimmed()
    {
        Assert.Equal(13, SharePortHistory.Choose((10, 13), [12], [], null));
        Assert.Equal(11, SharePortHistory.Choose((10, 13), [12], [13], "10"));
        string freed = Enumerable.Range(1, 2100).Aggregate("", SharePortHistory.WithFreed);
        Assert.Equal(string.Join(' ', Enumerable.Range(101, SharePortHistory.MostFreed)), freed);
        Assert.Equal(2101, SharePortHistory.Choose((1, 9000), [], [], freed));
    }

    [Fact]
    public void NoShareTakesTheCommonPortFromOthers()
    {
        ShareRecord only = Serve(Record(1) with { Port = 2049 });
        Serve(Record(2));
        Do(Set(only, only with { IsPaused = true })); // it keeps what it has
        Do(Set(only with { IsPaused = true }, null));
        Assert.Contains("config set global share_port 0", ReasonAgainst(Record(3) with { Port = 2049 }));
        Configure("share_port", "20491");
        Assert.Equal([2049, 20492], new[] { Serve(Record(3) with { Port = 2049 }).Port, Serve(Record(4)).Port });
    }

    [Fact]
    public void ThePortOfAShareInTheTrashIsRefusedWithTheStepsThatFreeIt()
    {
        ShareRecord old = Serve(Record(1));
        Do(Set(old, old with { IsPaused = true }));
        string advice = ReasonAgainst(Record(2) with { Port = old.Port });
        Assert.Contains($"'storage volume trash restore id:{old.Volume} --as former-20490'", advice);
        Assert.Contains($"'storage share allow id:{old.Volume} --port 20491'", advice);
        Assert.Contains($"'storage volume trash purge id:{old.Volume}'", advice);
    }

    [Fact]
    public void AGatewaysPortsSurviveItsReportAndItsRecord()
    {
        var portals = new GatewayPortals
        {
            SharePorts = new ShareListening(7, [.. Enumerable.Range(65_000, 99)]).Encode(),
        };
        var writer = new WireWriter();
        new GatewayReport("nbd.a:1", "a", "10.0.0.1:1", "") { Portals = portals }.Encode(writer);
        var record = new GatewayRecord("nbd.a:1", "a", "", "")
        {
            Portals = GatewayReport.Decode(writer.ToArray()).Portals,
        };
        var read = ShareListening.Of(GatewayRecord.Decode(record.Name, record.Encode())!);
        Assert.Equal(7u, read.Change);
        Assert.Equal(Enumerable.Range(65_000, ShareListening.MostClosed), read.Closed);
    }

    [Fact]
    public void ARequestThatHasNotSeenTheNewestRecordChangesNothing()
    {
        ShareRecord first = Serve(Record(1));
        ShareRecord second = first with { Rules = [Rule("10.0.0.1")] };
        Do(Set(first, second));
        Do(Set(first, first with { Rules = [Rule("10.0.0.2")] }));
        Do(Set(null, Record(1)));
        Do(Set(first, null));
        Assert.Equal([second], ShareRecord.AllOf(_core.Map));
    }

    [Fact]
    public void ATenantSharesOnlyItsOwnVolumesAndChoosesNoPort()
    {
        ShareRecord own = Record(VolumeIn("acme")),
            other = Record(VolumeIn("rival"));
        Assert.True(May(Tenant, null, own));
        Assert.False(May(Tenant, null, own with { Port = 2049 }));
        Assert.False(May(Tenant, null, other));
        Assert.False(May(Tenant, null, other with { Place = own.Place }));
        Assert.False(May(Tenant, null, own with { Place = other.Place }));
        Assert.False(May("volumes r pool=vms namespace=acme", null, own));
        (own, other) = (Serve(own), Serve(other));
        Assert.True(May(Tenant, own, own with { IsPaused = true }));
        Assert.True(May(Tenant, own, null));
        Assert.False(May(Tenant, other, null));
        Do(new VolumeReleaseRequest { PoolId = Pool, Volume = own.Place.Id });
        Assert.False(May(Tenant, own, null));
    }

    [Fact]
    public void ATenantHasALimitOfShares()
    {
        ulong volume = VolumeIn("acme");
        _core.Change(draft =>
        {
            for (uint i = 1; i <= ShareRecord.MostOfTenant; i++)
            {
                ShareRecord record = Record(volume + i) with { Port = 3000 + (int)i };
                draft.SetConfiguration(ShareRecord.KeyOf(record.Volume), record.Encode());
            }
        });
        Assert.False(May(Tenant, null, Record(volume)));
        Assert.True(May("volumes rw pool=vms", null, Record(volume)));
        ShareRecord present = ShareRecord.AllOf(_core.Map).First();
        Assert.True(May(Tenant, present, present with { Rules = [Rule("10.0.0.1")] }));
    }

    [Fact]
    public void ARecordNeedsTheRightToTheDataInEachPoolThatItNames()
    {
        ShareRecord moved = Record(1) with { Place = (OtherPool, 7) };
        Assert.True(May("volumes rw pool=vms", null, Record(1) with { Port = 2049 }));
        Assert.False(May("cluster rw", null, Record(1)));
        Assert.False(May("volumes rw pool=other", null, moved));
        Assert.False(May("volumes rw pool=vms", null, moved));
        Assert.True(May("volumes rw", null, moved));
        Assert.True(May("volumes rw pool=other", moved, null));
        Assert.False(May("volumes rw pool=vms", moved, null));
    }

    [Fact]
    public void NoShareIsServedWhileOlderGatewaysMayRun() =>
        Assert.Equal(
            RefusalReason.NotAllowedNow,
            new CoreHarness(level: FormatLevel.Gateways).Admin("ShareSet", Set(null, Record(1))).Refusal.Reason
        );

    [Fact]
    public void NoRuleMapsUsersWhileOlderGatewaysMayRun()
    {
        var plain = new ShareRule(IPNetwork.Parse("10.0.0.0/24"), false, false);
        ShareRecord record = Record(1) with { Rules = [plain with { Users = new(true, 1000, 100, true) }] };
        Assert.Contains(
            "cannot map a share's users",
            new CoreHarness(level: FormatLevel.ShareUsers - 1).Admin("ShareSet", Set(null, record)).Refusal.Message,
            StringComparison.Ordinal
        );
        Assert.Equal(record, ShareRecord.Decode(record.Volume, record.Encode()));
        Assert.Null(ShareRecord.Decode(record.Volume, record.Encode() + ",more"));
        Assert.EndsWith(" 10.0.0.0/24,rw,squash", (record with { Rules = [plain] }).Encode(), StringComparison.Ordinal);
    }

    [Fact]
    public void AGatewaysReportOfSharesIsCutAndSurvivesItsEncoding()
    {
        var writer = new WireWriter();
        var portals = new GatewayPortals { UnservedShares = new string('x', 5000) };
        new GatewayReport("nbd.a:1", "a", "10.0.0.1:1", "") { Portals = portals }.Encode(writer);
        Assert.Equal(
            portals with
            {
                UnservedShares = new string('x', GatewayRecord.LongestText),
            },
            GatewayReport.Decode(writer.ToArray()).Portals
        );
    }

    private static ShareRule Rule(string network) => new(ShareRule.ParseNetwork(network)!.Value, false, false);

    private static ShareRecord Record(ulong id) =>
        new(Guid.Parse($"{id >> 16:x12}80008000{id & 0xFFFF:x4}{Pool:x8}"), 0, []);

    private static ShareSetRequest Set(ShareRecord? before, ShareRecord? after) =>
        new()
        {
            Volume = (before ?? after)!.Volume.ToString(),
            Expected = before?.Encode() ?? "",
            Record = after?.Encode() ?? "",
        };

    private ShareRecord Serve(ShareRecord record)
    {
        Do(Set(null, record));
        return ShareRecord.Find(_core.Map, record.Volume)!;
    }

    private void Configure(string key, string value) =>
        Do(
            new ConfigSetRequest
            {
                Section = "global",
                Key = key,
                Value = value,
            }
        );

    private string ReasonAgainst(ShareRecord record) => _core.Admin("ShareSet", Set(null, record)).Refusal.Message;

    private ulong VolumeIn(string name)
    {
        Do(new NamespaceTagCreateRequest { PoolId = Pool, Namespace = name });
        return ((ulong)_core.Map.Tenants.Find(Pool, name)!.Tag << 32) + 2;
    }

    private bool May(string capability, ShareRecord? before, ShareRecord? after)
    {
        var entity = new Entity("x", Capabilities.Parse(capability), ["key"]);
        ClusterMap map = _core.Map.Apply(
            new ClusterMapIncrement
            {
                Epoch = _core.Map.Epoch.Next,
                Level = _core.Map.Level,
                Security = _core.Map.Security.With(entity).ChangesSince(_core.Map.Security),
            }
        );
        byte[] request = Set(before, after).ToByteArray();
        return AdminRights.Judge(new Principal("x", "key"), map, "ShareSet", AdminVerbKind.Change, request) is null;
    }

    private RefusalReason Refuse(IMessage request) =>
        _core.Admin(request.Descriptor.Name[..^"Request".Length], request).Refusal.Reason;

    private void Do(IMessage request) => Assert.Equal(RefusalReason.None, Refuse(request));
}
