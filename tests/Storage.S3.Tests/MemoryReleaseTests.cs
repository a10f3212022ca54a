using Storage.Reactor;
using Storage.S3.Objects;
using Storage.S3.Tests.Kit;
using Xunit;

namespace Storage.S3.Tests;

public sealed class MemoryReleaseTests
{
    [Fact]
    public async Task MemoryGoesBackOnceABusyTimeIsOverAndAFailureIsTriedAgain()
    {
        var clock = new TestClock(TimeSpan.Zero, 1000);
        var memory = new MemoryBudget(64 << 20, TimeSpan.FromSeconds(1), clock);
        var released = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        using var stop = new CancellationTokenSource();
        var log = new List<string>();
        var chores = new ChoreRunner(clock, (line, _) => log.Add(line));
        Task run = new MemoryRelease(memory, chores, Release).RunAsync(stop.Token);
        await memory.TakeAsync(16 << 20, stop.Token);
        memory.Give(16 << 20);
        await released.Task.WaitAsync(TimeSpan.FromSeconds(30));
        await stop.CancelAsync();
        await run;
        Assert.StartsWith("the release of memory has failed", Assert.Single(log), StringComparison.Ordinal);

        void Release() => _ = log.Count > 0 ? released.TrySetResult() : throw new IOException("not now");
    }
}
