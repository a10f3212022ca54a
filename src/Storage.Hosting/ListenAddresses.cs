using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Storage.Cluster;

namespace Storage.Hosting;

/// <summary>Lets a daemon wait for the IP addresses that it is to listen on. After a power cut a switch or a DHCP
/// server may be slower than the nodes, and a daemon that gave up would stay dead until an operator came.</summary>
public static class ListenAddresses
{
    private const int PollsBetweenWarnings = 240;
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(250);

    /// <summary>Waits, without a time limit, until the machine has a daemon's addresses and that of its web
    /// server.</summary>
    /// <param name="context">The daemon.</param>
    /// <param name="hosts">IP addresses.</param>
    /// <param name="cancellation">The daemon is told to stop.</param>
    public static Task AwaitAsync(DaemonContext context, string[] hosts, CancellationToken cancellation) =>
        AwaitAsync(
            NodeAddress.TryParse(context.Home.WebListen ?? "", out NodeAddress web) ? [.. hosts, web.Host] : hosts,
            IsMissing,
            context.Log,
            cancellation
        );

    /// <summary>Whether this machine lacks an IP address. Other reasons why nothing can listen there are left to
    /// whoever listens, because waiting does not help against them.</summary>
    public static bool IsMissing(string host)
    {
        if (!IPAddress.TryParse(host, out IPAddress? address))
        {
            return false;
        }

        try
        {
            using var probe = new Socket(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
            probe.Bind(new IPEndPoint(address, 0));
            return false;
        }
        catch (SocketException e)
        {
            return e.SocketErrorCode == SocketError.AddressNotAvailable;
        }
    }

    internal static async Task AwaitAsync(
        string[] hosts,
        Func<string, bool> isMissing,
        ILogger log,
        CancellationToken cancellation
    )
    {
        for (long polls = 0; hosts.FirstOrDefault(isMissing) is { } missing; polls++)
        {
            if (polls % PollsBetweenWarnings == 0)
            {
                log.LogWarning(
                    "waiting for the address {Address}, which this machine does not have ('ip address' lists those "
                        + "that it has). If a node's address has changed, run 'storage join --address NEW'",
                    missing
                );
            }

            await Task.Delay(s_poll, cancellation).ConfigureAwait(false);
        }
    }
}
