using Google.Protobuf;
using Storage.Cluster;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using Storage.Security;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>Identities, tokens and nodes in the map.</summary>
public sealed class IdentityTests
{
    private static readonly NetworkSetRequest s_begin = new() { Mode = "mixed", Authority = new string('a', 64) };
    private readonly CoreHarness _core = new(osds: 3);

    public IdentityTests() => Do("NetworkSet", s_begin);

    internal static ByteString NewKey() => ByteString.CopyFrom(Authority.NewKey().ExportSubjectPublicKeyInfo());

    [Fact]
    public void TokensCountTheirUsesExpireAndAreWithdrawn()
    {
        Token("two", uses: 2);
        NodeJoinRequest first = Join("two", "a");
        Do("NodeJoin", first);
        Do("NodeJoin", first);
        Do("NodeJoin", Join("two", "b"));
        Refused("used up (2 of 2", "NodeJoin", Join("two", "c"));
        Refused("not known", "NodeJoin", Join("guess", "c"));
        Do("TokenRemove", new AuthNameRequest { Name = Token("gone")[..8] });
        Refused("withdrawn", "NodeJoin", Join("gone", "c"));
        Token("late");
        _core.WallClockError = TimeSpan.FromSeconds(61);
        Refused("expired at", "NodeJoin", Join("late", "c"));
        Assert.Equal(["node.a", "node.b"], _core.Map.Security.Entities.Keys);
    }

    [Fact]
    public void TheFirstThreeNodesMayRunMonitors()
    {
        Token("t");
        Array.ForEach(["a", "b", "c", "d"], host => Do("NodeJoin", Join("t", host)));
        Assert.Equal(
            ["monitor", "monitor", "monitor", "node"],
            _core.Map.Security.Entities.Values.Select(node => node.Rights.ToString())
        );
    }

    [Fact]
    public void AWrongClockOrATakenNameIsRefusedAndCostsNoUse()
    {
        Token("t");
        Do("NodeJoin", Join("t", "a"));
        Refused("has joined already", "NodeJoin", Join("t", "a"));
        Refused(
            "1440 minutes behind",
            "NodeJoin",
            new NodeJoinRequest(Join("t", "b")) { TimeUnixMs = _core.Unix - 86_400_000 }
        );
        Refused("P-256", "NodeJoin", new NodeJoinRequest(Join("t", "b")) { PublicKey = ByteString.Empty });
        Assert.Equal(1u, _core.Map.Security.Tokens.Values.Single().Uses);
    }

    [Fact]
    public void BothKeysCountWhileOneIsRotatedAndTheOldOneCannotEndTheNew()
    {
        Principal old = Create("volumes rw");
        var rotate = new AuthKeyRequest { Name = "x", PublicKey = NewKey() };
        Do("AuthRotate", rotate);
        Principal next = old with { Key = Entity.FingerprintOf(rotate.PublicKey.Span) };
        Assert.All([old, next], who => Assert.NotNull(who.RightsIn(_core.Map)));
        Assert.All(["AuthRotate", "AuthRenew"], method =>
            Assert.NotNull(AdminRights.Judge(old, _core.Map, method, AdminVerbKind.Change, rotate.ToByteArray()))
        );
        Refused("two keys", "AuthRotate", new AuthKeyRequest { Name = "x", PublicKey = NewKey() });
        Do("AuthRetire", new AuthNameRequest { Name = "x" });
        Assert.Null(old.RightsIn(_core.Map));
        Assert.NotNull(next.RightsIn(_core.Map));
    }

    [Fact]
    public void OnlyAMapThatHasKnownAnIdentitySaysThatItIsGone()
    {
        Principal who = Create("volumes rw");
        Assert.Equal(Messaging.IdentityFault.NotHeld, FaultOf(who with { Key = "another" }));

        Do("AuthRemove", new AuthNameRequest { Name = who.Name });

        Assert.Equal(Messaging.IdentityFault.Withdrawn, FaultOf(who));
        Assert.Equal(Messaging.IdentityFault.NotHeld, FaultOf(who with { Since = _core.Map.Epoch.Next }));

        Messaging.IdentityFault FaultOf(Principal caller) =>
            Messaging.IdentityRefusal.Decode(AdminRights.Judge(caller, _core.Map, "MonStatus", default, [])!);
    }

