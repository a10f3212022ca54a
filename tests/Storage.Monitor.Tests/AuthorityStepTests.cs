using Google.Protobuf;
using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>The leader's rules for replacing the authority. Another monitor leads after every request.</summary>
public sealed class AuthorityStepTests
{
    private static readonly AuthorityStepRequest s_step = new();
    private static readonly AuthorityStepRequest s_forced = new() { Confirmed = true };
    private readonly CoreHarness _core = new();

    public AuthorityStepTests() => Secure(_core, "x", "y");

    private AuthorityStatusReply Progress =>
        (AuthorityStatusReply)_core.Admin("AuthorityStatus", new AuthorityStatusRequest()).Reply!;

    internal static void Secure(CoreHarness core, params string[] clients)
    {
        core.Admin("NetworkSet", new NetworkSetRequest { Mode = "mixed", Authority = FingerprintOf(1) });
        Array.ForEach(clients, name => core.Admin("AuthCreate", Create(name, "volumes rw")));
        Assert.Equal(Refusal.None, core.Admin("NetworkSet", new NetworkSetRequest { Mode = "secure" }).Refusal);
    }

    internal static AuthorityBeginRequest Begin(uint number) =>
        new()
        {
            Number = number,
            Certificate = CertificateOf(number),
            Known = { CertificateOf(1), CertificateOf(2) },
        };

    [Fact]
    public void EachStepWaitsForEverybodyByNameAndCanBeRepeated()
    {
        Refused("'storage authority begin' starts one", "AuthoritySwitch", s_step);
        Twice("AuthorityBegin", Begin(2));
        Assert.Equal([FingerprintOf(1), FingerprintOf(2)], Progress.Trusted);
        Refused("'storage authority switch' comes first", "AuthorityFinish", s_forced);
        Confirm("x");
        Refused("y does not trust the new authority yet. What to do", "AuthoritySwitch", s_step);
        Assert.Equal(FingerprintOf(1), Progress.Issuer);
        Confirm("y");

        Twice("AuthoritySwitch", s_step);
        Assert.Equal(FingerprintOf(2), Progress.Issuer);
        Refused("has begun to sign", "AuthorityCancel", s_step);
        Confirm("y");
        Do("AuthorityConfirm", new AuthorityConfirmRequest { Name = "x", Step = 1 }); // a late one
        Refused("x has no certificate of the new authority yet. What to do", "AuthorityFinish", s_step);
        Confirm("x");

        Twice("AuthorityFinish", s_step);
        Assert.Equal([FingerprintOf(2)], Progress.Trusted);
        Refused("has to be number 3", "AuthorityBegin", Begin(1));
        Do("AuthorityBegin", Begin(3));
        Assert.Equal([FingerprintOf(2), FingerprintOf(3)], Progress.Trusted);
    }

    [Fact]
    public void AfterTheLastStepEverybodyIsNamedUntilItHasDroppedTheOldAuthority()
    {
        Do("AuthorityBegin", Begin(2));
        Do("AuthoritySwitch", s_forced);
        Assert.Contains("storage auth renew", ((ChangeReply)_core.Admin("AuthorityFinish", s_forced).Reply!).Message);
        Do("AuthCreate", Create("new", "volumes rw"));
        Confirm("x");
        Assert.Contains("restart or migrate guests", Progress.Advice);
        Assert.Equal(["y may still trust an authority that was dropped"], Assert.Single(Findings()).Affected);
        Confirm("y");
        Assert.Equal(("", 0), (Progress.Advice, Findings().Count));

        IReadOnlyList<HealthFinding> Findings() =>
            HealthReport.Make(_core.State, _core.Leader.Statistics, _core.Quorum(), _core.Leader.Policy, _core.Now);
    }

    [Fact]
    public void ACancelledAuthorityNeverComesBack()
    {
        Do("AuthorityBegin", Begin(2));
        Confirm("x");
        Refused("another replacement", "AuthorityBegin", Begin(3));
        Twice("AuthorityCancel", s_step);
        Assert.Equal([FingerprintOf(1)], Progress.Trusted);
        Refused("has to be number 3", "AuthorityBegin", Begin(2));
        Do("AuthorityBegin", Begin(3));
        Assert.Equal(["x", "y"], Progress.Waiting.Select(one => one.Name));
    }

