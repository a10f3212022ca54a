using Storage.Consensus;
using Storage.Messaging.Links;
using Storage.Monitor.Admin;
using Storage.Monitor.Audit;
using Storage.Monitor.Clocks;
using Storage.Monitor.Core;
using Storage.Monitor.Disks;
using Storage.Monitor.Gateways;
using Storage.Monitor.Notifications;
using Storage.Monitor.Orders;
using Storage.Monitor.Quorum;
using Storage.Monitor.Reports;
using Storage.Monitor.Sessions;
using Storage.Monitor.Sickness;
using Storage.Monitor.Sites;
using Storage.Monitor.Status;

namespace Storage.Monitor;

/// <summary>Creates the duties of a monitor and connects them. Each duty calls only those that are created before it;
/// what goes the other way is an event.</summary>
internal sealed class MonitorParts
{
    public MonitorParts(MonitorContext context, IRaftStorage storage, Random random)
    {
        var exposed = new ExposedDaemons();
        var links = new Connectivity(context.Id, () => context.Loop.Now);
        var verbs = new AdminVerbs();
        Roster = new MonitorRoster(context);
        Peers = new PeerTable(context, Roster, random);
        Messenger = new RaftMessenger(context, Roster, Peers, Sessions);
        Disk = new MonitorDisk(context, storage);
        Driver = new RaftDriver(context, Roster, Disk, Messenger);
        Membership = new Membership(context, Roster, Peers, Sessions, Messenger, Driver);
        Bulletins = new BulletinExchange(context, Roster, Peers, Driver, Disk);
        Scrubs = new MonitorScrubs(context, Roster, Disk, Bulletins);
        OwnLinks = new LinkWatch(context.Loop, context.Transport);
        QuorumLinks = new QuorumLinks(context, Roster);
        BadLinks = new BadLinks(context.Leader);
        var clusterNetwork = new ClusterNetworkHealth(context.Leader);
        Fitness = new MonitorFitness(context, Disk, Driver, Bulletins, Membership, Roster, OwnLinks, QuorumLinks);
        links.IsSick = () => Fitness.IsSick;
        History = new HistoryGuard(context, Driver);
        var otherClocks = new ReportedClocks();
        Clocks = new ClockSurvey(context, Peers);
        TimeKeeper = new TimeKeeper(context, Peers, Clocks, otherClocks);
        Sites = new SiteProbes(context, Peers, links);
        Publisher = new MapPublisher(context, Sessions);
        var refused = new RefusedDaemons(context, Peers);
        var boots = new BootGuard(context, Driver, refused);
        Reports = new ReportRouter(
            context,
            Peers,
            Driver,
            new ReportHandler(context, exposed, refused, boots, History, BadLinks, clusterNetwork, Roster, otherClocks)
        );
        TimeService = new TimeService(context, TimeKeeper, Reports);
        Guard = new SessionGuard(context, Roster, Peers, Reports);
        Watcher = new SessionWatcher(context, Sessions, Reports, OwnLinks);
        Status = new QuorumStatus(
            context,
            Roster,
            Peers,
            Messenger,
            () => ClockHealth.Of(context, Roster, Clocks, otherClocks),
            exposed,
            refused,
            Bulletins,
            History,
            BadLinks,
            clusterNetwork,
            QuorumLinks
        );
        OsdRequests = new OsdRequests(context, Sessions);
        var audit = new AuditRecorder(
            context.Leader,
            context.State,
            () => context.Loop.Now,
            () => context.UnixMilliseconds
        );
        Executor = new AdminExecutor(context, Driver, verbs, audit);
        RollCall = new OsdRollCall(context, Roster, Peers, Driver, Status);
        AdminCalls = new AdminRouter(context, Roster, Peers, Driver, Executor, Status, RollCall, random);
        NewestEpoch = new NewestEpochQuery(context, AdminCalls);
        SessionCalls = new SessionCalls(AdminCalls);
        Health = new HealthQueries(context.State, context.Leader, Status.View, () => context.Loop.Now);
        Announcer = new Announcer(context.Leader, context.State, Health.Diagnose);
        Alarm = new QuorumAlarm(context, Roster, Driver, Bulletins, RollCall);

        Driver.MapChanged += Peers.Reconcile;
        Driver.MapChanged += Publisher.PublishMap;
        Driver.CaughtUp += Publisher.PublishMap; // subscribers without a map have got none so far
        Driver.LeaderFound += Reports.FlushHeld;

        MapLeader leader = context.Leader;
        Health.AddTo(verbs);
        TimeKeeper.AddTo(verbs);
        new NotifyVerbs(leader, context.State, () => Status.Deliveries).AddTo(verbs);
        new Logins.LoginVerbs(leader, context.State, () => Status.LoginProviders).AddTo(verbs);
        new AuditVerbs(leader, context.State, audit).AddTo(verbs);
        new AdminQueries(context.State, leader, Health, Status.View, () => context.Loop.Now).AddTo(verbs);
        MapVerbs.AddTo(verbs, leader, () => context.Loop.Now, Status.View, random);
        new AuthorityVerbs(leader, () => Status.Mirrors).AddTo(verbs);
        new DaemonVerbs(leader).AddTo(verbs);
        new JoinVerbs(leader).AddTo(verbs);
        new ReaddressVerb(leader, Peers.FindReached).AddTo(verbs);
        new GatewayAdminVerbs(leader).AddTo(verbs);
        new DiskVerbs(leader).AddTo(verbs);
        new DiskKeyVerbs(leader, context.State).AddTo(verbs);
        new StretchVerbs(leader, links, () => context.Loop.Now).AddTo(verbs);
        new PgOrderVerbs(context, OsdRequests, new StoreScrubOrders(context, OsdRequests, Scrubs)).AddTo(verbs);
        new OsdOrderVerbs(context, OsdRequests).AddTo(verbs);
        new MonitorVerbs(context, Roster, Sessions, Driver, Status).AddTo(verbs);
    }

    public SessionTable Sessions { get; } = new();

    public MonitorRoster Roster { get; }

    public PeerTable Peers { get; }

    public RaftMessenger Messenger { get; }

    public RaftDriver Driver { get; }

    public Membership Membership { get; }

    public MonitorDisk Disk { get; }

    public BulletinExchange Bulletins { get; }

    public MonitorScrubs Scrubs { get; }

    public MonitorFitness Fitness { get; }

    public HistoryGuard History { get; }

    public SessionGuard Guard { get; }

    public LinkWatch OwnLinks { get; }

    public QuorumLinks QuorumLinks { get; }

    public BadLinks BadLinks { get; }

    public ClockSurvey Clocks { get; }

    public TimeKeeper TimeKeeper { get; }

    public TimeService TimeService { get; }

    public SiteProbes Sites { get; }

    public MapPublisher Publisher { get; }

    public ReportRouter Reports { get; }

    public SessionWatcher Watcher { get; }

    public QuorumStatus Status { get; }

    public OsdRequests OsdRequests { get; }

    public AdminExecutor Executor { get; }

    public AdminRouter AdminCalls { get; }

    public NewestEpochQuery NewestEpoch { get; }

    public SessionCalls SessionCalls { get; }

    public HealthQueries Health { get; }

    public Announcer Announcer { get; }

    public OsdRollCall RollCall { get; }

    public QuorumAlarm Alarm { get; }
}
