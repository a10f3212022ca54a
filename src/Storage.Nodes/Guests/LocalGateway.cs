using System.Net.Sockets;
using Grpc.Core;
using Grpc.Net.Client;
using Storage.Coding;
using Storage.Contracts;
using Storage.Hosting.Configuration;
using Storage.Nodes.Administration;

namespace Storage.Nodes.Guests;

/// <summary>Calls this machine's block gateway, for what only that process can do.</summary>
/// <param name="cluster">The cluster, as this machine knows it.</param>
/// <param name="apiSocket">The Unix socket of the gateway's API; null for that of the node or the local cluster.
/// </param>
public sealed class LocalGateway(ClusterFile cluster, string? apiSocket)
{
    private const string Advice =
        "vhost needs a block gateway on the hypervisor: start it, and name its --api-socket unless it is a node's";

    private static readonly TimeSpan s_patience = TimeSpan.FromMinutes(1);

    /// <summary>Makes one call.</summary>
    /// <exception cref="OperatorException">The gateway has refused, or cannot be reached.</exception>
    public async Task<T> CallAsync<T>(
        Func<VhostApi.VhostApiClient, CallOptions, AsyncUnaryCall<T>> call,
        CancellationToken cancellation
    )
    {
        string path = apiSocket ?? GatewayEndpoints.ApiSocketOf(cluster) ?? throw new OperatorException($"{Advice}.");
        using var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        using var handler = new SocketsHttpHandler
        {
            UseProxy = false,
            ConnectCallback = (_, _) => new(new NetworkStream(socket)),
        };
        using var channel = GrpcChannel.ForAddress("http://localhost", new() { HttpHandler = handler });
        try
        {
            await socket.ConnectAsync(new UnixDomainSocketEndPoint(path), cancellation);
            return await call(
                new(channel),
                new(deadline: DateTime.UtcNow + s_patience, cancellationToken: cancellation)
            );
        }
        catch (Exception e) when (e is SocketException or ArgumentOutOfRangeException)
        {
            string reason = File.Exists(path) ? e.Message : "there is no such socket";
            throw new OperatorException($"no gateway answers at {path} ({reason}); {Advice}.", e);
        }
        catch (RpcException e) when (!cancellation.IsCancellationRequested)
        {
            throw new OperatorException(
                e.StatusCode switch
                {
                    StatusCode.Unimplemented => "this machine's gateway is of an older release: restart it first.",
                    StatusCode.DeadlineExceeded => $"the gateway at {path} has not answered; see 'storage health'.",
                    _ => e.Status.Detail,
                },
                e
            );
        }
    }
}
