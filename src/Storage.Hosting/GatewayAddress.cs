using System.Net;
using System.Net.Sockets;
using Storage.Cluster;

namespace Storage.Hosting;

/// <summary>Finds the address at which other gateways reach this one.</summary>
public static class GatewayAddress
{
    /// <summary>Finds it.</summary>
    /// <param name="listener">Where the gateway listens.</param>
    /// <param name="monitors">Whom it talks to: the way there says by which address this machine is known.</param>
    /// <returns>HOST:PORT, or nothing if there is no such address.</returns>
    public static string Find(IPEndPoint listener, IReadOnlyList<NodeAddress> monitors)
    {
        IPAddress[] known =
        [
            .. monitors.Select(monitor =>
                IPAddress.TryParse(monitor.Host, out IPAddress? host) ? host : IPAddress.None
            ),
        ];
        if (IPAddress.IsLoopback(listener.Address))
        {
            // On another machine the same address is somebody else's.
            return known.All(IPAddress.IsLoopback) ? listener.ToString() : "";
        }

        if (!PortalAddresses.IsWildcard(listener.Address))
        {
            return listener.ToString();
        }

        for (int i = 0; i < known.Length; i++)
        {
            try
            {
                using var socket = new Socket(known[i].AddressFamily, SocketType.Dgram, ProtocolType.Udp);
                socket.Connect(known[i], monitors[i].Port); // sends nothing: the kernel looks up the way
                return new IPEndPoint(((IPEndPoint)socket.LocalEndPoint!).Address, listener.Port).ToString();
            }
            catch (SocketException)
            {
                // No way there; perhaps to another one.
            }
        }

        return "";
    }
}