    [Fact]
    public void OthersCanBeCutOffButNoMonitor()
    {
        AuthCreateRequest node = Create("node.a", "monitor");
        node.Addresses.Add("192.0.2.1");
        Do("AuthCreate", node);
        _core.Change(draft => draft.SetMonitors([new(1, "a", new("192.0.2.1", 1), new("192.0.2.1", 2))]));
        Do("AuthorityBegin", Begin(2));
        Refused("node.a does not trust the new authority yet. What to do: a monitor", "AuthoritySwitch", s_forced);
        Confirm("node.a");
        Do("AuthoritySwitch", s_forced);
        Assert.Equal("issuing", Progress.Phase);
    }

    [Fact]
    public void NewIdentitiesOlderKeysAndPeersAreWaitedForAndTokensEnd()
    {
        Do(
            "TokenCreate",
            new TokenCreateRequest
            {
                Fingerprint = FingerprintOf(9),
                ValidSeconds = 60,
                Uses = 1,
            }
        );
        _core.Admin(
            "PoolCreate",
            new PoolCreateRequest
            {
                Name = ".mirror",
                Application = "mirror",
                Confirmed = true,
            }
        );
        Do("AuthorityBegin", Begin(2));
        Do("AuthCreate", Create("z", "volumes rw"));
        Do("AuthRotate", new AuthKeyRequest { Name = "x", PublicKey = IdentityTests.NewKey() });
        Confirm("x");
        Confirm("y");
        Assert.Equal(["x", "z", "the peers of mirrors"], Progress.Waiting.Select(one => one.Name));
        Do("AuthRetire", new AuthNameRequest { Name = "x" });
        Do("AuthRemove", new AuthNameRequest { Name = "z" });
        _core.Mirrors = new MirrorHealth([], [], []) { PeerSteps = [("east", 1), ("west", 0)] };
        Assert.Equal("peer west", Assert.Single(Progress.Waiting).Name);
        _core.Mirrors = _core.Mirrors with { PeerSteps = [("east", 1), ("west", 1)] };
        Assert.NotEmpty(_core.Map.Security.Tokens);
        Do("AuthoritySwitch", s_step);
        Assert.Empty(_core.Map.Security.Tokens);
    }

    [Fact]
    public void NobodyConfirmsAStepInAdvance() =>
        Refused("has not reached step 1", "AuthorityConfirm", new AuthorityConfirmRequest { Name = "x", Step = 1 });

    [Theory]
    [InlineData(FormatLevel.Receipts, "run 'storage upgrade finish' first")]
    [InlineData(FormatLevel.Newest, "finish 'storage cluster secure' first")]
    public void ItBeginsOnlyInASecureClusterWhoseUpgradeIsFinished(byte level, string why) =>
        Assert.Contains(
            why,
            new CoreHarness(level: level).Admin("AuthorityBegin", Begin(2)).Refusal.Message,
            StringComparison.Ordinal
        );

    // The leader never looks into a certificate.
    private static ByteString CertificateOf(uint number) => ByteString.CopyFromUtf8($"authority {number}");

    private static string FingerprintOf(uint number) => Entity.FingerprintOf(CertificateOf(number).Span);

    private static AuthCreateRequest Create(string name, string allow) =>
        new()
        {
            Name = name,
            Allow = { allow },
            PublicKey = IdentityTests.NewKey(),
        };

    private void Confirm(string name) =>
        Twice("AuthorityConfirm", new AuthorityConfirmRequest { Name = name, Step = Progress.Step });

    private void Twice(string method, IMessage request)
    {
        Do(method, request);
        ClusterSecurity after = _core.Map.Security;
        Do(method, request);
        Assert.Same(after, _core.Map.Security);
    }

    private void Do(string method, IMessage request)
    {
        Assert.Equal(Refusal.None, _core.Admin(method, request).Refusal);
        var restarted = new MapState();
        restarted.Restore(_core.State.Encode());
        Assert.Equal(Summary(_core.Map.Security), Summary(restarted.Map!.Security));
        _core.Elect();

        static string Summary(ClusterSecurity security) =>
            $"{security.Replacement.Step} {Convert.ToHexString(security.Replacement.Roots)} {security.Authority} "
            + string.Join(' ', security.Entities.Values.Select(entity => entity.AuthorityStep));
    }

    private void Refused(string why, string method, IMessage request) =>
        Assert.Contains(why, _core.Admin(method, request).Refusal.Message, StringComparison.Ordinal);
}
