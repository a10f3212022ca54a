using Google.Protobuf;
using Grpc.Core;
using Storage.Cluster;
using Storage.Rpc.Admin;
using Xunit;
using MonitorClient = Storage.Rpc.Admin.Monitor.MonitorClient;

namespace Storage.Services.Tests;

/// <summary>Which changes are announced because they stop clients, and which pass without a word.</summary>
public sealed class OutageTests
{
    private const string Guest = "volume vms/disk is open";

    private static readonly Dictionary<string, (string Method, IMessage Request, string Warning)> s_changes = new()
    {
        ["pause"] = ("OsdSetFlag", new OsdFlagRequest { Flag = "pause" }, "all reads and writes would wait"),
        ["noout"] = ("OsdSetFlag", new OsdFlagRequest { Flag = "noout" }, ""),
        ["one down"] = ("OsdDown", Osds(2), ""),
        ["two down"] = ("OsdDown", Osds(2, 4), "reads and writes would wait in"),
        ["one out"] = ("OsdOut", Osds(2), ""),
        ["two hosts out"] = ("OsdOut", Osds(2, 3, 4, 5), "reads and writes would wait in 32 of the 32 PGs of pool vms"),
        ["refused"] = ("OsdOut", new OsdIdsRequest { Osds = { 2, 3, 4, 5 } }, ""),
        ["weight"] = ("OsdReweight", new OsdReweightRequest { Osd = 2, Weight = 0.5 }, ""),
        ["min_size up"] = ("PoolSet", Set("min_size", "3"), "reads and writes would wait in"),
        ["size down"] = ("PoolSet", Set("size", "2"), ""),
        ["one rack"] = ("PoolSet", Set("rule", "racks"), "reads and writes would wait in 32 of"),
        ["compression"] = ("PoolSet", Set("compression", "lz4"), ""),
        ["low quota"] = ("PoolSet", Set("quota_bytes", "1000"), "would be at its quota"),
        ["few objects"] = ("PoolSet", Set("quota_objects", "10"), "would be at its quota"),
        ["high quota"] = ("PoolSet", Set("quota_bytes", "1000000000000000"), ""),
        ["rename"] = ("PoolSet", Set("name", "other"), $"clients would no longer find pool vms: {Guest}"),
        ["application"] = ("PoolSet", Set("application", "object"), "client.busy would lose rights in pool vms"),
        ["remove"] = ("PoolRemove", new PoolRemoveRequest { Name = "vms", Confirmed = true }, "would lose pool vms"),
        ["remove for S3"] = ("PoolRemove", new PoolRemoveRequest { Name = "s3.data", Confirmed = true }, "S3 clients"),
        ["full ratio"] = ("ConfigSet", Setting("mon_osd_full_ratio", "0.03"), "would count as full"),
        ["high full ratio"] = ("ConfigSet", Setting("mon_osd_full_ratio", "0.9"), ""),
        ["storage class"] = (
            "ConfigSet",
            new ConfigSetRequest { Key = "s3_storage_classes" },
            "store objects in the class COLD"
        ),
        ["short day"] = ("ConfigSet", Setting("s3_lifecycle_day", "1"), "would delete objects after 30 seconds"),
        ["backfills"] = ("ConfigSet", Setting("osd_max_backfills", "4"), ""),
        ["no trash"] = ("ConfigSet", Setting("mon_pool_trash_time", "0"), "the removed pool old would be purged"),
        ["trash's rule"] = ("CrushEdit", new CrushEditRequest { RemoveRule = "old" }, "old would be purged"),
        ["fence"] = ("BlocklistAdd", new BlocklistAddRequest { ClientId = "1f" }, "requests of client.1f would fail"),
        ["lock"] = ("BlocklistAdd", new BlocklistAddRequest { ClientId = "1f", Kind = BlocklistKind.LockOwner }, ""),
        ["auth rm"] = ("AuthRemove", new AuthNameRequest { Name = "client.busy" }, "cut off: client.7 on h0 uses it"),
        ["auth rm unused"] = ("AuthRemove", new AuthNameRequest { Name = "client.idle" }, ""),
        ["older key"] = ("AuthRetire", new AuthNameRequest { Name = "client.busy" }, "still has its older key"),
        ["read only"] = ("AuthCaps", Caps("volumes r pool=vms"), "would lose rights in pool vms"),
        ["one namespace"] = ("AuthCaps", Caps("volumes rw pool=vms namespace=a"), "would lose rights in pool vms"),
        ["wider"] = ("AuthCaps", Caps("volumes rw pool=vms", "cluster r"), ""),
    };

