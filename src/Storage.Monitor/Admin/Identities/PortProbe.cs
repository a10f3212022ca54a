using System.Net;
using System.Net.Sockets;
using Google.Protobuf;
using Storage.Cluster;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Admin;

/// <summary>Finds out before daemons depend on it whether a port can be reached, and by packets of full size.</summary>
public static class PortProbe
{
    private const string FirewallHint = "firewalld needs the service 'storage', and ufw the profile 'Storage'";
    private const int MostPorts = 16;
    private const int EchoBytes = 32 << 10;
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(3);

    /// <summary>Tries a port, for 3 seconds at most.</summary>
    /// <param name="address">An IP address and a port.</param>
    /// <param name="echoes">Whoever listens sends back what it gets.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>What is wrong, and its likely cause; null if nothing is.</returns>
    public static async Task<string?> TryAsync(NodeAddress address, bool echoes, CancellationToken cancellation)
    {
        using var patience = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        patience.CancelAfter(s_patience);
        using var client = new TcpClient();
        string silence = $"does not answer: a firewall drops its packets, or the machine is off ({FirewallHint})";
        try
        {
            await client.ConnectAsync(IPAddress.Parse(address.Host), address.Port, patience.Token);
            silence =
                "takes small packets and loses large ones: the MTU on the way is smaller than that of the machines";
            if (echoes)
            {
                var bytes = new byte[EchoBytes];
                await client.GetStream().WriteAsync(bytes, patience.Token);
                await client.GetStream().ReadExactlyAsync(bytes, patience.Token);
            }

            return null;
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            return $"{address} {silence}";
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.HostUnreachable)
        {
            // This is also how firewalld refuses.
            return $"{address} cannot be reached: a firewall refuses, or the machine is off ({FirewallHint})";
        }
        catch (Exception e) when (e is SocketException or IOException)
        {
            return $"{address} cannot be reached: {e.Message}";
        }
    }

    /// <summary>Completes the leader's answer to NodeProbe, which names the caller's address.</summary>
    internal static async Task<byte[]> AnswerAsync(
        ReadOnlyMemory<byte> request,
        ReadOnlyMemory<byte> allowed,
        CancellationToken cancellation
    )
    {
        uint[] ports = [.. NodeProbeRequest.Parser.ParseFrom(request.Span).Ports];
        if (ports.Length > MostPorts || ports.Any(port => port is 0 or > ushort.MaxValue))
        {
            throw IdentityRequests.Invalid($"a probe has at most {MostPorts} ports, from 1 to 65535");
        }

        NodeProbeReply reply = NodeProbeReply.Parser.ParseFrom(allowed.Span);
        string?[] found = await Task.WhenAll(
            ports.Select(port => TryAsync(new NodeAddress(reply.Address, (int)port), echoes: true, cancellation))
        );
        reply.Problems.Add(found.OfType<string>());
        return reply.ToByteArray();
    }
}