    [Fact]
    public void RightsFollowARenamedPoolAndSurviveASnapshot()
    {
        Do("PoolCreate", new PoolCreateRequest { Name = "vms" });
        Principal who = Create("profile rbd pool=vms");
        Do(
            "PoolSet",
            new PoolSetRequest
            {
                Name = "vms",
                Key = "name",
                Value = "guests",
                Confirmed = true,
            }
        );
        var restarted = new MapState();
        restarted.Restore(_core.State.Encode());
        Assert.Equal("volumes rw pool=guests", who.RightsIn(restarted.Map!)!.ToString());
    }

    [Fact]
    public void SecurityBeginsOnlyAfterTheUpgradeAndNeverEnds()
    {
        Assert.Contains(
            "upgrade finish",
            new CoreHarness(level: FormatLevel.GrowingMap).Admin("NetworkSet", s_begin).Refusal.Message,
            StringComparison.Ordinal
        );
        Refused("nobody has an identity", "NetworkSet", new NetworkSetRequest { Mode = "secure" });
        Create("admin");
        Do("NetworkSet", new NetworkSetRequest { Mode = "signed" });
        Refused("authority already", "NetworkSet", s_begin);
        Refused("authority already", "NetworkSet", new NetworkSetRequest { Mode = "plain" });
    }

    [Theory]
    [InlineData(5, "")]
    [InlineData(6, "CERTIFICATE_EXPIRING")]
    [InlineData(8, "CERTIFICATE_EXPIRED")]
    public void HealthTellsOfACertificateThatIsNotRenewed(int days, string code)
    {
        Token("t");
        Do("NodeJoin", Join("t", "a"));
        _core.WallClockError = TimeSpan.FromDays(days);
        Assert.Equal(code, string.Concat(Health().Select(finding => finding.Code)));
    }

    [Fact]
    public void AnOsdThatSaidGoodbyeIsRestartingUntilItsGraceEnds()
    {
        _core.Leader.HandleStopping(new OsdId(1), 100);
        _core.Settle();
        _core.Pass(560.5, 0, 2);
        Assert.Equal("1 osd down: restarting, 40 s of grace left", Assert.Single(Health()).Summary);
    }

    [Fact]
    public void ADiskIsReplacedOnlyWhenNoPgMayNeedIt()
    {
        Do("PoolCreate", new PoolCreateRequest { Name = "vms" });
        var replace = new OsdCreateRequest
        {
            Osd = 1,
            Uuid = CoreHarness.Uuid(9).ToString(),
            Replace = true,
        };
        Refused("is up", "OsdCreate", replace);
        Do("OsdDown", new OsdIdsRequest { Osds = { 1 } });
        Refused("may need", "OsdCreate", replace);
        ClusterMap before = _core.Map;
        Do("OsdCreate", new OsdCreateRequest(replace) { Confirmed = true });
        Assert.Equal(before.FindOsd(new OsdId(1))! with { Uuid = CoreHarness.Uuid(9) }, _core.Osd(1));
        Assert.Same(before.Crush, _core.Map.Crush);
    }

    private IReadOnlyList<HealthFinding> Health() =>
        HealthReport.Make(
            _core.State,
            _core.Leader.Statistics,
            new QuorumView(["a"], ["a"], "a", 1, _core.Now)
            {
                UnixMilliseconds = _core.Unix,
                ClockMilliseconds = _core.Leader.ClockMilliseconds,
            },
            _core.Leader.Policy,
            _core.Now
        );

    private Principal Create(string allow)
    {
        ByteString key = NewKey();
        Do(
            "AuthCreate",
            new AuthCreateRequest
            {
                Name = "x",
                Allow = { allow },
                PublicKey = key,
            }
        );
        return new Principal("x", Entity.FingerprintOf(key.Span));
    }

    private string Token(string secret, uint uses = 9)
    {
        string fingerprint = Entity.FingerprintOf(ByteString.CopyFromUtf8(secret).Span);
        Do(
            "TokenCreate",
            new TokenCreateRequest
            {
                Fingerprint = fingerprint,
                ValidSeconds = 60,
                Uses = uses,
                Monitors = 3,
            }
        );
        return fingerprint;
    }

    private NodeJoinRequest Join(string secret, string host) =>
        new()
        {
            Secret = ByteString.CopyFromUtf8(secret),
            Host = host,
            PublicKey = NewKey(),
            Addresses = { "192.0.2.1" },
            TimeUnixMs = _core.Unix,
        };

    private void Do(string method, IMessage request) =>
        Assert.Equal(Refusal.None, _core.Admin(method, request).Refusal);

    private void Refused(string why, string method, IMessage request) =>
        Assert.Contains(why, _core.Admin(method, request).Refusal.Message, StringComparison.Ordinal);
}
