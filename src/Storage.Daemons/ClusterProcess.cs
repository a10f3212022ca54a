using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Coding;
using Storage.Daemons.Gateways;
using Storage.Daemons.Monitors;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Hosting.Flight;
using Storage.Monitor;

namespace Storage.Daemons;

/// <summary>
/// All daemons of a local cluster in one process (<c>cluster run</c>). OSDs and the NBD gateway share one loop and hand
/// each other their messages in memory; each OSD still has its own disk, and a write is acknowledged when all of them
/// have it. Monitors and the S3 gateway keep loops of their own.
/// </summary>
public sealed class ClusterProcess(
    DaemonContext context,
    ClusterFile cluster,
    DaemonLogging logging,
    Func<ClusterObserver, RequestDelegate> dashboard
) : IDaemon
{
    private readonly Stack<IDaemon> _daemons = new();
    private readonly List<FlightRecorder> _recorders = [];
    private SharedLoop? _shared;

    /// <inheritdoc/>
    public async Task StartAsync(CancellationToken cancellation)
    {
        _shared = new SharedLoop("data", context.Fail, context.Warn);
        foreach (string role in (string[])["mon", "osd", "nbd", "s3"])
        {
            foreach (DaemonEntry entry in cluster.Daemons.Where(daemon => daemon.Role == role))
            {
                IDaemon daemon = Create(entry);
                _daemons.Push(daemon);
                await daemon.StartAsync(cancellation).ConfigureAwait(false);
            }
        }
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        // The last one first: each goes while what it needs is there.
        while (_daemons.TryPop(out IDaemon? daemon))
        {
            await daemon.DisposeAsync().ConfigureAwait(false);
        }

        _shared?.Dispose();
        _recorders.ForEach(recorder => recorder.Close());
    }

    private IDaemon Create(DaemonEntry entry)
    {
        string folder = Path.Combine(cluster.Folder, entry.Name);
        var own = new DaemonContext(entry.Name, context.Logging, context.Home)
        {
            IsPart = true,
            RecentLog = context.RecentLog,
        };
        own.Recorder.Start(folder, own.Warn);
        _recorders.Add(own.Recorder);
        if (entry.Role == "mon")
        {
            context.Map = () => own.Map();
        }

        switch (entry.Role)
        {
            case "mon":
                MonitorOptions options = MonitorStore.Read(folder);
                AddressRules.Check(options.Self.Address, context.Home.MayLeaveLoopback);
                AddressRules.Check(options.Self.AdminAddress, context.Home.MayLeaveLoopback);
                return new MonitorProcess(own, folder, options, logging, null, dashboard);
            case "osd":
                return new OsdProcess(
                    own with
                    {
                        Shared = _shared,
                    },
                    folder,
                    Checked(DaemonFile.Read(folder, "osd")),
                    null
                );
            case "nbd":
                return new NbdProcess(
                    own with
                    {
                        Shared = _shared,
                    },
                    Checked(DaemonFile.Read(folder, "nbd")),
                    null,
                    new NbdSettings { KeyFolder = Path.Combine(folder, NbdSettings.KeyFolderName) }
                );
            case "s3":
                return new S3Process(own, Checked(DaemonFile.Read(folder, "s3")), logging, null);
            default:
                throw new OperatorException($"{entry.Name} is a '{entry.Role}', which this build does not know.");
        }
    }

    private DaemonFile Checked(DaemonFile file)
    {
        AddressRules.ParseListen(file.Listen, context.Home.MayLeaveLoopback);
        return file;
    }
}
