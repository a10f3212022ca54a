using System.Net;
using Storage.Coding;

namespace Storage.Cluster;

/// <summary>What addresses daemons may use.</summary>
public static class AddressRules
{
    /// <summary>Reads HOST:PORT.</summary>
    /// <exception cref="OperatorException">It is no address.</exception>
    public static NodeAddress Parse(string text) =>
        NodeAddress.TryParse(text, out NodeAddress address)
            ? address
            : throw new OperatorException($"'{text}' is no address; write HOST:PORT, for example 127.0.0.1:10809.");

    /// <summary>Reads an address to listen on.</summary>
    /// <exception cref="OperatorException">It is no address, or not allowed.</exception>
    public static NodeAddress ParseListen(string text, bool mayLeaveLoopback)
    {
        NodeAddress address = Parse(text);
        Check(address, mayLeaveLoopback);
        return address;
    }

    /// <summary>Refuses an address that is not on loopback unless the daemon has an identity, or the operator does
    /// without one.</summary>
    public static void Check(NodeAddress address, bool mayLeaveLoopback)
    {
        if (!IPAddress.TryParse(address.Host, out IPAddress? ip))
        {
            throw new OperatorException($"'{address.Host}' is no IP address; names are not looked up for listening.");
        }

        if (!mayLeaveLoopback && !IPAddress.IsLoopback(ip))
        {
            throw new OperatorException(
                $"will not listen on {address}, which is not loopback: without an identity connections are plain "
                    + "text, and whoever reaches a port can read, change and destroy everything. Use "
                    + $"127.0.0.1:{address.Port}, or 'storage cluster create' and 'storage join'; or, on a network "
                    + "that only this cluster's machines can reach, give --insecure-network."
            );
        }
    }

    /// <summary>Returns whether the host is a loopback address; a name never is.</summary>
    public static bool IsLoopback(NodeAddress address) =>
        IPAddress.TryParse(address.Host, out IPAddress? ip) && IPAddress.IsLoopback(ip);
}
