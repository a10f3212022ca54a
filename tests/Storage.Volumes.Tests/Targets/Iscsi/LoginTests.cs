using System.Security.Cryptography;
using System.Text;
using Storage.Gateway;
using Storage.Iscsi;
using Storage.Volumes;
using Xunit;
using static Storage.Targets.Tests.Iscsi.Cdbs;
using static Storage.Targets.Tests.Iscsi.IscsiSite;

namespace Storage.Targets.Tests.Iscsi;

/// <summary>Discovery, login and logout.</summary>
public sealed class LoginTests : IDisposable
{
    private const string Secret = "the-hosts-secret",
        TargetSecret = "a-targets-secret";

    private readonly IscsiSite _site = new();

    public void Dispose() => _site.Dispose();

    [Fact]
    public void DiscoveryListsOnlyTheHostsTargetsWithAllPortalsInAsManyPdusAsItTakes()
    {
        Target[] mine =
        [
            .. Enumerable.Range(10, 12).Select(number => _site.Add($"disk{number}", hosts: new TargetHost(First))),
        ];
        _site.Add("theirs", hosts: new TargetHost(Second));
        using IscsiHost host = _site.Connect(gateway: 1);
        Assert.Equal(0, host.LogIn("SessionType=Discovery", "MaxRecvDataSegmentLength=512").LoginStatus);

        // The request is continued too.
        Pdu part = host.Exchange(host.Request(0x04, 0x40, "SendTar"u8.ToArray()));
        var text = new List<byte>();
        for (byte[] rest = IscsiHost.Text("gets=All"); (part.Header[1] & 0x80) == 0; rest = [])
        {
            Pdu next = host.Request(0x04, 0x80, rest);
            (next[16], next[20]) = (part[16], part[20]);
            part = host.Exchange(next);
            Assert.InRange(part.Data.Length, 1, 512);
            text.AddRange(part.Data);
        }

        string[] addresses =
        [
            $"TargetAddress={_site.Servers[1].LocalEndPoint},2",
            $"TargetAddress={_site.Servers[0].LocalEndPoint},1",
        ];
        Assert.Equal(
            mine.SelectMany(target => addresses.Prepend($"TargetName={target.Name}")),
            new Pdu([], [.. text]).Keys
        );
        Assert.Equal(0x3F, host.Exchange(host.Command(TestUnitReady)).Opcode);
    }

    [Fact]
    public void AStrangerCannotTellATargetThatExistsFromOneThatDoesNot()
    {
        Target target = _site.Add(hosts: new TargetHost(Second));
        foreach (string name in (string[])[target.Name, "iqn.2026-01.test:none"])
        {
            using IscsiHost host = _site.Connect();
            Pdu refusal = host.LogIn($"TargetName={name}");
            Assert.Equal((0x0203, 0, 0L), (refusal.LoginStatus, refusal.Data.Length, host.AwaitEnd()));
        }

        _site.AwaitProblem("does not allow this initiator");
    }

    [Fact]
    public void KeysAreAnsweredByTheirRulesAlsoInAContinuedRequest()
    {
        Target target = _site.Add();
        using IscsiHost host = _site.Connect(gateway: 1);
        (string Offer, string? Answer)[] keys =
        [
            ($"InitiatorName={First.ToUpperInvariant()}", "TargetPortalGroupTag=2"),
            ($"TargetName={target.Name}", null),
            ("HeaderDigest=None,CRC32C", "HeaderDigest=None"),
            ("DataDigest=MD5", "DataDigest=Reject"),
            ("ErrorRecoveryLevel=2", "ErrorRecoveryLevel=0"),
            ("MaxConnections=32", "MaxConnections=1"),
            ("MaxBurstLength=0x40000", "MaxBurstLength=262144"),
            ("FirstBurstLength=262144", "FirstBurstLength=65536"),
            ("MaxOutstandingR2T=0", "MaxOutstandingR2T=Reject"),
            ("DataPDUInOrder=No", "DataPDUInOrder=Yes"),
            ("DefaultTime2Retain=60", "DefaultTime2Retain=0"),
            ("X-com.example.key=1", "X-com.example.key=NotUnderstood"),
            ("MaxRecvDataSegmentLength=65536", "MaxRecvDataSegmentLength=262144"),
        ];
        byte[] text = IscsiHost.Text([.. keys.Select(key => key.Offer)]);

        Assert.Empty(host.Exchange(host.LoginRequest(0x44, text[..20])).Data);
        Pdu response = host.Exchange(host.LoginRequest(0x87, text[20..]));

        Assert.Equal(keys.Select(key => key.Answer).OfType<string>(), response.Keys);
        Assert.Equal(0x87, response.Header[1]);
        Assert.NotEqual(0, response.Header[14] | response.Header[15]);
    }

