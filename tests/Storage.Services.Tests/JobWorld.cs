using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Reactor;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Services.Tests;

/// <summary>Commands and gateways that run jobs at a quick pace, in a <see cref="VolumeWorld"/>.</summary>
internal sealed class JobWorld
{
    public static readonly JobOptions Quick = new()
    {
        Renewal = TimeSpan.FromMilliseconds(40),
        Poll = TimeSpan.FromMilliseconds(40),
        Patience = TimeSpan.FromMilliseconds(200),
        CommandPatience = TimeSpan.FromMilliseconds(120),
        RetryDelay = TimeSpan.FromMilliseconds(40),
        Checkpoint = TimeSpan.Zero,
    };

    public static readonly ScheduleOptions QuickSchedules = new()
    {
        ShortestInterval = TimeSpan.FromSeconds(1),
        Grace = TimeSpan.FromSeconds(1),
        Claim = TimeSpan.FromMilliseconds(300),
        RetryDelay = TimeSpan.FromMilliseconds(40),
        MostPerNamespace = 2,
    };

    public JobWorld(VolumeWorld? volumes = null)
    {
        Volumes = volumes ?? new();
        Observer = Process();
    }

    public VolumeWorld Volumes { get; }

    public VolumeStore Store => Volumes.Store;

    /// <summary>A command that nothing disturbs.</summary>
    public ClusterServices Observer { get; }

    /// <summary>What gateways have logged.</summary>
    public List<string> Log { get; } = [];

    public ClusterServices Process(VolumeStore? store = null, JobOptions? options = null, string? name = null)
    {
        store ??= Volumes.NewStore();
        return new ClusterServices(
            new ServiceContext
            {
                Store = store,
                SharedClient = store.Client,
                Cpu = Gateway.CpuWorker.Inline,
                Passphrases = new(Gateway.CpuWorker.Inline, ServiceWorld.CheapKey),
                Admin = () => throw new InvalidOperationException("this cluster has no admin API"),
                Name = name ?? $"process {store.Client.ClientId}",
                Jobs = options ?? Quick,
                Schedules = QuickSchedules,
                Freezes = Simulation.Freezes.SimulatedHypervisor.Quick,
            }
        );
    }

    /// <summary>Makes a process a gateway until the result is disposed of.</summary>
    public RunningGateway Start(ClusterServices? services = null) => new(services ?? Process(), Log.Add);

    /// <summary>A process whose operations on data objects wait for a task.</summary>
    public ClusterServices Held(Task until, JobOptions? options = null, string? name = null) =>
        Process(
            Volumes.NewStore(
                before: (target, _) =>
                    target.StartsWith(VolumeInfo.DataPrefix, StringComparison.Ordinal) ? until : Task.CompletedTask
            ),
            options,
            name
        );

    /// <summary>A process that takes another time for the cluster's, as one of release 1.5 with a wrong clock does.
    /// </summary>
    public ClusterServices Ahead(TimeSpan by)
    {
        var wrong = new SteppedClock(Store.Time) { Ahead = by };
        return On(new ClusterClock(wrong, () => new TimeReading(TimeState.Agreed, wrong.GetUtcNow())));
    }

    /// <summary>A process on a machine with a clock of its own. The monitors tell it the right time.</summary>
    public ClusterServices On(TimeProvider machine)
    {
        VolumeStore store = Volumes.NewStore();
        return Process(new VolumeStore(store.Client, machine, store.Random, store.Authority));
    }

    /// <summary>Runs a command that is killed after some steps; true if it has ended before that.</summary>
    public Task<bool> EndsWithinAsync(int steps, Func<ClusterServices, Task> command) =>
        Volumes.EndsWithinAsync(steps, store => command(Process(store)));

    public async Task<List<Job>> ListAsync(bool active = false, Caller? caller = null) =>
        [
            .. (
                await Observer.Jobs.ListAsync(
                    new() { Active = active, PageSize = 1000 },
                    caller ?? Caller.Self,
                    default
                )
            ).Jobs,
        ];

