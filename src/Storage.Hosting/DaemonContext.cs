using Microsoft.Extensions.Logging;
using Storage.Client;
using Storage.Cluster;
using Storage.Hosting.Faults;
using Storage.Hosting.Flight;
using Storage.Hosting.Incidents;
using Storage.Messaging;
using Storage.Messaging.Tcp;
using Storage.Reactor;
using Storage.Reactor.Sockets;

namespace Storage.Hosting;

/// <summary>What a daemon gets from the process that runs it.</summary>
/// <param name="Name">As in <c>osd.0</c>.</param>
/// <param name="Logging">Makes loggers.</param>
/// <param name="Home">Where its identity is.</param>
public sealed record DaemonContext(string Name, ILoggerFactory Logging, DaemonHome Home)
{
    /// <summary>The loop that it shares with others of its process; null if it has one of its own.</summary>
    public SharedLoop? Shared { get; init; }

    /// <summary>One of several daemons of its process, started one after the other: none waits for what the others
    /// do.</summary>
    public bool IsPart { get; init; }

    /// <summary>Called now and then by a long start that makes progress, so that systemd keeps waiting.</summary>
    public Action StillStarting { get; set; } = static () => { };

    /// <summary>Begins to stop the process in order, and tells whether that is news; null for one of several daemons
    /// of a process.</summary>
    public Func<bool>? AskToStop { get; set; }

    private int _ending;

    /// <summary>The daemon's own logger.</summary>
    public ILogger Log { get; } = Logging.CreateLogger(Name);

    private LogLimit? _connections;

    /// <summary>What it says of itself to its peers.</summary>
    public DaemonLabel Label =>
        new(Name, Home.Node?.Name ?? Environment.MachineName, ProgramBuild.Own) { Metrics = Web?.Address };

    /// <summary>Its own folder; null if it has none.</summary>
    public string? Folder => IsPart ? Path.Combine(Home.Folder, Name) : Home.Own;

    /// <summary>Taken before it greets anybody.</summary>
    public WebPort? Web { get; set; }

    /// <summary>Its last life did not end in order.</summary>
    public bool HasCrashed { get; init; }

    /// <summary>Its name in health and in the map, where a gateway's has its place too.</summary>
    public string NameInCluster { get; set; } = Name;

    /// <summary>Tells its newest map; null while it has none. <see cref="NewKeeper"/> sets it.</summary>
    public Func<ClusterMap?> Map { get; set; } = static () => null;

    /// <summary>Null until it has started, and if it has no folder.</summary>
    internal CrashNotes? Crashes { get; set; }

    /// <summary>Keeps its newest events.</summary>
    public FlightRecorder Recorder { get; } = new();

    /// <summary>The newest lines of its process's log.</summary>
    public RecentLog RecentLog { get; init; } = new();

    /// <summary>Takes its entries for the audit log.</summary>
    public AuditSpool Audit { get; } = new(TimeProvider.System);

    /// <summary>Sends the entries of <see cref="Audit"/> until the daemon ends.</summary>
    /// <param name="send">Returns whether the monitors have taken a report.</param>
    /// <param name="ending">The daemon ends.</param>
    public async Task RunAuditAsync(Func<Rpc.Admin.AuditReportRequest, Task<bool>> send, CancellationToken ending)
    {
        if (await Audit.RunAsync(send, ending) is > 0 and var left)
        {
            Warn($"the monitors have not taken the last {left} entries for the audit log");
        }
    }

    /// <summary>Makes its way to others; on its loop.</summary>
    public TcpTransport NewTransport(
        ReactorLoop loop,
        PeerIdentity self,
        StartupAdmission joining,
        FaultPoints? faults,
        bool isExposed = false
    )
    {
        var options = new TcpTransportOptions
        {
            Filter = faults?.Filter,
            Identity = Home.Identity,
            Neighbours = Home.Neighbours,
            Socket = new StreamOptions { TrustedUser = Home.OtherUser },
            Label = Label with { IsExposed = isExposed },
        };
        var transport = new TcpTransport(loop, self, joining.Fsid, options);
        transport.Warning += WarnOfConnection;
        if (self.Kind == EntityKind.Monitor)
        {
            transport.CallerRefused += (who, from, why) => Audit.AddRefusedLogin("daemon", who, from, why);
        }

        transport.Foreign += joining.OnForeign;
        return transport;
    }

    /// <summary>Makes what keeps its identity valid, to be started and disposed of.</summary>
    public IdentityKeeper NewKeeper(Func<ClusterMap?> map)
    {
        Map = map;
        return new(Home.Identity, () => Home.Monitors.Select(monitor => monitor.AdminAddress), Warn) { Map = map };
    }

    /// <summary>Logs what is worth a warning.</summary>
    public void Warn(string text) => Log.LogWarning("{Warning}", text);

    /// <summary>Logs what is wrong with a connection; peers may cause any number of these, so only some are
    /// written.</summary>
    public void WarnOfConnection(string text) =>
        LazyInitializer.EnsureInitialized(ref _connections, () => new LogLimit(TimeProvider.System, Warn)).Write(text);

    /// <summary>
    /// Ends the process at once after a failure that the daemon must not outlive: a failed disk, a broken invariant, a
    /// loop that stopped. May be called from any thread, any number of times; does not return.
    /// </summary>
    public void Fail(Exception failure)
    {
        if (Interlocked.Exchange(ref _ending, 1) != 0)
        {
            Thread.Sleep(Timeout.Infinite);
        }

        Log.LogError(failure, "Details");
        Log.LogCritical("{Daemon} cannot go on and ends: {Reason}", Name, failure.Message);
        Crashes?.NoteFailure(failure.Message);
        Recorder.Close(failure);
        Logging.Dispose(); // writes out what is queued
        Environment.Exit(DaemonHost.ExitFailed);
    }
}
