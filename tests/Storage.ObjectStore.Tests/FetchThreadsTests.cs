using Storage.ObjectStore.Disk;
using Storage.Reactor.Virtual;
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
        var loop = new VirtualLoop();
        using var disk = new ManualResetEventSlim();
        var threads = new FetchThreads(loop, inline: false);
        int finished = 0;
        for (int i = 0; i < 30; i++)
        {
            threads.Run(new Job(i == 2 ? disk : null, () => finished++));
        }

        bool othersEnded = Reaches(29);
        disk.Set();
        Assert.True(othersEnded && Reaches(30));
        threads.Stop();

        bool Reaches(int count) =>
            SpinWait.SpinUntil(
                () => loop.RunUntil(() => finished == count, TimeSpan.FromMilliseconds(10)),
                TimeSpan.FromMinutes(1)
            );
    }

    private sealed class Job(ManualResetEventSlim? disk, Action finished) : IFetchJob
    {
        public void Read() => disk?.Wait();

        public void Finish() => finished();
    }
}
