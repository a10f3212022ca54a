using Storage.ObjectStore.Disk;
using Xunit;

namespace Storage.ObjectStore.Tests;

/// <summary>How many threads read the database, and that every read ends.</summary>
public sealed class FetchThreadsTests
{
    [Theory]
    [InlineData(1, 1)]
    [InlineData(2, 1)]
    [InlineData(32, 5)]
    public void CachedReadsTakeOnlySpareCoresAndOneSeekCallsAllThreads(int cores, int threads)
    {
        var concurrency = new FetchConcurrency(cores);
        Assert.Equal(threads, concurrency.ThreadsFor(32));
        concurrency.Count(TimeSpan.FromMilliseconds(8));
        Assert.Equal((3, FetchConcurrency.MostThreads), (concurrency.ThreadsFor(3), concurrency.ThreadsFor(32)));
        for (int i = 0; i < 100; i++)
        {
            concurrency.Count(TimeSpan.Zero);
        }

        Assert.Equal(threads, concurrency.ThreadsFor(32));
    }

    [Fact]
    public void AReadThatHangsKeepsNoOtherWaiting()
    {
        using var kit = new StoreKit(threads: true);
        using var disk = new ManualResetEventSlim();
        var threads = new FetchThreads(kit.Loop, inline: false);
        int finished = 0;
        for (int i = 0; i < 30; i++)
        {
            threads.Run(new Job(i == 2 ? disk : null, () => finished++));
        }

        bool othersEnded = kit.RunUntil(() => finished == 29);
        disk.Set();
        Assert.True(othersEnded && kit.RunUntil(() => finished == 30));
        threads.Stop();
    }

    private sealed class Job(ManualResetEventSlim? disk, Action finished) : IFetchJob
    {
        public void Read() => disk?.Wait();

        public void Finish() => finished();
    }
}