    // libiscsi does this if it has a secret that the target does not ask for.
    [Fact]
    public void AHostMayRepeatItsNamesAndItsAliasInTheSecondStage()
    {
        string[] names =
        [
            $"InitiatorName={First}",
            "InitiatorAlias=web",
            $"TargetName={_site.Add().Name}",
            "SessionType=Normal",
        ];
        using IscsiHost host = _site.Connect();

        Assert.Equal("None", host.LoginStep(0x81, [.. names, "AuthMethod=CHAP,None"]).ValueOf("AuthMethod"));
        Assert.Equal(0, host.LoginStep(0x87, [.. names, "HeaderDigest=None"]).LoginStatus);

        Assert.Equal("6/2900", host.Run(TestUnitReady).Outcome);
    }

    // The UEFI firmware gives up if an answer is missing, if there is a key that it does not know, or if an R2T has
    // another StatSN than the next.
    [Fact]
    public void Edk2GetsExactlyTheKeysThatItExpects()
    {
        string[] same =
        [
            "HeaderDigest=None",
            "DataDigest=None",
            "ErrorRecoveryLevel=0",
            "InitialR2T=No",
            "ImmediateData=Yes",
            "MaxBurstLength=262144",
            "FirstBurstLength=65536",
            "MaxConnections=1",
            "DataPDUInOrder=Yes",
            "DataSequenceInOrder=Yes",
            "DefaultTime2Wait=2",
            "MaxOutstandingR2T=1",
        ];
        string[] names = [$"InitiatorName={First}", "SessionType=Normal", $"TargetName={_site.Add().Name}"];
        using IscsiHost host = _site.Connect();

        Pdu security = host.LoginStep(0x81, [.. names, "AuthMethod=None"]);
        Pdu operational = host.LoginStep(0x87, [.. same, "DefaultTime2Retain=20", "MaxRecvDataSegmentLength=65536"]);

        Assert.Equal(["TargetPortalGroupTag=1", "AuthMethod=None"], security.Keys);
        Assert.Equal([.. same, "DefaultTime2Retain=0", "MaxRecvDataSegmentLength=262144"], operational.Keys);
        Assert.Equal((0x81, host.CmdSN, 0x87), (security.Header[1], security[28], operational.Header[1]));
        host.Run(TestUnitReady);
        uint status = host.Run(TestUnitReady).Last[24];
        byte[] data = Pattern(128 << 10);
        Pdu write = host.Command(Write(0, 256), data: data);
        Pdu ready = host.Exchange(write with { Data = data[..65536] });
        Assert.Equal((0x31, status + 1, 0u, 65536u), (ready.Opcode, ready[24], ready[36], ready[40]));
        host.Serve(ready);
        host.Finish(write[16]).Good();
        Assert.Equal(data, host.Run(Read(0, 256), data.Length).Good());
    }

