using System.Net;
using System.Net.Sockets;
using Grpc.Core;
using Storage.Rpc.Admin;
using Storage.Tests.Kit.Stores;
using Xunit;

namespace Storage.Rpc.Tests;

public class AdminClientTests
{
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(10);

    [Fact]
    public async Task ACallGoesOnToAMonitorThatConnects()
    {
        await using FakeMonitor monitor = await FakeMonitor.StartAsync();
        using var admin = new AdminClient([Dead(), monitor.Address]);
        OsdIdsReply reply = await admin.OsdOutAsync(new OsdIdsRequest { Osds = { 3, 5 } });
        Assert.Equal([3, 5], reply.Changed);
        using AsyncServerStreamingCall<Event> events = admin.Watch(new WatchRequest());
        Assert.True(await events.ResponseStream.MoveNext(default));
    }

    [Fact]
    public async Task EachSendingOfARequestHasTheCountOfChangesFromBeforeTheFirst()
    {
        await using FakeMonitor first = await FakeMonitor.StartAsync();
        await using FakeMonitor second = await FakeMonitor.StartAsync();
        int answers = 0;
        first.ChangeCount = () => answers++ == 0 ? "7" : "5000";
        first.Refusal = new Status(StatusCode.Unavailable, "no quorum");
        second.IsReady = () => false;
        using var admin = new AdminClient([first.Address, second.Address]);

        await admin.OsdOutAsync(new OsdIdsRequest());
        Assert.Equal(("7", "7"), (first.FirstSentAfter, second.FirstSentAfter));
        await admin.OsdOutAsync(new OsdIdsRequest());
        Assert.Equal("5000", second.FirstSentAfter);
    }

    [Fact]
    public async Task WithoutAnyMonitorAFailureNamesTheAddressAndHowManyWereTried()
    {
        string last = Dead();
        using var admin = new AdminClient([Dead(), last]);
        RpcException e = await Fails(StatusCode.Unavailable, admin.OsdOutAsync(new OsdIdsRequest()));
        Assert.StartsWith($"cannot connect to {last}: ", e.Status.Detail, StringComparison.Ordinal);
        Assert.EndsWith("(2 monitors tried)", e.Status.Detail, StringComparison.Ordinal);
    }

    [Fact]
    public async Task AMonitorWithAnotherAuthorityIsNamedBeforeOneThatIsOutOfReach()
    {
        using var stranger = new UntrustedServer();
        string last = Dead();
        using var admin = new AdminClient([$"https://{stranger.Address}", last]);
        RpcException e = await Fails(StatusCode.Unavailable, admin.OsdOutAsync(new OsdIdsRequest()));
        Assert.Matches(
            $"^cannot connect to {stranger.Address}: .*certificate.*; cannot connect to {last}",
            e.Status.Detail
        );
    }

    [Fact]
    public async Task AConnectionThatTimesOutIsAMonitorThatIsUnavailable()
    {
        using var silent = new TcpListener(IPAddress.Loopback, 0);
        silent.Start();
        using var admin = new AdminClient(
            [$"https://{silent.LocalEndpoint}"],
            new AdminClientOptions { ConnectTimeout = TimeSpan.FromMilliseconds(100) }
        );
        RpcException e = await Fails(StatusCode.Unavailable, admin.StatusAsync(new StatusRequest()));
        Assert.EndsWith("timeout, no answer", e.Status.Detail, StringComparison.Ordinal);
    }

