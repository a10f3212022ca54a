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
/// hundred above their own. A node's gateways serve the API just below those, which is within the range that firewalls
/// have opened. Others take a free port, and keep it over restarts, because ports near theirs may be meant for
/// something else.
/// </summary>
/// <param name="Socket">Bound.</param>
/// <param name="Address">What others are told.</param>
public sealed record WebPort(Socket Socket, IPEndPoint Address)
{
    /// <summary>What an operator writes in place of an address, for none.</summary>
    public const string Off = "off";

    private static readonly Use s_web = new("web", 100, "metrics are", "--web-listen");
    private static readonly Use s_api = new("api", 98, "the API is", "--api-listen");

    /// <summary>The address that the daemon of a folder had last.</summary>
    public static IPEndPoint? Last(string? folder) => Last(s_web, folder);

    /// <summary>The address that the API of a folder's gateway had last.</summary>
    public static IPEndPoint? LastOfApi(string? folder) => Last(s_api, folder);

    /// <summary>The usual address of the web server of a node's OSD or gateway.</summary>
    public static NodeAddress Of(NodeAddress daemon) => daemon with { Port = daemon.Port + s_web.AboveOwn };

    /// <summary>The usual address of the API of a node's gateway.</summary>
    public static NodeAddress ApiOf(NodeAddress gateway) => gateway with { Port = gateway.Port + s_api.AboveOwn };

    /// <summary>Takes a daemon's port; null if it is to have none.</summary>
    /// <param name="context">The daemon.</param>
    /// <param name="own">Its main address.</param>
    /// <param name="bind">Where it listens, if not there.</param>
    /// <param name="usual">A monitor's.</param>
    /// <exception cref="OperatorException">The one that was asked for cannot be had.</exception>
    public static WebPort? Open(DaemonContext context, NodeAddress own, string? bind, NodeAddress? usual = null) =>
        Open(s_web, context.Home.WebListen, context, own, bind, usual);

    /// <summary>Takes the port of a gateway's API; null if it is to have none.</summary>
    /// <exception cref="OperatorException">The one that was asked for cannot be had.</exception>
    public static WebPort? OpenApi(DaemonContext context, NodeAddress own) =>
        Open(s_api, context.Home.ApiListen, context, own, null, null);

    private static IPEndPoint? Last(Use use, string? folder) =>
        folder is not null
        && Path.Combine(folder, use.FileName) is var path
        && File.Exists(path)
        && IPEndPoint.TryParse(File.ReadAllText(path).Trim(), out IPEndPoint? address)
            ? address
            : null;

    private static WebPort? Open(
        Use use,
        string? option,
        DaemonContext context,
        NodeAddress own,
        string? bind,
        NodeAddress? usual
    )
    {
        DaemonHome home = context.Home;

        // A client's certificate is good for no server.
        if (option == Off || home.Identity.Current?.Own.Principal.Role == EntityRole.Client)
        {
            return null;
        }

        NodeAddress? asked =
            option is { } text && !context.IsPart ? AddressRules.ParseListen(text, home.MayLeaveLoopback) : null;
        var host = IPAddress.Parse(asked?.Host ?? bind ?? own.Host);
        int port = asked?.Port
            ?? usual?.Port
            ?? (home.Node is null ? Last(use, context.Folder)?.Port ?? 0 : own.Port + use.AboveOwn);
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
            context.Warn($"port {port} is taken; {use.Subject} on {socket.LocalEndPoint} ({use.Option} names a port)");
        }

        socket.Listen();
        var address = new IPEndPoint(
            IPAddress.Parse(asked is { Host: not ("0.0.0.0" or "::") } one ? one.Host : home.Node?.Address ?? own.Host),
            ((IPEndPoint)socket.LocalEndPoint!).Port
        );
        Note(use, context, address);
        return new WebPort(socket, address);
    }

    private static void Note(Use use, DaemonContext context, IPEndPoint address)
    {
        try
        {
            if (context.Folder is { } folder && !address.Equals(Last(use, folder)))
            {
                WholeFile.Replace(Path.Combine(folder, use.FileName), Encoding.ASCII.GetBytes($"{address}\n"));
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            context.Warn($"commands will not know that {use.Subject} on {address}: {e.Message}");
        }
    }

    /// <summary>What a port is for.</summary>
    /// <param name="FileName">The file in the daemon's folder that keeps its address.</param>
    /// <param name="AboveOwn">How far above the daemon's own port it is on a node.</param>
    /// <param name="Subject">What is served, for warnings.</param>
    /// <param name="Option">The option that names another address.</param>
    private sealed record Use(string FileName, int AboveOwn, string Subject, string Option);
}
