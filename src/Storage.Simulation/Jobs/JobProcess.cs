using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Services;
using Storage.Simulation.Clusters;
using Storage.Simulation.Workloads;

namespace Storage.Simulation.Jobs;

/// <summary>A gateway or a command with its own services. It is killed after some steps, or stands still at one.
/// </summary>
internal sealed class JobProcess : ForwardingClient, IObjectClient
{
    private static readonly VolumeLockTimes s_locks = new()
    {
        Renewal = TimeSpan.FromSeconds(0.2),
        Poll = TimeSpan.FromSeconds(0.1),
        Patience = TimeSpan.FromSeconds(0.8),
    };

    private static readonly JobOptions s_jobs = new()
    {
        Renewal = TimeSpan.FromSeconds(0.12),
        Poll = TimeSpan.FromSeconds(0.15),
        Patience = TimeSpan.FromSeconds(0.4),
        CommandPatience = TimeSpan.FromSeconds(0.3),
        RetryDelay = TimeSpan.FromSeconds(0.05),
        Checkpoint = TimeSpan.Zero,
    };

    private static readonly ScheduleOptions s_schedules = new()
    {
        ShortestInterval = TimeSpan.FromSeconds(1),
        Claim = TimeSpan.FromSeconds(1),
        RetryDelay = TimeSpan.FromSeconds(0.1),
    };

    private readonly DyingCommand _way;
    private readonly TimeProvider _time;
    private readonly ulong _id;
    private (int Steps, TimeSpan Length) _pause = (int.MaxValue, default);
    private Task _paused = Task.CompletedTask;

    public JobProcess(DyingCommand way, string name, TimeProvider time, Random random)
        : base(way)
    {
        (_way, _time, _id) = (way, time, (ulong)random.NextInt64());
        Services = new ClusterServices(
            new ServiceContext
            {
                Store = new VolumeStore(this, time, random, way) { LockTimes = s_locks },
                SharedClient = this,
                Admin = static () => throw new NotSupportedException("simulated jobs need no admin API"),
                Name = name,
                Jobs = s_jobs,
                Schedules = s_schedules,
                Freezes = Freezes.SimulatedHypervisor.Quick,
            }
        );
    }

    public ClusterServices Services { get; }

    public bool IsDead => _way.IsDead;

    ulong IObjectClient.ClientId => _id;

    /// <summary>Lets all of the process's operations wait for a time, after some more of them.</summary>
    public void PauseAfter(int steps, TimeSpan length) => _pause = (steps, length);

    public override async ValueTask<OperationResult> ExecuteAsync(
        long pool,
        string objectName,
        ObjectOperation operation,
        OperationContext context,
        CancellationToken cancellation = default
    )
    {
        if (_pause.Steps-- == 0)
        {
            _paused = Task.Delay(_pause.Length, _time, CancellationToken.None);
        }

        await _paused;
        return await base.ExecuteAsync(pool, objectName, operation, context, cancellation);
    }
}