    private readonly ModelCluster _cluster = new(1, 3, 2, "a", "b", "c");
    private readonly string[] _quorum = ["a", "b", "c"];
    private readonly HealthReply _health = new();
    private Func<ClusterFiguresReply, Task<ClusterFiguresReply>> _answer = Task.FromResult;
    private int _questions;

    public OutageTests()
    {
        _cluster.WithPool("vms", "3").WithPool("s3.data", "3", groups: 1).WithPool("old", "3", groups: 1);
        _cluster.Edit(draft =>
        {
            draft.SetCrush(
                draft.Crush.WithReplicatedRule("racks", "default", "rack").WithReplicatedRule("old", "default", "host")
            );
            draft.Set(
                draft.FindPool("old")! with
                {
                    RuleId = draft.Crush.FindRule("old"),
                    Trash = new TrashMark(0, 0, 0),
                }
            );
            draft.Set(draft.FindPool("vms")! with { Application = "block" });
            draft.SetConfiguration("global/mon_osd_nearfull_ratio", "0.01");
            draft.SetConfiguration("global/mon_osd_backfillfull_ratio", "0.02");
            draft.SetConfiguration("global/s3_storage_classes", "COLD=s3.data");
            draft.SetConfiguration(
                GatewayRecord.KeyOf("s3.h0:80"),
                new GatewayRecord("s3.h0:80", "h0", "h0:80", "1").Encode()
            );
            draft.Security = (draft.Security with { Mode = NetworkMode.Secure })
                .With(new Entity("client.busy", Capabilities.Parse("volumes rw pool=vms"), ["new", "old"]))
                .With(new Entity("client.idle", Capabilities.Parse("cluster r"), ["key"]));
        });
    }

    public static TheoryData<string> Changes => [.. s_changes.Keys];

    [Theory]
    [MemberData(nameof(Changes))]
    public async Task AChangeIsAnnouncedIfAndOnlyIfItStopsClients(string name)
    {
        (string method, IMessage request, string warning) = s_changes[name];
        if (name == "min_size up")
        {
            _cluster.Edit(draft => draft.MarkDown(draft.FindOsd(new OsdId(0))!));
        }

        AssertWarning(warning, await Check().OfRequestAsync(method, request, default));
    }

    [Theory]
    [InlineData("osd.2", "")]
    [InlineData("osd.2 osd.3 mon.a", "")]
    [InlineData("osd.2 osd.4", "reads and writes would wait in")]
    [InlineData("mon.a mon.b", "no quorum without a, b")]
    [InlineData("s3.0", "no S3 gateway would be left")]
    [InlineData("nbd.0", $"would wait: {Guest}")]
    [InlineData("osd.99 mon.z", "")]
    public async Task SoIsTheStopOfDaemons(string daemons, string warning) =>
        AssertWarning(warning, await StopAsync(daemons));

    [Fact]
    public async Task DaemonsThatMayNotStartAgainAreNamedBeforeEachKindOfStop()
    {
        _health.Checks.Add([
            new HealthCheck { Code = "OSD_STORE_DAMAGED", Detail = { "osd.2 on h1: bad file", "osd.40: bad file" } },
            new HealthCheck { Code = "MON_STORE_DAMAGED", Detail = { "mon.b (h1): bad file" } },
            new HealthCheck { Code = "OSD_NEARFULL", Detail = { "osd.4 on h2: 86 %" } },
        ]);
        AssertWarning("", await StopAsync("osd.4 mon.a"));
        AssertWarning("warning: osd.2 may not start again", await StopAsync("osd.2 osd.3"));
        AssertWarning("warning: mon.b may not", await Check().OfRestartAsync(name => name == "mon.b", default));
        AssertWarning("warning: osd.2, osd.40, mon.b may not", await Check().OfShutdownAsync(default));
    }

