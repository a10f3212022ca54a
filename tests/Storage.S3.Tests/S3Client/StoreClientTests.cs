using System.Collections.Concurrent;
using System.Text;
using Storage.S3Client.Credentials;
using Storage.S3Client.Transfer;
using Storage.Tests.Kit.Stores;
using Xunit;

namespace Storage.S3Client.Tests;

/// <summary>A request outlasts what may pass, and ends with a reason where it cannot.</summary>
public sealed class StoreClientTests
{
    private static readonly StoreRequest s_get = new(HttpMethod.Get, "k");
    private static readonly ServerAnswer s_hello = ServerAnswer.Xml("hello world");

    [Theory]
    [InlineData(429, "TooManyRequests", true)]
    [InlineData(503, "SlowDown", true)]
    [InlineData(500, "InternalError", true)]
    [InlineData(400, "RequestTimeout", true)]
    [InlineData(400, "InvalidRequest", false)]
    [InlineData(403, "AccessDenied", false)]
    [InlineData(501, "NotImplemented", false)]
    public async Task OnlyRefusalsThatMayPassAreRepeated(int status, string code, bool isRepeated)
    {
        await using var server = new LoopbackServer(_ => ServerAnswer.Error(status, code));
        StoreException error = await FailureOfAsync(server.Client());
        Assert.Equal((status, code, isRepeated ? 3 : 1), (error.Status, error.Code, server.Requests.Count));
    }

    [Theory]
    [InlineData("7", 7)]
    [InlineData("86400", 60)]
    public async Task RetryAfterIsObeyedUpToAMinute(string asked, int seconds)
    {
        int count = 0;
        await using var server = new LoopbackServer(_ =>
            count++ == 0 ? ServerAnswer.Error(503, "SlowDown", ("Retry-After", asked)) : s_hello
        );
        var clock = new PauseRecorder();
        await server.Client(time: clock).SendAsync(s_get, default);
        Assert.Equal([TimeSpan.FromSeconds(seconds)], clock.Pauses);
    }

    [Theory]
    [InlineData(nameof(Arrival.Silent))]
    [InlineData(nameof(Arrival.Dropped))]
    [InlineData(nameof(Arrival.Cut))]
    [InlineData(nameof(Arrival.Stalled))]
    public async Task AnAnswerThatDoesNotArriveWholeIsAskedForAgain(string fault)
    {
        int count = 0;
        await using var server = new LoopbackServer(_ =>
            s_hello with
            {
                Arrival = count++ == 0 ? Enum.Parse<Arrival>(fault) : Arrival.Whole,
            }
        );
        Assert.Equal(s_hello.Body, (await server.Client(QuickRetries.Many).SendAsync(s_get, default)).Body);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(32 << 20)]
    public async Task AStoreThatNeitherReadsNorAnswersIsGivenUp(int bytes)
    {
        using var listener = new System.Net.Sockets.TcpListener(System.Net.IPAddress.Loopback, 0);
        listener.Start();
        using HttpMessageInvoker http = StoreClient.NewConnections(usesProxy: false, Encoding.UTF8);
        var client = new StoreClient(
            http,
            new BucketAddress(new Uri($"http://{listener.LocalEndpoint}"), "bucket", "us-east-1"),
            new StoreKeys("key", "secret"),
            QuickRetries.Many with
            {
                Attempts = 1,
            },
            TimeProvider.System
        );
        var request = new StoreRequest(HttpMethod.Put, "k") { Content = () => new ByteArrayContent(new byte[bytes]) };
        StoreException error = await Assert.ThrowsAsync<StoreException>(() =>
            client.SendAsync(request, default).AsTask()
        );
        Assert.Contains("was silent", error.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(nameof(Arrival.Cut))]
    [InlineData(nameof(Arrival.Stalled))]
    public async Task ARangeGoesOnWhereItsBodyBrokeOff(string fault)
    {
        await using var store = new FakeStore(new FakeVersion("k", "0123456789abcdefghij"));
        store.Override = request =>
            request.Headers["Range"] is "bytes=2-17" or "bytes=10-17"
                ? store.Serve(request) with
                {
                    Arrival = Enum.Parse<Arrival>(fault),
                }
                : null;
        await using Stream stream = await store
            .Server.Client(QuickRetries.Many)
            .OpenAsync(new ObjectRange("k", null, "", 2, 16), default);
        Assert.Equal("23456789abcdefgh", await new StreamReader(stream).ReadToEndAsync());
        Assert.Equal("bytes=14-17", store.Server.Requests.Last().Headers["Range"]);
    }

    [Fact]
    public async Task ARangeIsNotContinuedWithAnotherObject()
    {
        await using var store = new FakeStore(new FakeVersion("k", "old content"));
        store.Override = request =>
        {
            ServerAnswer answer = store.Serve(request) with { Arrival = Arrival.Cut };
            (store.Versions[0], store.Override) = (new FakeVersion("k", "new content"), null);
            return answer;
        };
        await using Stream stream = await store.Server.Client().OpenAsync(new("k", null, "", 0, 11), default);
        await Assert.ThrowsAsync<StoreException>(() => stream.CopyToAsync(Stream.Null));
    }

    [Fact]
    public async Task AnOlderVersionIsCheckedByItsOwnETagAndNotByTheStore()
    {
        FakeVersion old = new("k", "old");
        await using var store = new FakeStore(new("k", "new", "2"), old);
        store.Override = request => request.Headers.ContainsKey("If-Match") ? new ServerAnswer(412, []) : null;
        await using Stream stream = await store.Server.Client().OpenAsync(new("k", "null", old.ETag, 0, 3), default);
        Assert.Equal("old", await new StreamReader(stream).ReadToEndAsync());
        await Assert.ThrowsAsync<StoreException>(() =>
            store.Server.Client().OpenAsync(new("k", "2", old.ETag, 0, 3), default).AsTask()
        );
    }

    [Fact]
    public async Task AStoreThatIgnoresRangesGivesOnlyWholeObjects()
    {
        await using var server = new LoopbackServer(_ => s_hello);
        await using Stream whole = await server.Client().OpenAsync(new("k", null, "", 0, 11), default);
        Assert.Equal("hello world", await new StreamReader(whole).ReadToEndAsync());
        await Assert.ThrowsAsync<StoreException>(() =>
            server.Client().OpenAsync(new("k", null, "", 6, 5), default).AsTask()
        );
    }

    [Theory]
    [InlineData("GET")]
    [InlineData("HEAD")]
    public async Task TheRegionThatAStoreAsksForIsUsed(string method)
    {
        await using var server = new LoopbackServer(request =>
            request.Headers["Authorization"].Contains("/eu-west-3/s3/", StringComparison.Ordinal)
                ? s_hello
                : ServerAnswer.Xml("<Error><Region>eu-west-3</Region></Error>") with
                {
                    Status = 400,
                }
        );
        StoreClient client = server.Client();
        await client.SendAsync(new StoreRequest(new HttpMethod(method), "k"), default);
        Assert.Equal("eu-west-3", client.Region);
    }

    [Fact]
    public async Task TheStoresClockIsUsedWhereOursIsRefused()
    {
        await using var server = new LoopbackServer(request =>
            request.Headers["x-amz-date"].StartsWith("20010203T", StringComparison.Ordinal)
                ? s_hello
                : ServerAnswer.Error(403, "RequestTimeTooSkewed", ("Date", "Sat, 03 Feb 2001 04:05:06 GMT"))
        );
        Assert.Equal(s_hello.Body, (await server.Client().SendAsync(s_get, default)).Body);
    }

    [Fact]
    public async Task ARedirectIsNamedAndNotFollowed()
    {
        await using var other = new LoopbackServer(_ => s_hello);
        await using var server = new LoopbackServer(_ => new ServerAnswer(307, [], ("Location", $"{other.Endpoint}")));
        Assert.Contains($"{other.Endpoint}", (await FailureOfAsync(server.Client())).Message, StringComparison.Ordinal);
        Assert.Empty(other.Requests);
    }

    [Fact]
    public async Task AnAnswerAboveItsLimitIsRefused()
    {
        await using var server = new LoopbackServer(_ => s_hello);
        await server.Client().SendAsync(s_get with { LongestAnswer = 11 }, default);
        await Assert.ThrowsAsync<StoreException>(() =>
            server.Client().SendAsync(s_get with { LongestAnswer = 10 }, default).AsTask()
        );
    }

    [Fact]
    public async Task ACallerWhoGivesUpIsNotTakenForAStall()
    {
        using var stop = new CancellationTokenSource();
        await using var server = new LoopbackServer(_ =>
        {
            stop.Cancel();
            return s_hello with { Arrival = Arrival.Silent };
        });
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() =>
            server.Client(QuickRetries.Few with { Attempts = 1 }).SendAsync(s_get, stop.Token).AsTask()
        );
    }

