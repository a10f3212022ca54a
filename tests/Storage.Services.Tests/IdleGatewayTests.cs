using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Tests.Kit.Block;
using Xunit;

namespace Storage.Services.Tests;

/// <summary>A gateway without work leaves the OSDs alone, and still finds new work within one poll.</summary>
public sealed class IdleGatewayTests
{
    private const int Tables = 3 * 2;
    private static readonly JobOptions s_usual = new();
    private static readonly TimeSpan s_prompt = s_usual.Poll + TimeSpan.FromSeconds(0.5);

    [Theory]
    [InlineData(FormatLevel.Watches, 1)]
    [InlineData(FormatLevel.Gateways, 30)]
    public void ItReadsEachTableOnceAMinuteWhenTheUpgradeIsFinished(byte level, int readsPerMinute)
    {
        var world = new JobWorld(new VolumeWorld(level));
        world.Run(async () =>
        {
            int operations = 0;
            VolumeStore counting = world.Volumes.NewStore(before: (_, _) => Task.FromResult(operations++));
            await using var gateway = world.Start(world.Process(counting, s_usual));
            await world.PauseAsync(TimeSpan.FromSeconds(9));
            operations = 0;
            await world.PauseAsync(TimeSpan.FromMinutes(2));
            Assert.Equal(2 * Tables * readsPerMinute, operations);
            Assert.Empty(world.Log);
        });
    }

    [Theory]
    [InlineData(FormatLevel.Watches)]
    [InlineData(FormatLevel.Gateways)]
    public void ItRunsWhatATenantHasLeftWithAnotherProcessWithinOnePoll(byte level)
    {
        var world = new JobWorld(new VolumeWorld(level));
        world.Run(async () =>
        {
            Caller tenant = await world.Volumes.AddTenantAsync("a");
            await world.CreateAsync("fast/a/disk", 1);
            await using var gateway = world.Start(world.Process(options: s_usual));
            await world.PauseAsync(TimeSpan.FromSeconds(9));
            var copy = new CopyVolumeRequest { Volume = "fast/a/disk", Target = "fast/a/copy" };
            Job job = await world.Observer.Jobs.StartAsync(world.Observer.Copy, copy, tenant, default);
            await world.PauseAsync(s_prompt);
            Assert.Equal(JobStates.Succeeded, (await world.GetAsync(job)).State);

            await world.PauseAsync(TimeSpan.FromSeconds(9));
            var schedule = new CreateScheduleRequest
            {
                Schedule = "often",
                Volume = "fast/a/disk",
                EverySeconds = 20,
                Keep = new BackupRetention { Last = 5 },
            };
            await world.Observer.Schedules.CreateAsync(schedule, tenant, default);
            await world.PauseAsync(s_prompt);
            Assert.Single(await world.Volumes.SnapshotsAsync("fast/a/disk"));
            await world.PauseAsync(TimeSpan.FromSeconds(20)); // no write announces the second run
            Assert.Equal(2, (await world.Volumes.SnapshotsAsync("fast/a/disk")).Count);
        });
    }

    [Fact]
    public void ItTakesOverFromACommandThatWasKilledRightAfterItsSubmission()
    {
        var world = new JobWorld();
        world.Run(async () =>
        {
            await world.CreateAsync("disk", 1);
            await using var gateway = world.Start(world.Process(options: s_usual));
            await world.PauseAsync(TimeSpan.FromSeconds(9));
            var copy = new CopyVolumeRequest { Volume = "pool/disk", Target = "pool/copy" };
            for (int steps = 0; (await world.ListAsync()).Count == 0; steps++)
            {
                await world.EndsWithinAsync(steps, at => at.Jobs.StartAsync(at.Copy, copy, Caller.Self, default));
            }

            await world.PauseAsync(s_usual.Patience + (2 * s_prompt));
            Assert.Contains(world.Log, line => line.StartsWith("taking over", StringComparison.Ordinal));
            Assert.Equal(JobStates.Failed, Assert.Single(await world.ListAsync()).State); // it had not begun
        });
    }
}
