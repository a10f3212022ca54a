using System.Globalization;
using Storage.Block;
using Storage.Contracts;
using Storage.Services;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;
using Storage.Simulation.Tracing;

namespace Storage.Simulation.Jobs;

/// <summary>A volume whose guest counts upwards, and of which a schedule takes a snapshot each second. A snapshot must
/// hold what was written before its due time. The schedule must keep its two newest ones, and the user's own.</summary>
internal sealed class ScheduledDisk(JobProcesses processes, ModelDisk disk)
{
    private const int Kept = 2;
    private const string UsersOwn = "often-20000101T000000Z-00000000";

    private readonly List<DateTimeOffset> _writes = [];

    public VolumeName Name => disk.Name;

    private ClusterServices User => processes.Steady;

    private string ScheduleName => $"{Name.Pool}/often";

    public static async Task<ScheduledDisk> CreateAsync(JobProcesses processes)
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
        return new ScheduledDisk(processes, disk);
    }

    public async Task WriteAsync(Random draws)
    {
        await disk.WriteAsync(draws, 0, _writes.Count + 1);
        _writes.Add(User.Context.Time.GetUtcNow());
    }

    /// <summary>Waits for a run after the last write, removes the schedule, and compares its snapshots.</summary>
    public async Task CheckAsync(Coverage coverage)
    {
        string lastWrite = Times.Text(_writes[^1]);
        Schedule schedule;
        do
        {
            await Task.Delay(TimeSpan.FromSeconds(0.1), User.Context.Time);
            schedule = await User.Schedules.GetAsync(new() { Schedule = ScheduleName }, Caller.Self, default);
        } while (string.CompareOrdinal(schedule.LastRun, lastWrite) <= 0 || schedule.HasError);

        await User.Schedules.RemoveAsync(new() { Schedule = ScheduleName }, Caller.Self, default);
        await processes.EndAsync();

        // A run that had begun before the removal may have added one more.
        IReadOnlyList<VolumeSnapshot> all = await User.Context.Store.ListSnapshotsAsync(Name);
        string[] names = [.. all.Where(one => one.State == SnapshotState.Ready).Select(one => one.Name)];
        if (names is not [UsersOwn, ..] || !names.Contains(schedule.LastSnapshot) || all.Count > Kept + 2)
        {
            throw new SimulationFailedException(
                $"after {schedule.LastRun} the snapshots are {string.Join(", ", all.Select(one => one.Name))}"
            );
        }

        foreach (string name in names.Skip(1))
        {
            var due = DateTimeOffset.ParseExact(
                name.Split('-')[1],
                "yyyyMMdd'T'HHmmss'Z'",
                CultureInfo.InvariantCulture,
                DateTimeStyles.AssumeUniversal
            );
            if ((await disk.ReadAsync(name))[0] < _writes.Count(time => time < due))
            {
                throw new SimulationFailedException($"snapshot {name} lacks what was written before it was due");
            }
        }

        coverage.Count("job.schedule_checked");
    }
}
