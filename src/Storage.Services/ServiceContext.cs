using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Gateway;
using MonitorClient = Storage.Rpc.Admin.Monitor.MonitorClient;

namespace Storage.Services;

/// <summary>What the services take from the process that hosts them: a gateway, a command, a monitor's dashboard or
/// the simulator. Everything is used on the client's event loop, unless it says otherwise.</summary>
public sealed class ServiceContext
{
    private DataHealthReader? _health;

    /// <summary>The volumes, with the client, the clock and the randomness of the loop.</summary>
    public required VolumeStore Store { get; init; }

    /// <summary>The client for work that leaves the loop, such as S3's and backups; usable on any thread.</summary>
    public required IObjectClient SharedClient { get; init; }

    /// <summary>Gives the monitors' admin API; usable on any thread.</summary>
    public required Func<MonitorClient> Admin { get; init; }

    /// <summary>Calls the monitors over the client's own session; null where the cluster has none.</summary>
    public MonitorCalls? Monitors { get; init; }

    /// <summary>How others see this process, as in <c>nbd.0 at node1</c>.</summary>
    public required string Name { get; init; }

    /// <summary>The passphrases of encrypted volumes that this process can look up; null if it has none.</summary>
    public IVolumeKeys? Keys { get; init; }

    /// <summary>The vhost-user sockets of this process; null unless it is a block gateway that has them.</summary>
    public IVhostSockets? VhostSockets { get; set; }

    /// <summary>Reaches the servers of shares.</summary>
    public ShareServerCall CallShareServer { get; init; } =
        static (_, _, _, _) => throw new IOException("this process makes no connections to gateways");

    /// <summary>Runs slow computations, such as Argon2, off the loop.</summary>
    public CpuWorker Cpu { get; init; } = CpuWorker.ThreadPool;

    /// <summary>Gives the certificate of the cluster's authority; empty if the process has no identity.</summary>
    public Func<byte[]> RootCertificate { get; init; } = static () => [];

    /// <summary>The process's own identity; null if it has none.</summary>
    public Principal? Identity { get; init; }

    /// <summary>The pace and the limits of jobs.</summary>
    public JobOptions Jobs { get; init; } = new();

    /// <summary>The pace and the limits of schedules.</summary>
    public ScheduleOptions Schedules { get; init; } = new();

    /// <summary>The time limits of freezes.</summary>
    public FreezeOptions Freezes { get; init; } = new();

    /// <summary>The client on the loop.</summary>
    public IObjectClient Client => Store.Client;

    /// <summary>The loop's clock.</summary>
    public TimeProvider Time => Store.Time;

    /// <summary>Derives keys from callers' passphrases.</summary>
    internal Passphrases Passphrases
    {
        get => field ??= new(Cpu);
        init;
    }

    /// <summary>Limits the work on backups that no job counts.</summary>
    internal BackupLimits BackupLimits { get; } = new();

    /// <summary>Knows what depends on what.</summary>
    internal DependentService Dependents => field ??= new(this);

    /// <summary>Decides what callers may do.</summary>
    public CallerRights Rights => field ??= new(Store);

    /// <summary>Tells how volumes and buckets are; null without <see cref="Monitors"/>.</summary>
    public async Task<Monitor.Status.DataHealth?> ReadHealthAsync() =>
        Monitors is null ? null : await (_health ??= new DataHealthReader(Monitors, Time)).ReadAsync();
}
