using System.Diagnostics;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Messaging.Memory;
using Storage.Reactor;
using Storage.Reactor.Virtual;
using Storage.Tests.Kit.Client;
using Xunit;

namespace Storage.Client.Tests;

/// <summary>The rules by which the clients of two loops act as one. The clients follow maps and fences as real ones do,
/// and the test gives their answers.</summary>
public sealed class ObjectRelayTests : IDisposable
{
    private const ulong Owner = 77;
    private const ulong Stranger = 78;

    private readonly Side _home = new(1);
    private readonly Side _helper = new(2);
    private readonly ObjectRelay _relay;
    private readonly HelperLink _link;
    private ClusterMap _map = TestMaps.Create(osds: 1);
    private bool _wantsHelp = true;

    public ObjectRelayTests()
    {
        _relay = new ObjectRelay(_home.Loop, _home, (_, _) => _wantsHelp ? _link : null);
        _link = _relay.Add(_helper.Loop, _helper);
        Announce(_map, _home, _helper);
    }

    public void Dispose()
    {
        _home.Real.Dispose();
        _helper.Real.Dispose();
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void AnObjectChangesItsLoopOnlyWhenNoneOfItsOperationsIsUnderWay(bool beginsAtHelper)
    {
        (Side first, Side second) = beginsAtHelper ? (_helper, _home) : (_home, _helper);
        _wantsHelp = beginsAtHelper;
        Write("a", key: 1);
        _wantsHelp = !beginsAtHelper;
        Write("b", key: 1);
        Write("other", key: 2);
        Settle();
        first.Answer();
        Settle();
        Write("c", key: 1);
        Settle();
        Assert.Equal(["b", "c"], first.Waiting);
        Assert.Equal(["other"], second.Waiting);

        first.Answer();
        first.Answer();
        Settle();
        Write("d", key: 1);
        Settle();
        Assert.Equal(["other", "d"], second.Waiting);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void AWriteIsCancelledOnlyBeforeItHasBegun(bool isHelped)
    {
        _wantsHelp = isHelped;
        Side side = isHelped ? _helper : _home;
        using var cancellation = new CancellationTokenSource();
        Task<ResultCode> begun = Write("begun", 1, cancellation.Token);
        Task<ResultCode> read = Start("read", 2, new ObjectOperation().Add(OperationCode.Stat), cancellation.Token);
        Settle();
        cancellation.Cancel();
        Task<ResultCode> late = Write("late", 1, cancellation.Token);
        Settle();
        Assert.Equal((false, true, true), (begun.IsCompleted, read.IsCanceled, late.IsCanceled));
        Assert.Equal(["begun", "read"], side.Waiting);

        side.Answer();
        Assert.Equal(ResultCode.Ok, Outcome(begun));
    }

    [Fact]
    public void AHelperSendsByTheHomesMapAlsoIfNoMonitorHasToldIt()
    {
        Announce(Fence(Stranger), _home);
        Write("a");
        Settle();
        Assert.Equal(_map.Epoch, Assert.Single(_helper.Sent).Epoch);
    }

    [Fact]
    public void AnOwnerStaysFencedThatOnlyTheHomeHasSeenOnTheBlocklist()
    {
        Announce(Fence(Owner), _home);
        Announce(Unfence(Owner), _home);
        Assert.Equal(ResultCode.Blocklisted, Outcome(Write("a")));
        Assert.Empty(_helper.Sent);
    }

    [Theory]
    [InlineData(Owner, true, false)]
    [InlineData(Owner, false, false)]
    [InlineData(Stranger, true, true)]
    [InlineData(Stranger, false, false)] // the helper cannot tell whose fence it has missed
    public void AWriteThatHasWaitedOutItsFenceAtAHelperIsNotSent(ulong fenced, bool seesEachMap, bool isSent)
    {
        Task<ResultCode> write = Write("a");
        Announce(Fence(fenced), seesEachMap ? [_helper] : []);
        Announce(Unfence(fenced), _helper);
        Settle();
        Assert.Equal(isSent, _helper.Sent.Count == 1);
        Assert.True(isSent || Outcome(write) == ResultCode.Blocklisted);
        Assert.True(_link.IsUsable);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void AFenceOfTheHomesClientHoldsWhicheverLoopLearnsOfIt(bool homeLearns)
    {
        Announce(Fence(_home.ClientId), homeLearns ? _home : _helper);
        Assert.Equal(ResultCode.Blocklisted, Outcome(Write("a")));
        Assert.Empty(_helper.Sent);
    }

    [Fact]
    public void AHelperWhoseClientIsFencedGetsNoMoreWork()
    {
        Announce(Fence(_helper.ClientId), _home, _helper);
        Assert.Equal(ResultCode.Blocklisted, Outcome(Write("a")));
        Write("b");
        Assert.Equal(["b"], _home.Waiting);
    }

    [Fact]
    public void AHelperThatStandsStillIsNoticed()
    {
        Write("a");
        _home.Loop.RunFor(TimeSpan.Zero);
        Assert.True(_link.HasKeptUp());
        Assert.False(_link.HasKeptUp());
        Settle();
        Assert.True(_link.HasKeptUp());
    }

    [Fact]
    public void ATracedRequestStaysTracedAtTheHelper()
    {
        using var listener = new ActivityListener
        {
            ShouldListenTo = source => source.Name == Tracing.SourceName,
            Sample = (ref _) => ActivitySamplingResult.AllData,
        };
        ActivitySource.AddActivityListener(listener);
        Tracing.Every = int.MaxValue;
        try
        {
            using Activity request = Tracing.Begin("write")!;
            Write("traced");
            Activity.Current = null;
            Write("untraced");
            Settle();
            Assert.Equal([request, null], _helper.Sent.Select(sent => sent.Span));
        }
        finally
        {
            Tracing.Every = 0;
        }
    }

    [Fact]
    public async Task NeitherOfTwoThreadsAllocatesForAnOperation()
    {
        const int Operations = 2000;
        using var home = new LoopThread("home", failure => Environment.FailFast("a loop ended", failure));
        using var helper = new LoopThread("helper", failure => Environment.FailFast("a loop ended", failure));
        var client = new InstantClient(new MemoryObjectClient());
        HelperLink? link = null;
        var relay = new ObjectRelay(home.Loop, client, (_, _) => link);
        link = relay.Add(helper.Loop, client);
        var request = new ObjectRequest(1, "a", new ObjectOperation().Add(OperationCode.Create), new(LockOwner: Owner));

        await home.InvokeAsync(WriteAllAsync);
        long before = await AllocatedAsync(home) + await AllocatedAsync(helper);
        await home.InvokeAsync(WriteAllAsync);
        long bytes = await AllocatedAsync(home) + await AllocatedAsync(helper) - before;
        Assert.Equal(2 * Operations, relay.Writes);
        Assert.InRange(bytes, 0, 4 * Operations); // the smallest object has 24 bytes

        static Task<long> AllocatedAsync(LoopThread thread) =>
            thread.InvokeAsync(() => Task.FromResult(GC.GetAllocatedBytesForCurrentThread()));

        async Task WriteAllAsync()
        {
            for (int key = 0; key < Operations; key++)
            {
                (await relay.ExecuteAsync(key, false, in request, default)).Dispose();
                relay.End(key);
            }
        }
    }

    private static void Announce(ClusterMap map, params Side[] to) => Array.ForEach(to, side => side.Real.Seed(map));

    private ClusterMap Fence(ulong id) =>
        _map = _map.Apply(
            new()
            {
                Epoch = _map.Epoch.Next,
                Level = _map.Level,
                Blocklisted = { [id] = default },
            }
        );

    private ClusterMap Unfence(ulong id) =>
        _map = _map.Apply(
            new()
            {
                Epoch = _map.Epoch.Next,
                Level = _map.Level,
                Unblocklisted = { id },
            }
        );

    private void Settle()
    {
        foreach (Side side in new[] { _home, _helper, _home })
        {
            side.Loop.RunFor(TimeSpan.Zero);
        }
    }

    private ResultCode? Outcome(Task<ResultCode> task)
    {
        Settle();
        return task.IsCompletedSuccessfully ? task.Result : null;
    }

    private Task<ResultCode> Write(string name, int key = 0, CancellationToken cancellation = default) =>
        Start(name, key, new ObjectOperation().Add(OperationCode.Create), cancellation);

    private Task<ResultCode> Start(string name, int key, ObjectOperation operation, CancellationToken cancellation) =>
        _home.Loop.Invoke(async () =>
        {
            try
            {
                var request = new ObjectRequest(1, name, operation, new(LockOwner: operation.IsWrite ? Owner : 0));
                using OperationResult result = await _relay.ExecuteAsync(key, false, in request, cancellation);
                return result.Result;
            }
            finally
            {
                _relay.End(key);
            }
        });

    private sealed record Sending(
        string Name,
        Epoch Epoch,
        Activity? Span,
        TaskCompletionSource<OperationResult> Answer
    );

    private sealed class InstantClient(IObjectClient maps) : ForwardingClient(maps)
    {
        public override ValueTask<OperationResult> ExecuteAsync(
            long pool,
            string objectName,
            ObjectOperation operation,
            OperationContext context,
            CancellationToken cancellation = default
        ) => new(OperationResult.Create(ResultCode.Ok));
    }

    /// <summary>A loop and its client, which reaches no monitor.</summary>
    private sealed class Side(ObjectClient real) : ForwardingClient(real)
    {
        public Side(ulong id)
            : this(NewClient(new VirtualLoop(), id)) { }

        public ObjectClient Real => real;

        public VirtualLoop Loop => (VirtualLoop)real.Loop;

        public List<Sending> Sent { get; } = [];

        public string[] Waiting => [.. Sent.Select(sent => sent.Name)];

        public override ValueTask<OperationResult> ExecuteAsync(
            long pool,
            string objectName,
            ObjectOperation operation,
            OperationContext context,
            CancellationToken cancellation = default
        )
        {
            var answer = new TaskCompletionSource<OperationResult>();
            cancellation.Register(() => answer.TrySetCanceled(cancellation));
            Sent.Add(new Sending(objectName, real.Map!.Epoch, Activity.Current, answer));
            return new(answer.Task);
        }

        /// <summary>Answers the oldest operation.</summary>
        public void Answer()
        {
            Sending oldest = Sent[0];
            Sent.RemoveAt(0);
            oldest.Answer.SetResult(OperationResult.Create(ResultCode.Ok));
            Loop.RunFor(TimeSpan.Zero);
        }

        private static ObjectClient NewClient(VirtualLoop loop, ulong id) =>
            new(
                loop,
                new MemoryNetwork(loop, new Random(1)).CreateTransport("host", new(EntityKind.Client, id, 1)),
                new ClientOptions { MonitorAddresses = [new("monitor", 1)], ClientId = id },
                new Random(1)
            );
    }
}
