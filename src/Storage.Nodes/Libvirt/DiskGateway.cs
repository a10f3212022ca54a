using System.Net;
using System.Net.Sockets;
using Grpc.Core;
using Storage.Cluster;
using Storage.Coding;
using Storage.Contracts;
using Storage.Hosting.Configuration;
using Storage.Nodes.Guests;

namespace Storage.Nodes.Libvirt;

/// <summary>What a guest's start needs of the gateway. A gateway that is away causes a
/// <see cref="TimeoutException"/>, and one that refuses an <see cref="OperatorException"/>.</summary>
public interface IDiskGateway
{
    /// <summary>Has this machine's gateway serve a volume or snapshot by vhost-user.</summary>
    /// <returns>The path of the socket.</returns>
    Task<string> AddSocketAsync(string volume, bool isReadOnly, CancellationToken cancellation);

    /// <summary>Checks that a gateway listens at a Unix socket or at HOST:PORT.</summary>
    Task ReachAsync(string server, CancellationToken cancellation);
}

/// <summary>The gateway that a hypervisor's setup names.</summary>
public sealed class DiskGateway(LibvirtSetup setup, ClusterFile cluster) : IDiskGateway
{
    /// <inheritdoc/>
    public async Task<string> AddSocketAsync(string volume, bool isReadOnly, CancellationToken cancellation)
    {
        var request = new AddVhostSocketRequest { Volume = volume, ReadOnly = isReadOnly };
        try
        {
            return (await Local().CallAsync((api, call) => api.AddVhostSocketAsync(request, call), cancellation)).Path;
        }
        catch (OperatorException e) when (IsAway(e.InnerException))
        {
            throw new TimeoutException($"this machine's gateway does not answer at {setup.ApiSocket}", e);
        }
    }

    /// <inheritdoc/>
    public async Task ReachAsync(string server, CancellationToken cancellation)
    {
        EndPoint place =
            server.StartsWith('/') ? new UnixDomainSocketEndPoint(server)
            : NodeAddress.TryParse(server, out NodeAddress address) ? new DnsEndPoint(address.Host, address.Port)
            : throw new OperatorException($"{server} is neither a socket nor HOST:PORT.");
        using Socket socket =
            place is DnsEndPoint
                ? new(SocketType.Stream, ProtocolType.Tcp)
                : new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        try
        {
            await socket.ConnectAsync(place, cancellation);
        }
        catch (SocketException e)
        {
            throw new TimeoutException($"no gateway answers at {server}", e);
        }
    }

    /// <summary>This machine's gateway.</summary>
    /// <exception cref="OperatorException">It has none.</exception>
    internal LocalGateway Local() =>
        new(
            cluster,
            setup.ApiSocket
                ?? throw new OperatorException(
                    "vhost-user needs a block gateway on this hypervisor: start one ('systemctl enable --now "
                        + "storage-hypervisor'), and run 'storage libvirt setup' again."
                )
        );

    // A gateway that ends during a call breaks the connection off, which gRPC reports as an internal error.
    private static bool IsAway(Exception? cause) =>
        cause
            is SocketException
                or RpcException
                {
                    StatusCode: StatusCode.Unavailable
                        or StatusCode.DeadlineExceeded
                        or StatusCode.Cancelled
                        or StatusCode.Internal
                };
}