    [Fact]
    public void ATextThatAsksForNothingValidIsRejectedAndAnyOtherIsAnsweredKeyByKey()
    {
        Target target = _site.Add();
        using IscsiHost host = _site.LogIn(target);

        Assert.Equal([0x3F, 0x80, 0x04], Ask("SendTargetsPlease=All").Header[..3]);
        Assert.Equal([0x3F, 0x80, 0x04], Ask("SendTargets=Alle").Header[..3]);
        Assert.Equal(["X-key=NotUnderstood"], Ask("X-key=1", "SendTargets=iqn.2026-01.test:none").Keys);
        Assert.Equal(["MaxBurstLength=Reject"], Ask("MaxBurstLength=512").Keys);
        Assert.Equal(["X-key=NotUnderstood", $"TargetName={target.Name}"], Ask("X-key=1", "SendTargets=").Keys[..2]);

        Pdu Ask(params string[] keys) => host.Exchange(host.Request(0x44, 0x80, IscsiHost.Text(keys)));
    }

    [Theory]
    [InlineData(0x87, 0x0207, "SessionType=Discovery")]
    [InlineData(0x87, 0x0207, "InitiatorName=a")]
    [InlineData(0x87, 0x0209, "InitiatorName=a", "SessionType=Other")]
    [InlineData(0x87, 0x0200, "InitiatorName=a", "InitiatorName=a")]
    [InlineData(0x87, 0x0200, "InitiatorName=a\nforged log line")]
    [InlineData(0x86, 0x0200, "InitiatorName=a", "SessionType=Discovery")]
    [InlineData(0x8F, 0x0200, "InitiatorName=a", "SessionType=Discovery")]
    public void AMalformedLoginIsRefusedWithItsStatus(int flags, int status, params string[] keys)
    {
        using IscsiHost host = _site.Connect();
        Assert.Equal(status, host.LoginStep(flags, keys).LoginStatus);
        Assert.Equal(0, host.AwaitEnd());
    }

    [Theory]
    [InlineData("5", "MD5")]
    [InlineData("8,6,5", "SHA1")]
    [InlineData("7,6,5", "SHA256")]
    public void HostAndTargetProveTheirSecrets(string algorithms, string hash)
    {
        using IscsiHost host = BeginChap(algorithms, out Pdu challenge);
        byte[] own = Pattern(16);

        Pdu response = host.LoginStep(
            0x83,
            "CHAP_N=alice",
            $"CHAP_R={Respond(challenge, Secret, hash)}",
            "CHAP_I=9",
            $"CHAP_C=0b{Convert.ToBase64String(own)}"
        );

        Assert.Equal(["CHAP_N=bob", $"CHAP_R={Respond(9, TargetSecret, own, hash)}"], response.Keys);
        Assert.Equal("6/2900", host.Run(TestUnitReady).Outcome);
    }

    [Theory]
    [InlineData("alice", TargetSecret, false)]
    [InlineData("mallory", Secret, false)]
    [InlineData("alice", Secret, true)]
    public void AWrongSecretAWrongNameAndAReflectedChallengeAreRefused(string user, string secret, bool reflects)
    {
        using IscsiHost host = BeginChap("5", out Pdu challenge);
        string ownChallenge = reflects ? challenge.ValueOf("CHAP_C") : "0x0102";

        Pdu response = host.LoginStep(
            0x83,
            $"CHAP_N={user}",
            $"CHAP_R={Respond(challenge, secret, "MD5")}",
            "CHAP_I=1",
            $"CHAP_C={ownChallenge}"
        );

        Assert.Equal((0x0201, 0, 0L), (response.LoginStatus, response.Data.Length, host.AwaitEnd()));
    }

    [Theory]
    [InlineData(0x87, "HeaderDigest=None")]
    [InlineData(0x87, "AuthMethod=None")]
    [InlineData(0x04, "HeaderDigest=None")]
    [InlineData(0x83, "HeaderDigest=None")]
    [InlineData(0x81, "AuthMethod=None")]
    public void AHostWithASecretCannotSkipChap(int flags, string key)
    {
        Target target = _site.Add(hosts: new TargetHost(First, "alice", Secret));
        using IscsiHost host = _site.Connect();
        Assert.Equal(
            0x0201,
            host.LoginStep(flags, $"InitiatorName={First}", $"TargetName={target.Name}", key).LoginStatus
        );
    }

