using System.Buffers.Binary;
using System.Net;
using System.Net.Http.Headers;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using Grpc.Core;
using Storage.Rpc.Admin;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>The admin API as clients of other makes see it.</summary>
public class AdminServiceTests
{
    private const string Path = "/storage.admin.v1.Monitor/";

    [Fact]
    public async Task AClientOfTheFirstReleaseIsAnswered()
    {
        await using LiveMonitor monitor = await LiveMonitor.StartAsync();
        using HttpResponseMessage created = await SendAsync(
            monitor,
            "PoolCreate",
            Frame(new PoolCreateRequest { Name = "vms", Confirmed = true })
        );
        Assert.Equal(HttpStatusCode.OK, created.StatusCode);
        Assert.Equal("application/grpc", created.Content.Headers.ContentType!.ToString());
        Assert.False(created.Headers.Contains("grpc-status"));
        Assert.False(created.Headers.Contains("grpc-encoding"));
        byte[] body = await created.Content.ReadAsByteArrayAsync();
        Assert.Equal(0, body[0]);
        Assert.Equal(body.Length - 5, BinaryPrimitives.ReadInt32BigEndian(body.AsSpan(1)));
        Assert.True(PoolCreateReply.Parser.ParseFrom(body.AsSpan(5)).Created);
        Assert.Equal("0", Assert.Single(created.TrailingHeaders.GetValues("grpc-status")));
    }

    [Fact]
    public async Task ARefusalStandsInTheHeadersSoThatTheFirstReleaseMayAskAnotherMonitor()
    {
        await using LiveMonitor monitor = await LiveMonitor.StartAsync();
        using HttpResponseMessage refused = await SendAsync(
            monitor,
            "PoolRemove",
            Frame(new PoolRemoveRequest { Name = "ü" })
        );
        Assert.Equal("5", Assert.Single(refused.Headers.GetValues("grpc-status")));
        Assert.Contains("%C3%BC", Assert.Single(refused.Headers.GetValues("grpc-message")), StringComparison.Ordinal);
    }

    [Fact]
    public async Task ARequestThatIsMeantForAnotherClusterChangesNothing()
    {
        await using LiveMonitor monitor = await LiveMonitor.StartAsync();
        var request = new PoolCreateRequest { Name = "vms", Confirmed = true };
        using var stray = new AdminClient([monitor.Address], new AdminClientOptions { Fsid = Guid.NewGuid() });
        using var own = new AdminClient([monitor.Address], new AdminClientOptions { Fsid = LiveMonitor.Fsid });
        using AsyncServerStreamingCall<Event> events = stray.Watch(new WatchRequest());

        RpcException[] refusals =
        [
            await Assert.ThrowsAsync<RpcException>(async () => await stray.PoolCreateAsync(request)),
            await Assert.ThrowsAsync<RpcException>(() => events.ResponseStream.MoveNext()),
        ];

        Assert.All(refusals, refusal => Assert.Equal(StatusCode.Unavailable, refusal.StatusCode));
        Assert.All(refusals, refusal => Assert.Contains("another cluster", refusal.Message, StringComparison.Ordinal));
        Assert.True((await own.PoolCreateAsync(request)).Created);
    }

    [Fact]
    public async Task AClusterThatIsNamedByNoUuidIsRefused()
    {
        await using LiveMonitor monitor = await LiveMonitor.StartAsync();
        using var admin = new AdminClient([monitor.Address]);

        RpcException refusal = await Assert.ThrowsAsync<RpcException>(async () =>
            await admin.StatusAsync(new StatusRequest(), new Metadata { { AdminRequest.ClusterHeader, "production" } })
        );

        Assert.Equal(StatusCode.InvalidArgument, refusal.StatusCode);
    }

    [Fact]
    public async Task ARequestThatComesTwiceUnderOneIdIsCarriedOutOnce()
    {
        await using LiveMonitor monitor = await LiveMonitor.StartAsync();
        byte[] request = Frame(new PoolCreateRequest { Name = "vms", Confirmed = true });
        string id = Convert.ToBase64String(Guid.NewGuid().ToByteArray()).TrimEnd('=');
        for (int i = 0; i < 2; i++)
        {
            using HttpResponseMessage reply = await SendAsync(monitor, "PoolCreate", request, id);
            byte[] body = await reply.Content.ReadAsByteArrayAsync();
            Assert.True(PoolCreateReply.Parser.ParseFrom(body.AsSpan(5)).Created);
        }

        using HttpResponseMessage other = await SendAsync(monitor, "PoolCreate", request);
        Assert.Equal("6", Assert.Single(other.Headers.GetValues("grpc-status")));
        foreach (string malformed in new[] { "AAAA", "!!!" })
        {
            using HttpResponseMessage refused = await SendAsync(monitor, "PoolCreate", request, malformed);
            Assert.Equal("3", Assert.Single(refused.Headers.GetValues("grpc-status")));
        }
    }