    [Fact]
    public async Task AStopIsJudgedTogetherWithWhatIsDownOrNotRecoveredAlready()
    {
        _quorum[2] = "a";
        AssertWarning("no quorum without b", await StopAsync("mon.b"));

        _cluster
            .WithPool("cold", "2+1")
            .Run(
                "PoolSet",
                new PoolSetRequest
                {
                    Name = "cold",
                    Key = "min_size",
                    Value = "3",
                }
            );
        AssertWarning("warning: writes would wait in", await StopAsync("osd.2"));
        _cluster.Run("PoolRemove", new PoolRemoveRequest { Name = "cold", Confirmed = true });
        AssertWarning("", await StopAsync("osd.2"));

        _answer = figures =>
        {
            figures.Pools[0].Unclean[0] = new UncleanPg { State = "active+recovering+degraded", MissingCopies = 5 };
            return Task.FromResult(figures);
        };
        string member = $"{_cluster.Map.Locate(new PgId(1, 0)).Primary}";
        AssertWarning("not recovered yet", await StopAsync(member));
    }

    [Fact]
    public async Task SoIsAPoolThatS3Loses()
    {
        _cluster.Run("PoolSet", Set("application", "object"));
        AssertWarning(
            "no longer store objects in pool vms",
            await Check().OfRequestAsync("PoolSet", Set("application", "block"), default)
        );
    }

    [Fact]
    public async Task SoIsTheEndOfAMaintenanceThatTakesBackALowerMinSizeWithoutItsHost()
    {
        string host = _cluster.Map.Crush.GetFailureDomain(0, "host")!;
        _cluster.Edit(draft =>
        {
            Cluster.PoolInfo pool = draft.FindPool("vms")!;
            draft.Set(pool with { MinSize = pool.MinSizeToRead });
            draft.SetConfiguration(HostMaintenance.KeyOf(host), "1");
            draft.SetConfiguration(HostMaintenance.KeyOf(pool.Id), "3");
        });
        _cluster.Run("OsdDown", Osds(0, 1));

        var exit = new MaintenanceExitRequest { Name = host, Now = true };
        AssertWarning("writes would wait in 32 of", await Check().OfRequestAsync("MaintenanceExit", exit, default));
    }

    [Fact]
    public async Task AnOutageThatExistsIsNotBlamedOnTheNextChange()
    {
        _cluster.Run("OsdDown", Osds(0, 1, 2, 3)).Run("OsdSetFlag", new OsdFlagRequest { Flag = "pause" });
        AssertWarning("", await Check().OfRequestAsync("OsdSetFlag", new OsdFlagRequest { Flag = "noout" }, default));
    }

    [Fact]
    public async Task AForecastThatCannotBeHadNeitherFailsNorHoldsUpTheChange()
    {
        _answer = _ => throw new RpcException(new Status(StatusCode.Unavailable, "no leader"));
        Outage refused = await StopAsync("osd.0");
        Assert.Equal(["warning: it is not known whether this stops clients: no leader."], refused.Lines);

        var time = new ManualTime();
        _answer = _ => new TaskCompletionSource<ClusterFiguresReply>().Task;
        Task<Outage> silent = Check(time).OfRequestAsync("OsdDown", Osds(0), default);
        Assert.False(silent.IsCompleted);
        time.Expire();
        Assert.Equal("the cluster did not tell within 3 s", (await silent).Doubt);
    }

