using System.Net;
using Storage.Cluster;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>The client at the other end of a connection, whatever protocol it speaks.</summary>
/// <param name="Address">Where it connects from, as HOST:PORT. Operators see this among a volume's clients.</param>
/// <param name="Names">The names by which it matches attachments.</param>
public sealed record Initiator(string Address, IReadOnlyList<string> Names)
{
    /// <summary>The identity whose capabilities decide what it may do. A client that was not asked for one, as on a
    /// Unix socket, is <see cref="Principal.Inside"/> and may do what the gateway may.</summary>
    public Principal Principal { get; private init; } = Principal.Inside;

    /// <summary>How it uses its volume.</summary>
    public ClientKinds Kind { get; init; }

    /// <summary>The gateway's own NFS server, which alone may open a share.</summary>
    internal static Initiator ShareServer { get; } = new("NFS", []) { Kind = ClientKinds.Share };

    /// <summary>The names of this machine.</summary>
    public static IReadOnlyList<string> NamesOfThisMachine() => NamesOf(Dns.GetHostName());

    /// <summary>The names of a machine: its host name, and that name without its domain.</summary>
    public static IReadOnlyList<string> NamesOf(string hostName) =>
        hostName.Split('.') is [var first, _, ..] ? [hostName, first] : [hostName];

    /// <summary>Describes a client by its socket's address. Over TCP its name is its IP address. On a Unix socket or
    /// on loopback it runs on the gateway's machine, and has that machine's names.</summary>
    /// <param name="remote">The address; null if it is not known, which leaves the client without a name.</param>
    /// <param name="hostNames">The names of the gateway's machine.</param>
    public static Initiator At(EndPoint? remote, IReadOnlyList<string> hostNames)
    {
        if (remote is not IPEndPoint { Address: var address })
        {
            return remote is null ? new("unknown", []) : new(remote.ToString()!, hostNames);
        }

        string name = NodeNames.Of(address);
        return new(remote.ToString()!, IPAddress.IsLoopback(address) ? [name, .. hostNames] : [name]);
    }

    /// <summary>The same client after it has proved an identity, whose name is then one of its names.</summary>
    public Initiator As(Principal principal) => this with { Principal = principal, Names = [principal.Name, .. Names] };
}