    [Fact]
    public async Task ABodyGoesWithItsMd5AndTheSessionTokenIsSigned()
    {
        await using var server = new LoopbackServer(_ => s_hello);
        await server.Client().SendAsync(new(HttpMethod.Put, "a/../ü +") { Body = "abc"u8.ToArray() }, default);
        ServerRequest sent = Assert.Single(server.Requests);
        Assert.Equal("/bucket/a/../%C3%BC%20%2B", sent.Target);
        Assert.Equal("kAFQmDzST7DWlj99KOF/cg==", sent.Headers["Content-MD5"]);
        Assert.Equal("token", sent.Headers["x-amz-security-token"]);
        Assert.Contains(";x-amz-security-token,", sent.Headers["Authorization"], StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("backups", "eu-central-1", "https://backups.s3.eu-central-1.amazonaws.com/k")]
    [InlineData("my.backups", "us-east-1", "https://s3.us-east-1.amazonaws.com/my.backups/k")]
    [InlineData("backups", "cn-north-1", "https://backups.s3.cn-north-1.amazonaws.com.cn/k")]
    public void WithoutAnEndpointTheAddressIsThatOfAws(string bucket, string region, string expected)
    {
        using var stall = new StallTimer(Timeout.InfiniteTimeSpan, TimeProvider.System, default);
        using HttpRequestMessage unsent = RequestSigner.Build(
            s_get,
            new(null, bucket, region),
            new("k", "s"),
            default,
            stall
        );
        Assert.Equal(expected, unsent.RequestUri!.OriginalString);
    }

    private static Task<StoreException> FailureOfAsync(StoreClient client) =>
        Assert.ThrowsAsync<StoreException>(() => client.SendAsync(s_get, default).AsTask());

    // Notes pauses and skips them. The hour for which a request may be silent is no pause.
    private sealed class PauseRecorder : TimeProvider
    {
        internal ConcurrentQueue<TimeSpan> Pauses { get; } = new();

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            if (dueTime < QuickRetries.Few.Silence)
            {
                Pauses.Enqueue(dueTime);
                dueTime = TimeSpan.FromMilliseconds(1);
            }

            return System.CreateTimer(callback, state, dueTime, period);
        }
    }
}