    [Fact]
    public void AHostStaysLoggedInWhenItGetsASecretAndNeedsThatForItsNextLogin()
    {
        Target target = _site.Add();
        using IscsiHost host = _site.LogIn(target);
        _site.World.OnLoop(() => _site.World.Directory.Put(target with { Hosts = [new(First, "alice", Secret)] }));
        using IscsiHost again = _site.Connect();
        Assert.Equal(0x0201, again.LogIn($"TargetName={target.Name}").LoginStatus);
        host.Run(Write(0, 1), data: Pattern(512)).Good();
        Assert.Equal(Pattern(512), host.Run(Read(0, 1), 512).Good());
    }

    [Fact]
    public void AHostCannotLeaveChapHalfDone()
    {
        using IscsiHost host = BeginChap("5", out _);
        Assert.Equal(0, host.LoginStep(0x83).Header[1]);
        host.Send(host.Command(Read(0, 1), wanted: 512));
        Assert.Equal(0, host.AwaitEnd());
    }

    [Fact]
    public void ANewSessionOfTheSameNexusBeginsOnlyAfterTheOldOnesWritesHaveEnded()
    {
        Target target = _site.Add();
        using IscsiHost old = _site.LogIn(target);
        TaskCompletionSource hold = _site.HoldData();
        old.Start(Write(0, 1), data: Pattern(512));
        _site.Await(() => _site.Held > 0);

        using IscsiHost host = _site.Connect();
        Task<Pdu> login = Task.Factory.StartNew(
            () => host.LogIn($"TargetName={target.Name}"),
            TaskCreationOptions.LongRunning
        );
        Assert.Equal(0, old.AwaitEnd());
        using IscsiHost bystander = _site.LogIn(_site.Add("other"), name: Second); // takes as long as a login would
        Assert.False(login.IsCompleted);
        _site.World.OnLoop(hold.SetResult);

        _site.Await(() => login.IsCompletedSuccessfully);
        Assert.Equal("6/2900", host.Run(TestUnitReady).Outcome);
        Assert.Equal("6/2A06", host.Run(TestUnitReady).Outcome);
        Assert.Equal(Pattern(512), host.Run(Read(0, 1), 512).Good());
    }

    [Fact]
    public void LogoutIsAnsweredAndARemovedHostIsDisconnected()
    {
        Target target = _site.Add();
        using IscsiHost leaving = _site.LogIn(target),
            removed = _site.LogIn(target, name: Second);

        Assert.Equal([0x26, 0x80, 2], leaving.Exchange(leaving.Request(0x46, 0x82)).Header[..3]); // no recovery
        Assert.Equal([0x26, 0x80, 0], leaving.Exchange(leaving.Request(0x46, 0x80)).Header[..3]);
        Assert.Equal(0, leaving.AwaitEnd());
        Assert.Empty(_site.Problems);

        _site.World.OnLoop(() => _site.World.Directory.Put(target with { Hosts = [new TargetHost(First)] }));
        Assert.Equal(0, removed.AwaitEnd());
    }

    [Fact]
    public void StrangersThatSayNothingKeepNoHostOut()
    {
        using var site = new IscsiSite(new IscsiOptions { MaxConnections = 2 });
        Target target = site.Add();
        using IscsiHost first = site.LogIn(target),
            stranger = site.Connect();
        site.Await(() => site.Servers[0].Connections == 2);

        using IscsiHost second = site.LogIn(target, name: Second),
            tooMany = site.Connect();

        Assert.Equal(0, stranger.AwaitEnd() + tooMany.AwaitEnd());
        first.Ping();
    }

    [Fact]
    public void ALoginRequestThatStraddlesTheEndOfTheLoginEndsOnlyItsOwnConnection()
    {
        Target target = _site.Add();
        using IscsiHost bystander = _site.LogIn(target, name: Second),
            host = _site.Connect();
        byte[] last = host.Encode(
                host.LoginRequest(0x87, IscsiHost.Text($"InitiatorName={First}", $"TargetName={target.Name}"))
            ),
            surplus = host.Encode(host.LoginRequest(0x87, IscsiHost.Text("a=b")));
        var hold = new TaskCompletionSource();
        _site.World.OnLoop(() => _site.World.Client.Gate = (_, _, _) => hold.Task);

        host.Send([.. last, .. surplus[..48]]);
        bystander.Ping();
        _site.World.OnLoop(hold.SetResult);
        host.TryReceive();
        host.TrySend(surplus[48..]);

        host.AwaitEnd();
        bystander.Run(TestUnitReady).Good();
    }

