using System.Collections.Concurrent;
using System.Net;
using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Gateway;
using Storage.Invariants;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Tests.Kit.Client;
using Xunit;

namespace Storage.Nbd.Tests;

/// <summary>One client, or one volume, cannot stop the others.</summary>
public sealed class NbdIsolationTests
{
    private const int Read = 0,
        Write = 1,
        WriteZeroes = 6,
        NoHole = 2;

    private static readonly byte[] s_content = [.. Enumerable.Range(1, 4096).Select(i => (byte)(i * 7))];

    [Theory]
    [InlineData(0xFFFFF000U)]
    [InlineData((1U << 30) + 4096)]
    [InlineData((32U << 20) + 1)]
    public void AWriteBeyondTheLimitEndsOnlyItsOwnConnection(uint length)
    {
        using var server = new NbdServerFixture();
        using NbdPeer bystander = server.Connect().Begin("disk"),
            greedy = server.Connect().Begin("huge");
        greedy.Send(NbdPeer.Request(Write, 0, 0, length));
        Assert.True(greedy.IsClosed());
        Assert.Equal(0U, bystander.Do(Write, 0, 0, 4096).Error);
        Assert.Equal(0, server.Server.Failures);
    }

    [Theory]
    [InlineData(Moment.AtOnce)]
    [InlineData(Moment.InTheAnswer)]
    public void AFailureOnOneVolumeEndsOnlyThatVolumesConnections(Moment moment)
    {
        using var gateway = new Gateway();
        using NbdPeer bystander = gateway.Connect("good"),
            first = gateway.Connect("bad"),
            second = gateway.Connect("bad");
        Store(bystander);
        Store(first);

        gateway.FailNext("bad", moment);
        first.Send(NbdPeer.Request(Write, 0, 8192, 1 << 20, 1, new byte[1 << 20]));
        Assert.True(first.IsClosed());
        Assert.True(second.IsClosed());
        Assert.Contains(gateway.Problems, line =>
            line.Contains("volume bad has failed", StringComparison.Ordinal)
            && line.Contains("planted", StringComparison.Ordinal)
        );
        Assert.Equal(0, gateway.LentMemory);
        AssertStored(bystander);

        using NbdPeer again = gateway.Connect("bad");
        AssertStored(again);
        Store(again);
    }

    [Fact]
    public void SilentClientsMakeRoomForAGuest()
    {
        using var server = new NbdServerFixture(new NbdOptions { MaxConnections = 3 });
        using NbdPeer working = server.Connect().Begin("disk"),
            oldest = server.Connect(),
            newer = server.Connect(),
            guest = server.Connect().Begin("odd");
        Assert.True(oldest.IsClosed());
        Assert.Equal(0U, guest.Do(Read, 0, 0, 512).Error);
        Assert.Equal(0U, working.Do(Read, 0, 0, 512).Error);
    }

    [Fact]
    public void AWriteThatNeverGoesOnIsEndedThoughNobodyWaits()
    {
        using var server = new NbdServerFixture(new NbdOptions { StallTimeout = TimeSpan.FromMilliseconds(20) });
        using NbdPeer idle = server.Connect().Begin("disk"),
            stalled = server.Connect().Begin("disk");
        stalled.Send(NbdPeer.Request(Write, 0, 0, 8192, 1, s_content));
        Assert.True(stalled.IsClosed());
        Assert.Equal(0U, idle.Do(Read, 0, 0, 512).Error);
    }

    [Fact]
    public void ATrickleDoesNotKeepMemoryThatOthersWaitFor()
    {
        var watch = new StallWatch(new NbdOptions().StallTimeout);
        Assert.False(watch.IsOverdue(100, isInRequest: true, holdsUpOthers: true)); // it may just have begun
        Assert.False(watch.IsOverdue(10 << 20, isInRequest: true, holdsUpOthers: true));
        Assert.False(watch.IsOverdue((10 << 20) + 1, isInRequest: true, holdsUpOthers: false));
        Assert.True(watch.IsOverdue((10 << 20) + 2, isInRequest: true, holdsUpOthers: true));
    }

    [Fact]
    public void AClientHasOnlyAFewLongZeroingsUnderWay()
    {
        using var gateway = new Gateway();
        using NbdPeer client = gateway.Connect("bad");
        Store(client);
        gateway.FailNext("bad", Moment.Never);
        client.Send([.. Enumerable.Range(0, 500).SelectMany(_ => NbdPeer.Request(WriteZeroes, NoHole, 0, 64 << 20))]);
        Assert.True(SpinWait.SpinUntil(() => gateway.Unanswered > 0, TimeSpan.FromSeconds(20)));
        using NbdPeer bystander = gateway.Connect("good");
        Store(bystander);
        Assert.InRange(gateway.Unanswered, 1, 2 * 16);
    }

