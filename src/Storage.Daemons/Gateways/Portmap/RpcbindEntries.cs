using System.Net;
using System.Net.Sockets;
using Storage.Nfs;

namespace Storage.Daemons.Gateways;

/// <summary>A gateway's entries in the table of its machine's rpcbind, which NFS's client packages bring along.
/// </summary>
/// <param name="path">rpcbind's Unix socket.</param>
/// <param name="address">The address at which the gateway listens.</param>
/// <param name="port">Its port for NFS and MOUNT.</param>
internal sealed class RpcbindEntries(string path, IPAddress address, int port)
{
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(2);

    // rpcbind lets root remove anybody's entry, so only those are removed that it has granted.
    private readonly HashSet<(PortMapping Mapping, IPAddress Address)> _granted = [];

    /// <summary>Adds the entries, or confirms them. It leaves none if another server has one of them, because clients
    /// would then get their handles from one server and use them at the other.</summary>
    /// <returns>False if another server has one.</returns>
    /// <exception cref="IOException">rpcbind does not answer.</exception>
    public async Task<bool> TryAddAsync()
    {
        IPAddress[] addresses = address.Equals(IPAddress.IPv6Any) ? [IPAddress.Any, address] : [address];
        foreach (PortMapping mapping in PortMapping.OfNfs(port))
        {
            foreach (IPAddress one in addresses)
            {
                if (!await AskAsync(Portmapper.CallToChange(mapping, one, adds: true)))
                {
                    _granted.Remove((mapping, one));
                    await RemoveAsync();
                    return false;
                }

                _granted.Add((mapping, one));
            }
        }

        return true;
    }

    /// <exception cref="IOException">rpcbind does not answer.</exception>
    public async Task RemoveAsync()
    {
        foreach ((PortMapping mapping, IPAddress one) in _granted.ToList())
        {
            await AskAsync(Portmapper.CallToChange(mapping, one, adds: false));
            _granted.Remove((mapping, one));
        }
    }

    private async Task<bool> AskAsync(byte[] call)
    {
        using var patience = new CancellationTokenSource(s_patience);
        try
        {
            using var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
            await socket.ConnectAsync(new UnixDomainSocketEndPoint(path), patience.Token);
            await using var stream = new NetworkStream(socket);
            await RpcRecords.WriteAsync(stream, call, patience.Token);
            return Portmapper.IsGranted(await RpcRecords.ReadAsync(stream, patience.Token));
        }
        catch (Exception e) when (e is SocketException or OperationCanceledException)
        {
            throw new IOException($"no rpcbind answers at {path}", e);
        }
    }
}