    [Fact]
    public void ALoginThatHasBegunBeforeItsHostGotAnotherSecretFails()
    {
        using IscsiHost host = BeginChap("5", out Pdu challenge);
        _site.World.OnLoop(() =>
            _site.World.ExportAsync("disk", TargetProtocol.Iscsi, [new(First, "alice", "a-secret-not-leaked")])
        );

        Pdu response = host.LoginStep(0x83, "CHAP_N=alice", $"CHAP_R={Respond(challenge, Secret, "MD5")}");

        Assert.Equal(0x0301, response.LoginStatus);
    }

    [Theory]
    [InlineData(null, 1024, 16)]
    [InlineData("tenant", 8, 4)]
    public void NoHostOrTenantTakesAllConnections(string? addedBy, int connections, int share)
    {
        using var site = new IscsiSite(new IscsiOptions { MaxConnections = connections });
        Target target = site.Add(hosts: [new(First) { AddedBy = addedBy }, new(Second)]);
        var hosts = new List<IscsiHost>();

        Assert.All(Enumerable.Range(1, share), isid => Assert.Equal(0, LogIn(isid)));
        Assert.Equal(0x0302, LogIn(share + 1));
        Assert.Equal(0, LogIn(1)); // takes the place of its old session
        site.LogIn(target, name: Second).Dispose();
        hosts.ForEach(host => host.Dispose());

        int LogIn(int isid)
        {
            hosts.Add(site.Connect());
            hosts[^1].Isid = (byte)isid;
            return hosts[^1].LogIn($"TargetName={target.Name}").LoginStatus;
        }
    }

    [Fact]
    public void ADiscoveryGetsNoEchoesAndNoRoomForLongTexts()
    {
        using IscsiHost stranger = _site.Connect(name: "iqn.2026-01.test:stranger");
        Assert.Equal(0, stranger.LogIn("SessionType=Discovery").LoginStatus);

        Assert.Equal(0x3F, stranger.Exchange(stranger.Request(0x40, 0x80, Pattern(4096))).Opcode);
        stranger.Send(stranger.Encode(stranger.Request(0x04, 0x80, Pattern(64 << 10))).AsSpan(0, 48));
        Assert.Equal(0, stranger.AwaitEnd());
    }

    [Fact]
    public void ALoginHasATimeLimit()
    {
        using var site = new IscsiSite(new IscsiOptions { LoginTimeout = TimeSpan.FromMilliseconds(20) });
        using IscsiHost host = site.Connect();
        site.AwaitProblem("the login took too long");
    }

    private static string Respond(Pdu challenge, string secret, string hash) =>
        Respond(byte.Parse(challenge.ValueOf("CHAP_I"), null), secret, Hex(challenge.ValueOf("CHAP_C")[2..]), hash);

    private static string Respond(byte identifier, string secret, byte[] challenge, string hash)
    {
        byte[] input = [identifier, .. Encoding.UTF8.GetBytes(secret), .. challenge];
        return "0x" + Convert.ToHexStringLower(CryptographicOperations.HashData(new HashAlgorithmName(hash), input));
    }

    private IscsiHost BeginChap(string algorithms, out Pdu challenge)
    {
        Target target = _site.Add(hosts: new TargetHost(First, "alice", Secret, "bob", TargetSecret));
        IscsiHost host = _site.Connect();
        Pdu method = host.LoginStep(
            0x81,
            $"InitiatorName={First}",
            $"TargetName={target.Name}",
            "AuthMethod=None,CHAP"
        );
        Assert.Equal(("CHAP", 0), (method.ValueOf("AuthMethod"), method.Header[1]));
        challenge = host.LoginStep(0x00, $"CHAP_A={algorithms}");
        return host;
    }
}