    [Fact]
    public async Task AnAnswerCountsTheChangesAndARequestThatIsTooOldByThatCountIsRefused()
    {
        await using LiveMonitor monitor = await LiveMonitor.StartAsync();
        using var admin = new AdminClient([monitor.Address, monitor.Address]);
        using var single = new AdminClient([monitor.Address]);
        var flag = new OsdFlagRequest { Flag = "noout" };
        await single.StatusAsync(new StatusRequest());
        for (int i = 0; i <= Core.MapState.MostAnswers / 2; i++)
        {
            await admin.OsdSetFlagAsync(flag);
            await admin.OsdUnsetFlagAsync(flag);
        }

        Assert.Equal(StatusCode.DeadlineExceeded, await SendAfterAsync("1"));
        Assert.Equal(StatusCode.InvalidArgument, await SendAfterAsync("-1"));

        // What this client had heard before all those changes does not make its next request old.
        using AsyncUnaryCall<ChangeReply> fresh = single.OsdSetFlagAsync(flag);
        Assert.True((await fresh).Changed);
        Assert.Equal("1002", (await fresh.ResponseHeadersAsync).GetValue(AdminRequest.ChangesHeader));

        async Task<StatusCode> SendAfterAsync(string count) =>
            (
                await Assert.ThrowsAsync<RpcException>(async () =>
                    await single.OsdSetFlagAsync(flag, new Metadata { { AdminRequest.ChangesHeader, count } })
                )
            ).StatusCode;
    }

    [Fact]
    public async Task EveryMethodOfTheContractIsServed()
    {
        await using LiveMonitor monitor = await LiveMonitor.StartAsync();
        foreach (
            MethodDescriptor method in AdminReflection.Descriptor.Services[0].Methods.Where(m => m.Name != "Watch")
        )
        {
            using HttpResponseMessage reply = await SendAsync(monitor, method.Name, new byte[5]);
            await reply.Content.ReadAsByteArrayAsync();
            Assert.True(StatusOf(reply) != "12", $"{method.Name} is not implemented");
        }
    }

    [Theory]
    [InlineData("0000000000", null, "0")]
    [InlineData("0000000000", "identity", "0")]
    [InlineData("0100000000", "gzip", "12")]
    [InlineData("", null, "13")]
    [InlineData("000000", null, "13")]
    [InlineData("0000000005AABB", null, "13")]
    [InlineData("0100000000", null, "13")]
    [InlineData("00000000000000000000", null, "13")]
    [InlineData("0001000001", null, "8")] // a byte more than 16 MiB
    [InlineData("00000000020A05", null, "3")]
    public async Task AMalformedRequestGetsTheRightStatus(string body, string? encoding, string status)
    {
        await using LiveMonitor monitor = await LiveMonitor.StartAsync();
        using HttpResponseMessage reply = await SendAsync(
            monitor,
            "OsdTree",
            Convert.FromHexString(body),
            encoding: encoding
        );
        await reply.Content.ReadAsByteArrayAsync();
        Assert.Equal(status, StatusOf(reply));
    }