    public Task<Job> GetAsync(Job job) => Observer.Jobs.GetAsync(new() { Id = job.Id }, Caller.Self, default);

    public async Task<Job> EndOfAsync(Job job)
    {
        await UntilAsync(async () => (job = await GetAsync(job)).Done);
        return job;
    }

    /// <summary>Lets a gateway run until no job is left, and returns how the jobs that were unfinished have ended.
    /// </summary>
    public async Task<List<Job>> DrainAsync()
    {
        List<Job> jobs = await ListAsync(active: true);
        await using RunningGateway gateway = Start();
        for (int i = 0; i < jobs.Count; i++)
        {
            jobs[i] = await EndOfAsync(jobs[i]);
        }

        return jobs;
    }

    public async Task UntilAsync(Func<Task<bool>> condition)
    {
        for (int turn = 0; !await condition(); turn++)
        {
            Assert.True(turn < 2000, $"it does not happen; the gateways have logged: {string.Join('\n', Log)}");
            await PauseAsync(Quick.Poll / 2);
        }
    }

    /// <summary>What a monitor would report of a pool.</summary>
    public Task<OverdueWork> OverdueAsync(string pool) =>
        OverdueWork.FindAsync(
            Store.Client,
            Store.Client.Map!.FindPool(pool)!,
            Store.Time.GetUtcNow(),
            QuickSchedules.Grace,
            default
        );

    public Task PauseAsync(TimeSpan time) => Task.Delay(time, Store.Time);

    /// <summary>Writes a number into each object of a volume.</summary>
    public async Task FillAsync(string name, long number)
    {
        Block.Volume volume = await Store.OpenAsync(Name(name));
        for (long at = 0; at < volume.Size; at += ObjectBytes)
        {
            Assert.Equal(ResultCode.Ok, await Numbers.WriteAsync(volume, at, number));
        }
    }

    /// <summary>Lists so many more snapshots in a volume's header that it can take no further one.</summary>
    public async Task FillUpSnapshotsAsync(string name)
    {
        VolumeInfo volume = await Store.GetAsync(Name(name));
        VolumeSnapshots all = volume.Snapshots;
        while (all.All.Count < VolumeSnapshots.Most)
        {
            ulong id = await Store.Authority.CreateAsync(volume.PoolId, Store.NewNumber(), default);
            all = all.Add(new VolumeSnapshot(id, $"s{id}", volume.Size, 0, SnapshotState.Ready));
        }

        Assert.True(await Store.Headers.TryReplaceHeaderAsync(volume, volume with { Snapshots = all }, default));
    }

    public async Task CreateAsync(string name, long number)
    {
        await Store.CreateAsync(Name(name), 3 * ObjectBytes, VolumeInfo.SmallestObjectOrder);
        await FillAsync(name, number);
    }

    public async Task ExpectAsync(string name, long number)
    {
        Block.Volume volume = await Store.OpenAsync(Name(name));
        Assert.Equal(3 * ObjectBytes, volume.Size);
        for (long at = 0; at < volume.Size; at += ObjectBytes)
        {
            Assert.Equal(number, await Numbers.ReadAsync(volume, at));
        }
    }

    public async Task<VolumeInfo?> FindAsync(string name) =>
        await Storage.Volumes.LookUps.OrNullAsync(Store.GetAsync(Name(name)));

    public void Run(Func<Task> test) => Volumes.Run(test);

    internal sealed class RunningGateway : IAsyncDisposable
    {
        private readonly CancellationTokenSource _stop = new();
        private readonly Task _running;

        public RunningGateway(ClusterServices services, Action<string> log) =>
            (Services, _running) = (services, services.Runner.RunAsync(log, _stop.Token));

        public ClusterServices Services { get; }

        public async ValueTask DisposeAsync()
        {
            _stop.Cancel();
            await _running;
        }
    }
}
