using System.Diagnostics.CodeAnalysis;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using Xunit;
using MonitorInfo = Storage.Cluster.MonitorInfo;
using OsdInfo = Storage.Cluster.OsdInfo;

namespace Storage.Monitor.Tests;

/// <summary>A leader without Raft: what it proposes is committed at once.</summary>
internal sealed class CoreHarness
{
    private static readonly MonitorInfo[] Monitors = [new(1, "a", new NodeAddress("mon-a", 6789), default)];

    private readonly MonitorPolicy _policy;
    private readonly byte _level;
    private AdminVerbs _verbs;

    public CoreHarness(int osds = 0, int hosts = 0, MonitorPolicy? policy = null, byte level = FormatLevel.Newest)
    {
        _level = level;
        _policy = policy ?? new MonitorPolicy();
        Elect();
        for (int i = 0; i < osds; i++)
        {
            var create = new OsdCreateRequest { Uuid = Uuid(i).ToString(), CrushWeight = 1 };
            if (hosts > 0)
            {
                create.Location.Add("root", "default");
                create.Location.Add("host", $"host{i % hosts}");
            }

            Admin("OsdCreate", create);
            Boot(i, 100);
        }

        Settle();
    }

    public MapState State { get; } = new();

    public MapLeader Leader { get; private set; }

    public TimeSpan Now { get; private set; } = TimeSpan.FromSeconds(1);

    public long Unix => 1_900_000_000_000 + (long)(Now + WallClockError).TotalMilliseconds;

    /// <summary>How far the leader's wall clock is ahead.</summary>
    public TimeSpan WallClockError { get; set; }

    public ClusterMap Map => State.Map!;

    /// <summary>The formats that monitors read.</summary>
    public Dictionary<string, byte> MonitorLevels { get; } = new() { ["a"] = FormatLevel.Newest };

    public bool IsRemovingMonitor { get; set; }

    public MirrorHealth? Mirrors { get; set; }

    public int Proposals { get; private set; }

    public static Guid Uuid(int osd) => new(osd + 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11);

    public OsdInfo Osd(int id) => Map.FindOsd(new OsdId(id))!;

    /// <summary>Another monitor begins to lead, one that was started just now.</summary>
    [MemberNotNull(nameof(Leader), nameof(_verbs))]
    public MapLeader Elect()
    {
        Leader = new MapLeader(State, _policy, "mon.a");
        _verbs = new AdminVerbs();
        MapVerbs.AddTo(_verbs, Leader, () => Now, Quorum, new Random(1));
        new AuthorityVerbs(Leader, () => Mirrors).AddTo(_verbs);
        new DaemonVerbs(Leader).AddTo(_verbs);
        new JoinVerbs(Leader).AddTo(_verbs);
        new CrashVerbs(Leader, State, () => Unix).AddTo(_verbs);
        new Gateways.GatewayAdminVerbs(Leader).AddTo(_verbs);
        new Disks.DiskVerbs(Leader).AddTo(_verbs);
        new Disks.DiskKeyVerbs(Leader, State).AddTo(_verbs);
        new Logins.LoginVerbs(Leader, State, () => Logins.ProviderHealth.None).AddTo(_verbs);
        new Sites.StretchVerbs(Leader, new Sites.Connectivity(1, () => Now), () => Now).AddTo(_verbs);
        Leader.Start(Now, "mon.a leads");
        Settle();
        return Leader;
    }

    public QuorumView Quorum() =>
        new(["a"], ["a"], "a", 1, Now) { Levels = MonitorLevels, IsRemovingMonitor = IsRemovingMonitor };

    public byte[]? Propose() =>
        Leader.MakeProposal(Unix, () =>
            ClusterMap.Create(
                new Guid(1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11),
                Unix,
                Monitors,
                CrushPlan.Initial(),
                level: _level
            )
        );

    public void Settle()
    {
        while (Propose() is { } data)
        {
            Proposals++;
            State.Apply(data);
            Leader.Decided(committed: true);
        }
    }

    public void Boot(int osd, ulong instance, Epoch? newestMap = null) =>
        Leader.HandleBoot(
            new OsdBoot(
                new OsdId(osd),
                Uuid(osd),
                instance,
                new NodeAddress($"osd{osd}", 6800),
                newestMap ?? State.Map?.Epoch ?? Epoch.None
            ),
            Now
        );

    public void Report(int by, int target, bool refused = false, bool withdrawn = false) =>
        Leader.HandleFailure(
            new OsdId(by),
            new OsdFailure(new OsdId(target), Osd(target).UpFrom, Map.Epoch, refused, 5000, withdrawn),
            Now
        );

    public void Statistics(int osd, long used = 10, params PgStatistics[] groups) =>
        Leader.HandleStatistics(
            new OsdStatistics(new OsdId(osd), Map.Epoch, 100, used, 0, 0, 0, 0, 0, 0, 0, groups),
            Now
        );

    /// <summary>A report of a build that reads formats up to a level.</summary>
    public void ReportLevel(int osd, byte level) =>
        Leader.HandleStatistics(
            new OsdStatistics(new OsdId(osd), Map.Epoch, 100, 10, 0, 0, 0, 0, 0, 0, 0, []) { Level = level },
            Now
        );

    /// <summary>Lets time pass in steps of half a second; the OSDs named report meanwhile.</summary>
    public void Pass(double seconds, params int[] alive)
    {
        for (double at = 0; at < seconds; at += 0.5)
        {
            Now += TimeSpan.FromSeconds(0.5);
            foreach (int osd in alive)
            {
                Statistics(osd);
            }

            Leader.Tick(Now, Unix);
            Leader.Mutes.Tick(Quorum, Now);
            Settle();
        }
    }

    public (Refusal Refusal, Google.Protobuf.IMessage? Reply) Admin(string method, Google.Protobuf.IMessage request)
    {
        (Refusal, Google.Protobuf.IMessage?)? result = null;
        _verbs
            .Find(method)!
            .Run(Google.Protobuf.MessageExtensions.ToByteArray(request), (refusal, reply) => result = (refusal, reply));
        Settle();
        return result!.Value;
    }

    public void Stretch(StretchState state, string? ahead = null, string sites = "east,west") =>
        Change(draft =>
        {
            draft.SetConfiguration("stretch/sites", sites);
            draft.SetConfiguration("stretch/tiebreaker", "e");
            draft.SetConfiguration("stretch/on_site_loss", "protect");
            Sites.StretchLayout.Enter(draft, state, ahead);
        });

    public void Change(Action<MapDraft> edit)
    {
        Leader.Request(
            new MapChange(
                (draft, _) =>
                {
                    edit(draft);
                    return Verdict.Drafted;
                }
            )
        );
        Settle();
    }
}
