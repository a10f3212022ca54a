using System.Net;
using System.Net.Sockets;
using System.Text;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Reactor.Files;

namespace Storage.Hosting;

/// <summary>
/// Where a daemon serves HTTP. A monitor has the port five above its admin API's, a node's other daemons the one a
/// hundred above their own. Others take a free one, and keep it over restarts, because ports near theirs may be meant
/// for something else.
/// </summary>
/// <param name="Socket">Bound.</param>
/// <param name="Address">What others are told.</param>
internal sealed record WebPort(Socket Socket, IPEndPoint Address)
{
    private const string FileName = "web";
    private const int AboveOwn = 100;

    /// <summary>The address that the daemon of a folder had last.</summary>
    public static IPEndPoint? Last(string? folder) =>
        folder is not null
        && Path.Combine(folder, FileName) is var path
        && File.Exists(path)
        && IPEndPoint.TryParse(File.ReadAllText(path).Trim(), out IPEndPoint? address)
            ? address
            : null;

    /// <summary>Takes a daemon's port; null if it is to have none.</summary>
    /// <param name="context">The daemon.</param>
    /// <param name="own">Its main address.</param>
    /// <param name="bind">Where it listens, if not there.</param>
    /// <param name="usual">A monitor's.</param>
    /// <exception cref="OperatorException">The one that was asked for cannot be had.</exception>
    public static WebPort? Open(DaemonContext context, NodeAddress own, string? bind, NodeAddress? usual = null)
    {
        DaemonHome home = context.Home;

        // A client's certificate is good for no server.
        if (home.WebListen == "off" || home.Identity.Current?.Own.Principal.Role == EntityRole.Client)
        {
            return null;
        }

        NodeAddress? asked =
            home.WebListen is { } text && !context.IsPart
                ? AddressRules.ParseListen(text, home.MayLeaveLoopback)
                : null;
        var host = IPAddress.Parse(asked?.Host ?? bind ?? own.Host);
        int port = asked?.Port
            ?? usual?.Port
            ?? (home.Node is null ? Last(context.Folder)?.Port ?? 0 : own.Port + AboveOwn);
        var socket = new Socket(host.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            socket.Bind(new IPEndPoint(host, port <= IPEndPoint.MaxPort ? port : 0));
        }
        catch (SocketException e)
        {
            if (asked is not null || e.SocketErrorCode != SocketError.AddressAlreadyInUse)
            {
                socket.Dispose();
                throw new OperatorException($"cannot listen on {new IPEndPoint(host, port)}: {e.Message}", e);
            }

            socket.Bind(new IPEndPoint(host, 0));
            context.Warn($"port {port} is taken; metrics are on {socket.LocalEndPoint} (--web-listen names a port)");
        }

        socket.Listen();
        var address = new IPEndPoint(
            IPAddress.Parse(asked is { Host: not ("0.0.0.0" or "::") } one ? one.Host : home.Node?.Address ?? own.Host),
            ((IPEndPoint)socket.LocalEndPoint!).Port
        );
        Note(context, address);
        return new WebPort(socket, address);
    }

    private static void Note(DaemonContext context, IPEndPoint address)
    {
        try
        {
            if (context.Folder is { } folder && !address.Equals(Last(folder)))
            {
                WholeFile.Replace(Path.Combine(folder, FileName), Encoding.ASCII.GetBytes($"{address}\n"));
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            context.Warn($"'storage daemons' will not know that metrics are on {address}: {e.Message}");
        }
    }
}
