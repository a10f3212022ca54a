using System.Globalization;
using System.Net.Sockets;
using Storage.Nbd;
using Storage.Reactor;
using static Storage.MappedVolumes.Host.GenericNetlink;

namespace Storage.MappedVolumes.Servers;

/// <summary>
/// Linux's NBD driver, through netlink (linux/nbd-netlink.h). The driver has no TLS and never reconnects by itself. So
/// it is connected to an NBD server in the map's own process, which reaches the OSDs under this machine's identity.
/// </summary>
internal sealed class NbdKernel : ILocalKernel
{
    private const string Family = "nbd";
    private const byte Connect = 1, // NBD_CMD_CONNECT
        Disconnect = 2, // NBD_CMD_DISCONNECT
        Reconfigure = 3; // NBD_CMD_RECONFIGURE
    private const ushort Index = 1, // NBD_ATTR_INDEX
        SizeBytes = 2, // NBD_ATTR_SIZE_BYTES
        BlockSizeBytes = 3, // NBD_ATTR_BLOCK_SIZE_BYTES
        Timeout = 4, // NBD_ATTR_TIMEOUT
        ServerFlags = 5, // NBD_ATTR_SERVER_FLAGS
        Sockets = 7, // NBD_ATTR_SOCKETS
        DeadConnectionTimeout = 8, // NBD_ATTR_DEAD_CONN_TIMEOUT
        Backend = 10; // NBD_ATTR_BACKEND_IDENTIFIER
    private const ushort SocketItem = 1, // NBD_SOCK_ITEM
        SocketDescriptor = 1; // NBD_SOCK_FD

    // How long requests wait for a server. The driver has no value for "for ever".
    private static readonly TimeSpan s_withoutServer = TimeSpan.FromDays(20);

    public MapTransport Transport => MapTransport.Nbd;

    public string? WhyNotUsable() =>
        KernelFiles.WhyNotLoaded("nbd", "/sys/module/nbd") is { } reason
            ? $"{reason}. Use Linux 5.14 or later with CONFIG_BLK_DEV_NBD"
        : Environment.OSVersion.Version < new Version(5, 14) ? "the kernel is too old; use Linux 5.14 or later"
        : null;

    public string? WhyNotResizable() => null;

    public string? FindDisk(ulong cookie, string? likely) =>
        KernelFiles
            .List("/sys/block", "nbd*")
            .Select(Path.GetFileName)
            .OrderBy(disk => disk != likely)
            .FirstOrDefault(disk => KernelFiles.TryRead($"/sys/block/{disk}/backend") == BackendOf(cookie));

    public void Remove(MapFolder map)
    {
        if (FindDisk(map.Record.Cookie, null) is { } disk)
        {
            Call(Family, Disconnect, $"cannot disconnect {disk}", IndexOf(disk));
        }
    }

    public async Task<IServedDisk> ServeAsync(ReactorLoop loop, MapFolder map, ServedVolume volume)
    {
        File.Delete(map.Socket);
        var server = new NbdServer(loop, new UnixDomainSocketEndPoint(map.Socket), volume);
        server.ConnectionFailed += (_, problem) => MapServer.Log(problem);
        return new Disk(await Task.Run(() => Attach(map)), map.Record.Cookie, server, volume);
    }

    public async Task<IServedDisk?> FailAsync(ReactorLoop loop, MapFolder map)
    {
        await Task.Run(() => Remove(map));
        return null;
    }

    private static string BackendOf(ulong cookie) => $"storage:{cookie:x16}";

    private static byte[] IndexOf(string disk) =>
        UInt32(Index, int.Parse(disk.AsSpan("nbd".Length), CultureInfo.InvariantCulture));

    // Gives the kernel a connection to this process's server.
    private string Attach(MapFolder map)
    {
        MapRecord record = map.Record;
        using var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        socket.Connect(new UnixDomainSocketEndPoint(map.Socket));
        using var stream = new NetworkStream(socket, ownsSocket: false);
        (long size, ushort flags) = NbdClientHandshake.Run(stream, record.Volume, record.ReadOnly);
        byte[] connection = Nested(Sockets, Nested(SocketItem, UInt32(SocketDescriptor, (int)socket.Handle)));
        byte[] backend = Text(Backend, BackendOf(record.Cookie));
        if (FindDisk(record.Cookie, null) is { } disk)
        {
            // Without the size: a change of size waits for all requests, and those wait for this connection.
            Call(Family, Reconfigure, $"cannot reconnect {disk}", IndexOf(disk), backend, connection);
            return disk;
        }

        Dictionary<ushort, byte[]> reply = Call(
            Family,
            Connect,
            "cannot create an NBD device",
            UInt64(SizeBytes, size - (size % record.BlockSize)),
            UInt64(BlockSizeBytes, record.BlockSize),
            UInt64(ServerFlags, flags),
            UInt64(Timeout, 0), // a slow request must not be sent twice
            UInt64(DeadConnectionTimeout, (long)s_withoutServer.TotalSeconds),
            backend,
            connection
        );
        return $"nbd{BitConverter.ToInt32(reply[Index])}";
    }

    private sealed class Disk(string name, ulong cookie, NbdServer server, ServedVolume volume) : IServedDisk
    {
        public string Name => name;

        public bool IsCutOff => server.Connections == 0;

        public async Task<bool> TryResizeAsync(long size)
        {
            byte[] backend = Text(Backend, BackendOf(cookie));
            await Task.Run(() =>
                Call(Family, Reconfigure, $"cannot resize {name}", IndexOf(name), backend, UInt64(SizeBytes, size))
            );
            return true;
        }

        // The connection's session has to end before the map's own, or the volume would wait for its client's return.
        public async Task DrainAsync()
        {
            server.Dispose();
            while (volume.HasOtherSessions)
            {
                await Task.Delay(TimeSpan.FromMilliseconds(10));
            }
        }
    }
}
