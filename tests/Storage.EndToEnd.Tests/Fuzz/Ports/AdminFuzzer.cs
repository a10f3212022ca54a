using Google.Protobuf;
using Google.Protobuf.Reflection;
using Grpc.Core;
using Grpc.Net.Client;
using Storage.Fuzz.Tests.Input;
using Storage.Fuzz.Tests.Kit;
using Storage.Rpc.Admin;

namespace Storage.Fuzz.Tests.Ports;

/// <summary>Calls of every method of the admin API, over gRPC.</summary>
internal sealed class AdminFuzzer(FuzzedCluster cluster, Storage.Cluster.ClusterMap first) : IFuzzer
{
    private static readonly Marshaller<byte[]> s_bytes = Marshallers.Create<byte[]>(bytes => bytes, bytes => bytes);

    public static async Task<AdminFuzzer> CreateAsync(FuzzedCluster cluster) =>
        new(cluster, await FrameConnection.FetchMapAsync(cluster.WithRole("mon")[0].Port));

    /// <summary>Removes the pools that a session has made, whose PGs would add up.</summary>
    public static async Task RemovePoolsAsync(FuzzedCluster cluster, IEnumerable<string> kept)
    {
        using var admin = new AdminClient([(string)cluster.Endpoints["admin"]!]);
        foreach (
            string pool in (await admin.PoolListAsync(new PoolListRequest())).Pools.Select(one => one.Name).Except(kept)
        )
        {
            await admin.PoolRemoveAsync(
                new PoolRemoveRequest
                {
                    Name = pool,
                    Confirmed = true,
                    DependentsChecked = true,
                    Now = true,
                }
            );
        }
    }

    public async Task RunAsync(Session session)
    {
        Extremes random = session.Random;
        var requests = new AdminRequests(random, ("127.0.0.1", cluster.SinkPort), sparesCluster: true);
        int port = random.Pick([.. first.Monitors]).AdminAddress.Port;
        using var channel = GrpcChannel.ForAddress(
            $"http://127.0.0.1:{port}",
            new GrpcChannelOptions
            {
                HttpHandler = new SocketsHttpHandler { UseProxy = false },
                DisposeHttpClient = true,
                MaxReceiveMessageSize = null,
            }
        );
        MethodDescriptor[] methods = [.. AdminRequests.Methods];
        random.Shuffle(methods);
        foreach (MethodDescriptor method in methods)
        {
            IMessage request = requests.Make(method);
            byte[] body = request.ToByteArray();

            // Damage could turn a harmless value into any other, so only queries get it.
            body = AdminRequests.IsQuery(method) && random.OneIn(4) ? random.Damage(body) : body;
            session.Step = $"{method.Name} {request}";
            Status status = await CallAsync(channel, method, body, random);
            session.Count(status.StatusCode == StatusCode.OK ? Session.Served : status.StatusCode.ToString());
            if (status.StatusCode is StatusCode.Internal or StatusCode.Unknown)
            {
                session.Report($"{method.Name} is answered with {status.StatusCode}", status.Detail);
            }
        }

        // The preface of HTTP/2, and the beginning of a frame of any length and type.
        RawConnection stalled = session.Keep(await RawConnection.OpenAsync(port));
        await stalled.OfferAsync(
            (byte[])[.. "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\u0004\0\0\0\0\0"u8, .. random.Bytes(random.Length(100))]
        );
        await RemovePoolsAsync(cluster, first.Pools.Select(pool => pool.Name));
    }

    private static async Task<Status> CallAsync(
        GrpcChannel channel,
        MethodDescriptor method,
        byte[] body,
        Extremes random
    )
    {
        // A stream of events never ends by itself.
        TimeSpan patience = method.IsServerStreaming ? TimeSpan.FromMilliseconds(30) : RawConnection.Patience;
        Metadata headers = random.OneIn(3)
            ? new() { { AdminRequest.IdHeader, random.Bytes(random.Pick(16, 16, 16, 0, 17)) } }
            : [];
        using AsyncServerStreamingCall<byte[]> call = channel
            .CreateCallInvoker()
            .AsyncServerStreamingCall(
                new Method<byte[], byte[]>(
                    MethodType.ServerStreaming,
                    method.Service.FullName,
                    method.Name,
                    s_bytes,
                    s_bytes
                ),
                null,
                new CallOptions(headers, DateTime.UtcNow + patience),
                body
            );
        try
        {
            while (await call.ResponseStream.MoveNext()) { }

            return Status.DefaultSuccess;
        }
        catch (RpcException e)
        {
            return e.Status;
        }
    }
}