    private static void Store(NbdPeer peer)
    {
        peer.Send(NbdPeer.Request(Write, 0, 0, 4096, 1, s_content));
        Assert.Equal(0U, peer.Answer().Error);
    }

    private static void AssertStored(NbdPeer peer) => Assert.Equal(s_content, peer.Do(Read, 0, 0, 4096).Data[8..]);

    /// <summary>When an operation on a volume's data throws.</summary>
    public enum Moment
    {
        AtOnce,
        InTheAnswer,

        /// <summary>It and all later ones are never answered.</summary>
        Never,
    }

    /// <summary>A gateway with all its layers, before a cluster in memory.</summary>
    private sealed class Gateway : IDisposable
    {
        private readonly LoopThread _thread = new("nbd-test", failure => Environment.FailFast("loop", failure));
        private readonly FailingClient _client = new(new MemoryObjectClient());
        private readonly VolumeStore _store;
        private readonly NbdServer _server;

        public Gateway()
        {
            _store = new VolumeStore(_client, _thread.Loop.TimeProvider, new Random(1), new StillAuthority(_client));
            _server = OnLoop(async () =>
            {
                await _store.CreateAsync(VolumeName.Parse("good"), 64 << 20);
                await _store.CreateAsync(VolumeName.Parse("bad"), 64 << 20);
                var volumes = new GatewayCore(_store, new("gateway"));
                return new NbdServer(_thread.Loop, new IPEndPoint(IPAddress.Loopback, 0), volumes);
            });
            _server.ConnectionFailed += (_, problem) => Problems.Enqueue(problem);
        }

        public ConcurrentQueue<string> Problems { get; } = new();

        public long LentMemory => OnLoop(() => Task.FromResult(_server.Memory.Lent));

        public int Unanswered => OnLoop(() => Task.FromResult(_client.Unanswered));

        public NbdPeer Connect(string export) => new NbdPeer(_server.LocalEndPoint).Begin(export);

        public void FailNext(string volume, Moment moment) =>
            OnLoop(async () => _client.Next = ((await _store.GetAsync(VolumeName.Parse(volume))).Id, moment));

        public void Dispose()
        {
            _thread.InvokeAsync(_server.Dispose).GetAwaiter().GetResult();
            _thread.Dispose();
        }

        private T OnLoop<T>(Func<Task<T>> work) =>
            _thread.InvokeAsync(work).WaitAsync(TimeSpan.FromSeconds(30)).GetAwaiter().GetResult();
    }

    // A cluster in memory has neither snapshots nor a blocklist.
    private sealed class StillAuthority(IObjectClient client) : IVolumeAuthority
    {
        public ValueTask<ulong> CreateAsync(long pool, ulong request, CancellationToken cancellation) =>
            throw new NotSupportedException();

        public ValueTask<Epoch> PublishAsync(long pool, CancellationToken cancellation) => new(client.Map!.Epoch);

        public ValueTask RemoveAsync(long pool, ulong snapshot, CancellationToken cancellation) =>
            throw new NotSupportedException();

        public ValueTask<Epoch> FenceAsync(ulong lockOwner, CancellationToken cancellation) => new(client.Map!.Epoch);
    }

    private sealed class FailingClient(IObjectClient inner) : PassingClient(inner)
    {
        public (string VolumeId, Moment Moment)? Next { get; set; }

        public int Unanswered { get; private set; }

        public override ValueTask<OperationResult> ExecuteAsync(
            long pool,
            string objectName,
            ObjectOperation operation,
            OperationContext context,
            CancellationToken cancellation = default
        )
        {
            if (
                Next is not { } next
                || !objectName.StartsWith(VolumeInfo.DataPrefixOf(next.VolumeId), StringComparison.Ordinal)
            )
            {
                return Inner.ExecuteAsync(pool, objectName, operation, context, cancellation);
            }

            if (next.Moment == Moment.Never)
            {
                Unanswered++;
                return new(new TaskCompletionSource<OperationResult>().Task);
            }

            Next = null;
            return next.Moment == Moment.AtOnce ? throw new InvariantException("planted") : FailLaterAsync();
        }

        private static async ValueTask<OperationResult> FailLaterAsync()
        {
            await Task.Yield();
            throw new InvariantException("planted");
        }
    }
}