    // A method that is added to admin.proto fails this until it is judged, or stands here with the reason why not.
    [Fact]
    public async Task EveryMethodIsJudgedOrKnownToStopNobodyUnawares()
    {
        const string Read =
            "Status Ready Health MonStatus StretchStatus LogLast Watch OsdTree OsdDump GatewayList PoolList PoolHeat "
            + "PoolTrashList PgList PgQuery PgListInconsistent MapGet CrushGet ConfigGet BlocklistList OsdOkToStop "
            + "OsdSafeToDestroy ClusterFigures OsdMetrics SlowOps CrushRuleList PoolAutoscaleStatus Sessions AuthList "
            + "AuthorityGet AuthorityStatus TokenList NodeProbe DataHealth AuditList NotifyList NotifyTest DiskKeyGet";
        const string AddOrTidy =
            "MonConfirmTime CrashReport CrashList CrashAcknowledge KeyRingSet KeyWrapFinish KeyReport KeyStatus "
            + "LogNote OsdTrust OsdCreate OsdUnsetFlag PoolCreate PoolTrashRestore PoolTierPause PoolSnapshotCreate "
            + "PoolSnapshotPublish PoolSnapshotRemove NamespaceTagCreate VolumeRelease TierWishSet PgScrub Balance "
            + "BlocklistRemove OsdClearErrors OsdIdentify HealthMute HealthUnmute MonAdd AuthCreate AuthRenew "
            + "AuthRotate AuthPassword AuthorityBegin AuthorityCancel AuthorityConfirm TokenCreate TokenRemove "
            + "DaemonCertify NodeJoin NamespaceRetire AuditReport NotifyAdd NotifyRemove DiskKeyCreate DiskKeyConfirm "
            + "ShutdownBegin ShareSet";
        const string AreAboutWhatHasStopped = "OsdLost PgMarkUnfoundLost GatewayRemove PoolTrashPurge NodesReaddress";
        const string RefuseToCutOff =
            "MonRemove FinishUpgrade NetworkSet AuthoritySwitch AuthorityFinish MaintenanceEnter NodeDrain";
        const string AreAboutPeople =
            "LoginImport LoginImportPeople LoginProve "
            + "LoginList LoginProviderAdd LoginProviderRemove LoginProviderTest LoginMap LoginUnmap LoginAdmit "
            + "LoginReview LoginSessions LoginEnd";
        string[] others = $"{Read} {AddOrTidy} {AreAboutWhatHasStopped} {RefuseToCutOff} {AreAboutPeople}".Split(' ');
        var methods = Rpc.Admin.Monitor.Descriptor.Methods;
        Assert.Equal(methods.Select(one => one.Name).Order(), others.Concat(OutageCheck.Judged).Order());

        foreach (var method in methods)
        {
            _questions = 0;
            IMessage empty =
                method.Name == "MaintenanceExit"
                    ? new MaintenanceExitRequest { Now = true }
                    : method.InputType.Parser.ParseFrom(ByteString.Empty);
            Assert.Null((await Check().OfRequestAsync(method.Name, empty, default)).Doubt);
            Assert.Equal(others.Contains(method.Name) ? 0 : 1, _questions);
        }
    }

    private static void AssertWarning(string expected, Outage outage)
    {
        Assert.Null(outage.Doubt);
        Assert.Equal(expected.Length > 0, outage.Effects.Count > 0);
        Assert.Contains(expected, string.Join('\n', outage.Lines));
    }

    private static OsdIdsRequest Osds(params int[] osds) => new() { Osds = { osds }, Confirmed = true };

    private static PoolSetRequest Set(string key, string value) =>
        new()
        {
            Name = "vms",
            Key = key,
            Value = value,
            Confirmed = true,
        };

    private static ConfigSetRequest Setting(string key, string value) => new() { Key = key, Value = value };

    private static AuthCapsRequest Caps(params string[] allow) => new() { Name = "client.busy", Allow = { allow } };

    private Task<Outage> StopAsync(string daemons) =>
        Check().OfStopAsync(daemons.Split(' ').ToDictionary(name => name, _ => "h0:1"), "h0", default);

    private OutageCheck Check(ManualTime? time = null) =>
        new(
            () => new Monitors(this),
            (_, _) =>
                Task.FromResult<IReadOnlyList<SessionInfo>>([
                    new()
                    {
                        Name = "client.7",
                        Host = "h0",
                        Identity = "client.busy",
                    },
                ]),
            (_, _) => Task.FromResult<string?>(Guest),
            time ?? new ManualTime()
        );

    private sealed class Monitors(OutageTests test) : MonitorClient
    {
        public override AsyncUnaryCall<ClusterFiguresReply> ClusterFiguresAsync(
            ClusterFiguresRequest request,
            CallOptions options
        )
        {
            test._questions++;
            return UnaryCalls.Awaiting(test._answer(ModelCluster.FiguresOf(test._cluster.Map, test._cluster.PgBytes)));
        }

        public override AsyncUnaryCall<MonStatusReply> MonStatusAsync(MonStatusRequest request, CallOptions options) =>
            UnaryCalls.Answered(new MonStatusReply { Quorum = { test._quorum } });

        public override AsyncUnaryCall<HealthReply> HealthAsync(HealthRequest request, CallOptions options) =>
            UnaryCalls.Answered(request.Detail ? test._health : new());
    }

    // Its one timer fires only when the test says so.
    private sealed class ManualTime : TimeProvider
    {
        public Action Expire { get; private set; } = () => { };

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            Expire = () => callback(state);
            return System.CreateTimer(callback, state, Timeout.InfiniteTimeSpan, period);
        }
    }
}
