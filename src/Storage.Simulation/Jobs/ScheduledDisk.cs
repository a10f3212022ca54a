using System.Globalization;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Services;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;
using Storage.Simulation.Tracing;

namespace Storage.Simulation.Jobs;

/// <summary>A volume whose guest counts upwards, and of which a schedule takes a snapshot each second. A snapshot must
/// hold what was written before its due time. The schedule must keep its two newest ones, and the user's own.
/// A clock that is days ahead may have made its first run, which must neither stop it nor cost a good snapshot.
/// Its user may pause it while the guest writes. A paused one must run when it is asked to, and only then.
/// </summary>
internal sealed class ScheduledDisk(JobProcesses processes, ModelDisk disk)
{
    private const int Kept = 2;
    private const string UsersOwn = "often-20000101T000000Z-00000000";

    private readonly List<DateTimeOffset> _writes = [];
    private bool _wasMisled;
    private string _askedFor = "";

    public VolumeName Name => disk.Name;

    private ClusterServices User => processes.Steady;

    private bool CanPause => User.Context.Client.Map!.Level >= FormatLevel.PausedSchedules;

    private string ScheduleName => $"{Name.Pool}/often";

    public static async Task<ScheduledDisk> CreateAsync(JobProcesses processes, Random draws)
    {
        ModelDisk disk = await ModelDisk.CreateAsync(processes, new VolumeName(SimulatedCluster.PoolName, "scheduled"));
        await processes.InsistAsync(store => store.CreateSnapshotAsync(disk.Name with { Snapshot = UsersOwn }));
        var request = new CreateScheduleRequest
        {
            Schedule = "often",
            Volume = disk.Name.ToString(),
            EverySeconds = 1,
            Keep = new BackupRetention { Last = Kept },
        };
        await processes.Steady.Schedules.CreateAsync(request, Caller.Self, default);
        var scheduled = new ScheduledDisk(processes, disk);
        if (draws.Next(2) == 0 && processes.Steady.Context.Client.Map!.Level >= FormatLevel.SchedulesReturn)
        {
            await scheduled.RunOnceAtAsync(processes.NewMisled(TimeSpan.FromDays(1 + draws.Next(1000))));
        }

        return scheduled;
    }

    public async Task WriteAsync(Random draws)
    {
        await disk.WriteAsync(draws, 0, _writes.Count + 1);
        _writes.Add(User.Context.Time.GetUtcNow());
        if (CanPause && draws.Next(8) == 0)
        {
            await SetPausedAsync(draws.Next(2) == 0);
        }
    }

    /// <summary>Waits for some runs after the last write, removes the schedule, and compares its snapshots.</summary>
    public async Task CheckAsync(Coverage coverage)
    {
        if (CanPause)
        {
            await SetPausedAsync(false);
            await AwaitRunsAsync();
            await CheckPauseAsync();
            coverage.Count("job.schedule_paused");
        }

        (Schedule schedule, DateTimeOffset horizon) = await AwaitRunsAsync();
        await User.Schedules.RemoveAsync(new() { Schedule = ScheduleName }, Caller.Self, default);
        await processes.EndAsync();

        // A run that had begun before the removal may have added one more. Those from the future stay besides.
        IReadOnlyList<VolumeSnapshot> all =
        [
            .. (await User.Context.Store.ListSnapshotsAsync(Name)).Where(one => DueOf(one.Name) <= horizon),
        ];
        string[] names = [.. all.Where(one => one.State == SnapshotState.Ready).Select(one => one.Name)];
        if (names is not [UsersOwn, ..] || !names.Contains(schedule.LastSnapshot) || all.Count > Kept + 2)
        {
            throw new SimulationFailedException(
                $"after {schedule.LastRun} the snapshots are {string.Join(", ", all.Select(one => one.Name))}"
            );
        }

        if (names.Length < 1 + Kept)
        {
            throw new SimulationFailedException(
                $"the schedule has kept too few good snapshots: {schedule.LastSnapshot}"
            );
        }

        foreach (string name in names.Skip(1))
        {
            if ((await disk.ReadAsync(name))[0] < _writes.Count(time => time < DueOf(name)))
            {
                throw new SimulationFailedException($"snapshot {name} lacks what was written before it was due");
            }
        }

        coverage.Count("job.schedule_checked");
        if (_wasMisled)
        {
            coverage.Count("job.schedule_brought_back");
        }
    }

    private static DateTimeOffset DueOf(string snapshot) =>
        DateTimeOffset.ParseExact(
            snapshot.Split('-')[1],
            "yyyyMMdd'T'HHmmss'Z'",
            CultureInfo.InvariantCulture,
            DateTimeStyles.AssumeUniversal
        );

    private Task<Schedule> SetPausedAsync(bool isPaused) =>
        User.Schedules.UpdateAsync(new() { Schedule = ScheduleName, Paused = isPaused }, Caller.Self, default);

    private async Task CheckPauseAsync()
    {
        Schedule paused = await SetPausedAsync(true);
        await ExpectNoRunAsync(paused);

        // A leap of the clocks makes the service refuse, until a gateway has brought the schedule back.
        Schedule now = paused;
        for (bool isAsked = false; now.LastRun == paused.LastRun; now = await PollAsync())
        {
            isAsked = (isAsked && now.NextRun == _askedFor) || await TryAskAsync();
        }

        await SetPausedAsync(false);
    }

    private async Task<bool> TryAskAsync()
    {
        try
        {
            _askedFor = (
                await User.Schedules.RunAsync(new() { Schedule = ScheduleName }, Caller.Self, default)
            ).NextRun;
            return true;
        }
        catch (ServiceException e) when (e.Code == ErrorCode.Conflict)
        {
            return false;
        }
    }

    // Waits until gateways have passed over a due time.
    private async Task ExpectNoRunAsync(Schedule paused)
    {
        Schedule now;
        do
        {
            now = await PollAsync();
            if (now.LastRun != paused.LastRun || now.State != "paused")
            {
                throw new SimulationFailedException($"a paused schedule is {now.State}, and has run at {now.LastRun}");
            }
        } while (now.NextRun == paused.NextRun);
    }

    private async Task RunOnceAtAsync(ClusterServices gateway)
    {
        _wasMisled = true;
        using var stop = new CancellationTokenSource();
        Task running = gateway.Runner.RunAsync(static _ => { }, stop.Token);
        while (!(await PollAsync()).HasLastRun) { }

        stop.Cancel();
        await running;
    }

    // Waits for enough runs without trouble to replace all that the schedule keeps. A run during a leap of all clocks
    // lies in the future once the leap is undone, and then counts no more. Returns where the future begins.
    private async Task<(Schedule Last, DateTimeOffset Horizon)> AwaitRunsAsync()
    {
        var runs = new HashSet<string>();
        string before = (await PollAsync()).LastRun;
        while (true)
        {
            Schedule schedule = await PollAsync();
            DateTimeOffset horizon = User.Context.Time.GetUtcNow() + ClusterClock.Tolerance;
            if (schedule.LastRun != before && !schedule.HasError)
            {
                runs.Add(schedule.LastRun);
                runs.RemoveWhere(run => string.CompareOrdinal(run, Times.Text(horizon)) > 0);
                if (runs.Count >= Kept && runs.Contains(schedule.LastRun))
                {
                    return (schedule, horizon);
                }
            }
        }
    }

    private async Task<Schedule> PollAsync()
    {
        await Task.Delay(TimeSpan.FromSeconds(0.1), User.Context.Time);
        return await User.Schedules.GetAsync(new() { Schedule = ScheduleName }, Caller.Self, default);
    }
}