    [Fact]
    public async Task CancellingReachesTheMonitorAndTheCaller()
    {
        await using FakeMonitor monitor = await FakeMonitor.StartAsync();
        using var admin = new AdminClient([monitor.Address]);
        using var stop = new CancellationTokenSource();
        Task<StatusReply> call = admin.StatusAsync(new StatusRequest(), cancellationToken: stop.Token).ResponseAsync;
        await monitor.StatusAsked.Task.WaitAsync(s_patience);
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => call);
        await monitor.CallerLeft.Task.WaitAsync(s_patience);
    }

    [Fact]
    public async Task ACallEndsAfterItsTimeAndNamesTheMonitor()
    {
        await using FakeMonitor monitor = await FakeMonitor.StartAsync();
        using var admin = new AdminClient(
            [monitor.Address],
            new AdminClientOptions { Timeout = TimeSpan.FromMilliseconds(300) }
        );
        RpcException e = await Fails(StatusCode.DeadlineExceeded, admin.StatusAsync(new StatusRequest()));
        Assert.Equal($"{monitor.Address} did not answer Status in time", e.Status.Detail);
        await monitor.CallerLeft.Task.WaitAsync(s_patience);
    }

    [Fact]
    public async Task EventsComeOneByOneUntilTheReaderLeaves()
    {
        await using FakeMonitor monitor = await FakeMonitor.StartAsync();
        using var admin = new AdminClient([monitor.Address]);
        using (AsyncServerStreamingCall<Event> call = admin.Watch(new WatchRequest()))
        {
            Assert.True(await call.ResponseStream.MoveNext(default));
            Assert.True(await call.ResponseStream.MoveNext(default));
            Assert.Equal(2u, call.ResponseStream.Current.Epoch);
        }

        await monitor.CallerLeft.Task.WaitAsync(s_patience);
    }

    [Fact]
    public async Task AReplyOverTheLimitIsRefused()
    {
        await using FakeMonitor monitor = await FakeMonitor.StartAsync();
        using var admin = new AdminClient([monitor.Address], new AdminClientOptions { LongestReply = 3 });
        await Fails(StatusCode.ResourceExhausted, admin.OsdOutAsync(new OsdIdsRequest { Osds = { 1, 2, 3 } }));
    }

    [Fact]
    public async Task ACallMovesOnUnderItsOwnIdFromAMonitorWithoutQuorum()
    {
        await using FakeMonitor minority = await FakeMonitor.StartAsync();
        minority.Refusal = new Status(StatusCode.Unavailable, "no quorum");
        await using FakeMonitor majority = await FakeMonitor.StartAsync();
        majority.IsReady = () => false; // so that the first one is asked
        using var admin = new AdminClient([minority.Address, majority.Address]);
        Assert.Equal(4u, (await admin.OsdOutAsync(new OsdIdsRequest())).Epoch);
        Assert.Equal(4u, (await admin.OsdOutAsync(new OsdIdsRequest())).Epoch);
        Guid first = Assert.Single(minority.Asked).Id; // the second call went to where the first was answered
        Assert.Equal(2, majority.Asked.Length);
        Assert.Equal(first, majority.Asked[0].Id);
        Assert.NotEqual(first, majority.Asked[1].Id);
        Assert.NotEqual(Guid.Empty, first);
    }

    [Fact]
    public async Task GivingObjectsUpIsNeverAskedTwice()
    {
        await using FakeMonitor first = await FakeMonitor.StartAsync();
        first.Refusal = new Status(StatusCode.Unavailable, "osd.1 did not answer");
        await using FakeMonitor second = await FakeMonitor.StartAsync();
        second.IsReady = () => false;
        using var admin = new AdminClient([first.Address, second.Address]);
        await Fails(StatusCode.Unavailable, admin.PgMarkUnfoundLostAsync(new PgMarkUnfoundLostRequest()));
        Assert.Single(first.Asked);
        Assert.Empty(second.Asked);
    }

    [Fact]
    public async Task ACallGoesToAMonitorThatIsReadyAndNotToOneThatHangs()
    {
        using var hanging = new TcpListener(IPAddress.Loopback, 0);
        hanging.Start(); // its kernel takes connections, and nobody reads them
        await using FakeMonitor outOfTouch = await FakeMonitor.StartAsync();
        outOfTouch.IsReady = () => false;
        await using FakeMonitor ready = await FakeMonitor.StartAsync();
        int questions = 0;
        ready.IsReady = () => ++questions > 1; // at the second question, as after an election
        using var admin = new AdminClient([hanging.LocalEndpoint.ToString()!, outOfTouch.Address, ready.Address]);
        Assert.Equal(4u, (await admin.OsdOutAsync(new OsdIdsRequest())).Epoch);
        Assert.Empty(outOfTouch.Asked);
        Assert.Single(ready.Asked);
    }

    [Theory]
    [InlineData("")]
    [InlineData("ftp://host:1")]
    [InlineData("host:1/path")]
    public void AMalformedAddressIsRefused(string address) =>
        Assert.ThrowsAny<ArgumentException>(() => new AdminClient([address]));

    private static async Task<RpcException> Fails<T>(StatusCode code, AsyncUnaryCall<T> call)
    {
        RpcException e = await Assert.ThrowsAsync<RpcException>(() => call.ResponseAsync);
        Assert.Equal(code, e.StatusCode);
        return e;
    }

    private static string Dead()
    {
        using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        socket.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        return socket.LocalEndPoint!.ToString()!;
    }
}