    [FactWith("python:grpc")]
    public async Task PythonsClientGetsRepliesRefusalsAndEvents()
    {
        await using LiveMonitor monitor = await LiveMonitor.StartAsync();
        await PythonGrpc.RunAsync(
            """
            c = grpc.insecure_channel(sys.argv[1], options=[("grpc.enable_http_proxy", 0)])
            def call(method, body=b"", service="storage.admin.v1.Monitor", **more):
                return c.unary_unary(f"/{service}/{method}")(body, timeout=20, **more)
            def refuses(code, text, method, body=b"", **more):
                try:
                    call(method, body, **more)
                except grpc.RpcError as e:
                    assert e.code().name == code and text in e.details(), (e.code(), e.details())
                    return
                raise AssertionError(f"{method} does not fail")

            assert call("Ready") == b""
            changed = call("OsdSetFlag", b"\x0a\x05noout")
            assert changed.endswith(b"\x10\x01"), changed
            assert b"noout" in call("Status")
            call("PoolCreate", b"\x0a\x01p")

            refuses("NOT_FOUND", "osd.5 does not exist", "OsdOut", b"\x0a\x01\x05")
            refuses("FAILED_PRECONDITION", "really-mean-it", "PoolRemove", b"\x0a\x01p")
            refuses("INVALID_ARGUMENT", "'n\u00fc' is no flag", "OsdSetFlag", b"\x0a\x03n\xc3\xbc")
            refuses("INVALID_ARGUMENT", "field 9 of OsdFlagRequest", "OsdSetFlag", b"\x48\x01")
            refuses("INVALID_ARGUMENT", "not 16 bytes", "Status", metadata=[("storage-request-id-bin", b"x")])
            refuses("UNIMPLEMENTED", "", "Nothing")
            refuses("UNIMPLEMENTED", "", "X", service="no.Service")
            refuses("UNIMPLEMENTED", "", "Status", b"x" * 1000, compression=grpc.Compression.Gzip)
            refuses("RESOURCE_EXHAUSTED", "", "CrushSet", b"x" * ((16 << 20) + 1))

            events = c.unary_stream("/storage.admin.v1.Monitor/Watch")(b"\x0a\x01\x01", timeout=20)
            assert b"map epoch" in next(events)
            call("OsdUnsetFlag", b"\x0a\x05noout")
            assert b"map epoch" in next(events)
            events.cancel()
            """,
            monitor.Address
        );
    }

    [FactWith("python:grpc")]
    public async Task ACallWithoutQuorumEndsAtItsDeadline()
    {
        await using LiveMonitor monitor = await LiveMonitor.StartAsync(monitors: 3);
        await PythonGrpc.RunAsync(
            """
            c = grpc.insecure_channel(sys.argv[1], options=[("grpc.enable_http_proxy", 0)])
            s = "/storage.admin.v1.Monitor/"
            for method, timeout, code in [("Status", 0.3, "DEADLINE_EXCEEDED"), ("Ready", 20, "UNAVAILABLE")]:
                try:
                    c.unary_unary(s + method)(b"", timeout=timeout)
                    raise AssertionError("no failure")
                except grpc.RpcError as e:
                    assert e.code().name == code, (e.code(), e.details())
            """,
            monitor.Address
        );
    }

    /// <summary>Sends a request as the first release does.</summary>
    private static async Task<HttpResponseMessage> SendAsync(
        LiveMonitor monitor,
        string method,
        byte[] body,
        string? id = null,
        string? encoding = null
    )
    {
        using var client = new HttpClient();
        using var request = new HttpRequestMessage(HttpMethod.Post, $"http://{monitor.Address}{Path}{method}")
        {
            Version = HttpVersion.Version20,
            VersionPolicy = HttpVersionPolicy.RequestVersionExact,
            Content = new ByteArrayContent(body),
        };
        request.Content.Headers.ContentType = new MediaTypeHeaderValue("application/grpc");
        request.Headers.TryAddWithoutValidation("te", "trailers");
        request.Headers.TryAddWithoutValidation("user-agent", "storage-rpc/1");
        request.Headers.TryAddWithoutValidation("grpc-accept-encoding", "identity");
        request.Headers.TryAddWithoutValidation("grpc-timeout", "30000000u");
        request.Headers.TryAddWithoutValidation(
            AdminRequest.IdHeader,
            id ?? Convert.ToBase64String(Guid.NewGuid().ToByteArray()).TrimEnd('=')
        );
        if (encoding is not null)
        {
            request.Headers.TryAddWithoutValidation("grpc-encoding", encoding);
        }

        return await client.SendAsync(request);
    }

    private static string StatusOf(HttpResponseMessage reply) =>
        Assert.Single(
            (reply.Headers.Contains("grpc-status") ? reply.Headers : reply.TrailingHeaders).GetValues("grpc-status")
        );

    private static byte[] Frame(IMessage message)
    {
        byte[] frame = new byte[5 + message.CalculateSize()];
        BinaryPrimitives.WriteInt32BigEndian(frame.AsSpan(1), message.CalculateSize());
        message.WriteTo(frame.AsSpan(5));
        return frame;
    }
}
