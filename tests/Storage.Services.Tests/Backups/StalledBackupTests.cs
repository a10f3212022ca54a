using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Tests.Kit.Stores;
using Xunit;

namespace Storage.Services.Tests;

/// <summary>What users are told while a scheduled backup has begun and not ended.</summary>
public sealed class StalledBackupTests : IDisposable
{
    private const string Name = "pool/often";

    private readonly BackupWorld _backups = new();
    private readonly JobWorld _world;

    public StalledBackupTests() => _world = new JobWorld(_backups.Cluster);

    private ScheduleService Schedules => _world.Observer.Schedules;

    public void Dispose() => _backups.Dispose();

    [Fact]
    [Trait("Length", "long")]
    public void AStoreThatIsAwayShowsInTheJobTheScheduleAndHealthUntilItIsBack() =>
        _backups.Run(async () =>
        {
            const string Reason = "it keeps trying: backup target store: the store answers 503";
            await CreateAsync(1);
            _backups.Override = _ => Task.FromResult(ServerAnswer.Error(503, "ServiceUnavailable"));
            DateTimeOffset began = _world.Store.Time.GetUtcNow();
            await using var gateway = _world.Start();

            Schedule waiting = await UntilAsync(one => one is { HasError: true, MissedRuns: > 0 });
            Job job = Assert.Single(await _world.ListAsync());
            Assert.Equal((JobStates.Running, 1, true), (job.State, job.Attempts, waiting.Running));
            Assert.StartsWith(Reason, JobStates.ObstacleOf(job));
            Assert.DoesNotContain("127.0.0.1", job.Error.Message);
            Assert.Equal($"job {job.Id}: {JobStates.ObstacleOf(job)}", waiting.Error);
            Assert.Contains(Reason, Assert.Single((await HealthAsync(OverdueWork.LongestStall)).Failed));
            Assert.Empty(
                (await HealthAsync(began - _world.Store.Time.GetUtcNow() + (OverdueWork.LongestStall / 2))).Failed
            );

            _backups.Override = null;
            await UntilAsync(one => one.HasLastRun && one.MissedRuns >= waiting.MissedRuns);
            Assert.Equal(JobStates.Succeeded, (await _world.GetAsync(job)).State);
            Assert.Empty((await HealthAsync(OverdueWork.LongestStall)).Failed);
        });

    [Fact]
    public void AScheduleThatIsPausedWhileItStartsItsJobStillFollowsIt() =>
        _backups.Run(async () =>
        {
            await CreateAsync(3600);
            var release = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            _backups.Override = async request =>
            {
                await release.Task;
                return _backups.Serve(request);
            };
            bool isPaused = false;
            VolumeStore store = _world.Volumes.NewStore(
                before: async (target, _) =>
                {
                    if (
                        !isPaused
                        && target.StartsWith(OperatorObjects.Schedules, StringComparison.Ordinal)
                        && (await _world.ListAsync()).Count > 0
                    )
                    {
                        await Schedules.UpdateAsync(new() { Schedule = Name, Paused = true }, Caller.Self, default);
                        isPaused = true;
                    }
                }
            );
            await using var gateway = _world.Start(_world.Process(store));
            await UntilAsync(one => one is { HasPausedSince: true, HasLastJob: true });

            Schedule asked = await Schedules.RunAsync(new() { Schedule = Name }, Caller.Self, default);
            Assert.EndsWith("under way, so no other was added", ScheduleText.AfterAsking(asked));
            Assert.Equal(("paused, running", false), (ScheduleText.State(asked), asked.HasError));

            await Schedules.UpdateAsync(new() { Schedule = Name, Paused = false }, Caller.Self, default);
            Assert.EndsWith(
                $"job {asked.LastJob} has not ended",
                Assert.Single((await HealthAsync(TimeSpan.FromHours(2))).Missed)
            );

            release.SetResult();
            Schedule after = await UntilAsync(one => one.HasLastRun);
            Assert.Equal((Assert.Single(await _world.ListAsync()).Id, false), (after.LastJob, after.Running));
        });

    private async Task CreateAsync(long everySeconds)
    {
        await _backups.AddTargetAsync();
        await _world.CreateAsync("disk", 1);
        var request = new CreateScheduleRequest
        {
            Schedule = Name,
            Volume = "pool/disk",
            Target = "store",
            EverySeconds = everySeconds,
        };
        await Schedules.CreateAsync(request, Caller.Self, default);
    }

    // The store's client pauses in real time, so the cluster's time sets no limit here.
    private async Task<Schedule> UntilAsync(Func<Schedule, bool> condition)
    {
        for (long deadline = Environment.TickCount64 + 90_000; ; await _world.PauseAsync(JobWorld.Quick.Poll))
        {
            Schedule now = await Schedules.GetAsync(new() { Schedule = Name }, Caller.Self, default);
            if (condition(now))
            {
                return now;
            }

            Assert.True(Environment.TickCount64 < deadline, $"{now}");
        }
    }

    private Task<OverdueWork> HealthAsync(TimeSpan later) =>
        OverdueWork.FindAsync(
            _world.Store.Client,
            _world.Store.Client.Map!.FindPool("pool")!,
            _world.Store.Time.GetUtcNow() + later,
            JobWorld.QuickSchedules.Grace,
            default
        );
}
