using Storage.Client;
using Storage.Messaging;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>Large writes take turns while there are small ones. All times are virtual.</summary>
public sealed class LargeWriteTests
{
    private const int Large = 16 << 10; // fills the narrowest window
    private const int Stream = 20;

    private readonly OsdCluster _cluster = new(3, configure: options => options with { LargeWriteBytes = Large / 16 });
    private readonly Random _random = new(1);

    public LargeWriteTests() => _cluster.WaitClean();

    private OsdDaemon Primary => _cluster.Daemon(_cluster.Primary(_cluster.Group));

    private long Delayed => Primary.Host.Counters.DelayedLargeWrites;

    [Fact]
    public void WithoutSmallWritesNoLargeOneWaits()
    {
        WriteSmallOnes();
        _cluster.RunFor(1);
        Finish(StartStream(_cluster.Client));
        Assert.Equal(0, Delayed);
    }

    [Fact]
    public void ASmallWriteOvertakesTheLargeOnesOfItsPgAndThoseKeepTheirOrder()
    {
        WriteSmallOnes();
        Task<ResultCode>[] stream = StartStream(_cluster.Client);
        Assert.Equal(ResultCode.Ok, _cluster.Write("small", Bytes(100)));
        Assert.InRange(stream.Count(write => write.IsCompleted), 1, 2);
        Assert.Equal(Stream - 1, Delayed);
        for (int i = stream.Count(write => write.IsCompleted); i < Stream; i++)
        {
            Assert.True(_cluster.Loop.RunUntil(() => stream[i].IsCompleted, TimeSpan.FromSeconds(60)));
            Assert.DoesNotContain(stream[(i + 1)..], write => write.IsCompleted);
        }
    }

    [Fact]
    public void OperationsOnOneObjectKeepTheirOrder()
    {
        WriteSmallOnes();
        Task<ResultCode>[] stream = StartStream(_cluster.Client);
        byte[] large = Bytes(Large);
        byte[] small = Bytes(100);
        Task<ResultCode> first = _cluster.Loop.Invoke(() => OsdCluster.WriteAsync(_cluster.Client, "both", large));
        Task<byte[]?> between = _cluster.Loop.Invoke(() => OsdCluster.ReadAsync(_cluster.Client, "both"));
        Task<ResultCode> second = _cluster.Loop.Invoke(() => OsdCluster.WriteAsync(_cluster.Client, "both", small));
        Finish([.. stream, first, second]);
        Assert.Equal(Stream, Delayed);
        Assert.Equal(large, _cluster.Loop.Run(() => between, TimeSpan.FromSeconds(60)));
        Assert.Equal([.. small, .. large[small.Length..]], _cluster.Read("both")!);
    }

    [Fact]
    public void AWriteThatHangsDoesNotKeepTheOthersOut()
    {
        WriteSmallOnes();
        int primary = _cluster.Primary(_cluster.Group);
        _cluster.Network.SlowDown($"host{primary}", $"host{(primary + 1) % 3}", TimeSpan.FromSeconds(1));
        long begun = Primary.Host.Counters.QueueLatency.Count;
        Task<ResultCode>[] stream = StartStream(_cluster.Client);
        _cluster.RunFor(0.3); // the small writes still count
        Assert.Equal((Stream - 1, Stream), (Delayed, Primary.Host.Counters.QueueLatency.Count - begun));
        Assert.DoesNotContain(stream, write => write.IsCompleted);
        Finish(stream);
    }

    [Fact]
    public void WritesThatWaitWhenTheirConnectionBreaksAreSentAgainAndLeaveNothingBehind()
    {
        WriteSmallOnes();
        Task<ResultCode>[] stream = StartStream(_cluster.Client);
        _cluster.RunUntil(() => Delayed == Stream - 1, "all large writes at the primary");
        _cluster.Network.BreakConnections("client7", $"host{_cluster.Primary(_cluster.Group)}");
        Finish(stream);
        _cluster.RunFor(1);
        List<string> left = [];
        Primary.ListLeftovers(left);
        Assert.Empty(left);
        _cluster.AssertCopiesEqual(_cluster.Group, Enumerable.Range(0, Stream).Select(i => $"large{i}"));
    }

    [Fact]
    public void TheWindowGrowsWhileSmallWritesDoNotSufferAndShrinksWhenTheyDo()
    {
        var window = new LargeWriteWindow(1000);
        TimeSpan now = TimeSpan.Zero;
        Assert.Equal(long.MaxValue, window.BytesAt(now));
        Assert.Equal(1000, After(1000, milliseconds: 5, isFull: false));
        Assert.Equal(64_000, After(1000, milliseconds: 14, isFull: true));
        Assert.Equal(1000, After(100, milliseconds: 16, isFull: true));

        // The old best latency is forgotten after two periods.
        Assert.Equal(64_000, After(25_000, milliseconds: 16, isFull: true));
        Assert.Equal(long.MaxValue, window.BytesAt(now + TimeSpan.FromSeconds(1)));

        long After(int writes, int milliseconds, bool isFull)
        {
            for (int i = 0; i < writes; i++)
            {
                now += TimeSpan.FromMilliseconds(1);
                window.OnSmallArrived(now);
                window.OnSmallWritten(now, TimeSpan.FromMilliseconds(milliseconds), isFull);
            }

            return window.BytesAt(now);
        }
    }

    [Theory]
    [InlineData(250, 80, true)] // a guest at depth 1 on three busy OSDs
    [InlineData(250, 1, false)]
    [InlineData(1000, 80, false)] // signs of life
    public void FewSmallWritesCountOnlyIfTheirLatencyExplainsIt(int everyMs, int tookMs, bool limits)
    {
        var window = new LargeWriteWindow(1000);
        TimeSpan took = TimeSpan.FromMilliseconds(tookMs);
        for (int i = 0; i < 10; i++)
        {
            TimeSpan now = TimeSpan.FromMilliseconds(i * everyMs);
            window.OnSmallArrived(now);
            window.OnSmallWritten(now + took, took, isWindowFull: false);
            Assert.Equal(limits && i >= 3, window.BytesAt(now + took) < long.MaxValue);
        }
    }

    private byte[] Bytes(int length)
    {
        var bytes = new byte[length];
        _random.NextBytes(bytes);
        return bytes;
    }

    private void WriteSmallOnes()
    {
        for (int i = 0; i < 5; i++)
        {
            Assert.Equal(ResultCode.Ok, _cluster.Write("small", Bytes(100)));
        }
    }

    private Task<ResultCode>[] StartStream(ObjectClient client) =>
        _cluster.Loop.Invoke(() =>
            Enumerable.Range(0, Stream).Select(i => OsdCluster.WriteAsync(client, $"large{i}", Bytes(Large))).ToArray()
        );

    private void Finish(Task<ResultCode>[] writes) =>
        Assert.All(_cluster.Loop.Run(() => Task.WhenAll(writes), TimeSpan.FromSeconds(60)), result =>
            Assert.Equal(ResultCode.Ok, result)
        );
}
