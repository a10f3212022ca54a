using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.Extensions.Logging;
using Storage.Gateway;
using Storage.Hosting;
using Storage.Nbd;
using Storage.Reactor;
using Storage.Reactor.Files;
using Storage.Reactor.Sockets;

namespace Storage.Daemons.Gateways;

/// <summary>Gives a block gateway's NBD server its sockets, and hands them on to the next program.</summary>
internal static class NbdSockets
{
    /// <summary>Starts the server, with the sockets of the program before if there was one.</summary>
    /// <param name="context">The gateway's process.</param>
    /// <param name="loop">The gateway's loop, on which this is called.</param>
    /// <param name="volumes">What to export.</param>
    /// <param name="guard">Asks clients who they are.</param>
    /// <param name="endPoint">Where to listen for TCP.</param>
    /// <param name="socketPath">A Unix socket to listen at as well; null for the default.</param>
    public static NbdServer Serve(
        DaemonContext context,
        ReactorLoop loop,
        IVolumeProvider volumes,
        NbdGuard guard,
        IPEndPoint endPoint,
        string? socketPath
    )
    {
        var options = new NbdOptions { Guard = guard, HostNames = MachineNames.Of(context) };
        if (
            context.Shared is null
            && NextProgram.Take() is { } message
            && JsonSerializer.Deserialize(message, HandOverJson.Default.NbdHandOver) is { } sockets
        )
        {
            context.Log.LogInformation("{Daemon} goes on with {Clients} clients", context.Name, sockets.Clients.Count);
            return NbdServer.Continue(loop, sockets, volumes, options);
        }

        var server = new NbdServer(loop, endPoint, volumes, options);
        bool isNodes = context.Home is { Node: not null, Own: not null };
        if ((socketPath ?? (isNodes ? Path.Combine(context.Home.SocketFolder!, "nbd.sock") : null)) is { } path)
        {
            SocketFile.Clear(path);
            server.Listen(new UnixDomainSocketEndPoint(path));
            if (isNodes && socketPath is null)
            {
                // Where daemons have no users of their own, this socket lies outside of the folder of disks' sockets.
                AccessList.Inherit(path, Path.Combine(context.Home.Folder, DaemonUser.SocketFolder));
            }

            File.SetUnixFileMode(path, SocketFile.Mode);
        }

        return server;
    }

    /// <summary>The message from which <see cref="Serve"/> goes on in the next program.</summary>
    public static byte[] Encode(NbdHandOver sockets) =>
        JsonSerializer.SerializeToUtf8Bytes(sockets, HandOverJson.Default.NbdHandOver);
}

/// <summary>JSON of what a gateway leaves to the next program.</summary>
[JsonSerializable(typeof(NbdHandOver))]
internal sealed partial class HandOverJson : JsonSerializerContext;
