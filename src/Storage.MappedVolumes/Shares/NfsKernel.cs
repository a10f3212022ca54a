using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text.RegularExpressions;
using Storage.Reactor;

namespace Storage.MappedVolumes.Shares;

/// <summary>One line of a table of mounts.</summary>
/// <param name="Path">The mount point.</param>
/// <param name="RelayPort">The port of the NFS server at 127.0.0.1; null for all other mounts.</param>
public sealed partial record RelayMount(string Path, int? RelayPort)
{
    /// <summary>Reads the fields of a line of <c>/proc/self/mountinfo</c>, which proc(5) describes.</summary>
    public static RelayMount Parse(string[] fields)
    {
        string[] options = fields[^1].Split(',');
        bool isLocal = fields[Array.IndexOf(fields, "-", 6) + 1] == "nfs4" && options.Contains("addr=127.0.0.1");
        return new(
            Escape().Replace(fields[4], match => ((char)Convert.ToInt32(match.Value[1..], 8)).ToString()),
            isLocal && Array.Find(options, option => option.StartsWith("port=", StringComparison.Ordinal)) is { } port
                ? int.Parse(port.AsSpan("port=".Length), CultureInfo.InvariantCulture)
                : null
        );
    }

    /// <summary>Reads a whole table, oldest mount first.</summary>
    internal static List<RelayMount> ReadAll(string table) =>
        [
            .. (KernelFiles.TryRead(table) ?? "")
                .Split('\n', StringSplitOptions.RemoveEmptyEntries)
                .Select(line => Parse(line.Split(' '))),
        ];

    [GeneratedRegex(@"\\[0-7]{3}")]
    private static partial Regex Escape();
}

/// <summary>The kernel's NFS client, and the ports of 127.0.0.1 at which it finds relays.</summary>
internal interface INfsKernel
{
    /// <summary>Why this machine cannot mount shares; null if it can. Loads modules.</summary>
    string? WhyNotUsable();

    /// <summary>The mounts that this process sees, oldest first.</summary>
    List<RelayMount> ListMounts();

    /// <summary>An absolute path as the table of mounts would show it; null if not even its parent exists.</summary>
    string? Resolve(string path);

    /// <summary>Whether the kernel still talks to a port, for a mount of any container or for open files.</summary>
    bool IsUsed(int port);

    /// <summary>Whether a relay could listen at a port.</summary>
    bool IsFree(int port);

    /// <summary>Whether users without privileges may listen at a port.</summary>
    bool IsOpenToUsers(int port);

    /// <summary>Sends an empty call through a relay, and waits until the share's server answers it.</summary>
    Task PingAsync(int port, CancellationToken cancellation);

    /// <exception cref="IOException">The kernel refuses.</exception>
    Task MountAsync(MountRecord mount, bool isReadOnly);

    /// <summary>Removes the uppermost mount at a path. Without force it writes the cache back first.</summary>
    /// <returns>False if the mount is busy.</returns>
    Task<bool> TryUnmountAsync(string path, bool force);

    /// <inheritdoc cref="IBlockDevices.SyncAsync"/>
    Task SyncAsync();
}

/// <summary>Mounts by mount(2), so that the machine needs no <c>mount.nfs</c>.</summary>
internal sealed class NfsKernel : INfsKernel
{
    // The kernel takes the ports of its own connections from the same range.
    private const int LowestSourcePort = 665;
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(200);

    /// <summary>A call of procedure NULL of NFS 4, with its record mark (RFC 5531).</summary>
    private static readonly byte[] s_emptyCall = Convert.FromHexString(
        "80000028" + "00000001" + "00000000" + "00000002" + "000186A3" + "00000004" + new string('0', 40)
    );

    public string? WhyNotUsable() =>
        KernelFiles.TryRead("/proc/filesystems")?.Contains("\tnfs4", StringComparison.Ordinal) == true
            ? null
            : KernelFiles.WhyNotLoaded("nfsv4", "/proc/self/net/nfsfs");

    public List<RelayMount> ListMounts() => RelayMount.ReadAll("/proc/self/mountinfo");

    public string? Resolve(string path) =>
        SystemCalls.TryResolve(path)
        ?? (
            SystemCalls.TryResolve(Path.GetDirectoryName(path)!) is { } parent
                ? Path.Join(parent, Path.GetFileName(path))
                : null
        );

    // The lines are as "v4 7f000001   e1   1 127.0.0.1", with the address and the port in hexadecimal.
    // A share that was mounted by hand before has that mount's line, but its own port in the table of mounts.
    public bool IsUsed(int port) =>
        ListMounts().Exists(mount => mount.RelayPort == port)
        || (KernelFiles.TryRead("/proc/self/net/nfsfs/servers") ?? "")
            .Split('\n')
            .Any(line =>
                line.Split(' ', StringSplitOptions.RemoveEmptyEntries) is [_, "7f000001", var its, ..]
                && its == $"{port:x}"
            );

    public bool IsFree(int port)
    {
        using Socket? socket = TryBind(port);
        return socket is not null;
    }

    public bool IsOpenToUsers(int port) =>
        int.TryParse(
            KernelFiles.TryRead("/proc/sys/net/ipv4/ip_unprivileged_port_start"),
            CultureInfo.InvariantCulture,
            out int first
        )
        && port >= first;

    public async Task PingAsync(int port, CancellationToken cancellation)
    {
        while (!await TryPingAsync(port, cancellation))
        {
            await Task.Delay(s_poll, cancellation);
        }
    }

    // Without nosharecache, the mount would join another one of the same share, and would show that one's port.
    public Task MountAsync(MountRecord mount, bool isReadOnly) =>
        InThreadAsync(() =>
        {
            Directory.CreateDirectory(mount.Path);
            string options =
                $"{mount.Options},vers=4.2,hard,proto=tcp,sec=sys,resvport,nosharecache,addr=127.0.0.1,"
                + $"clientaddr=127.0.0.1,port={mount.Port}";
            SystemCalls.MountNfs(mount.Path, mount.Flags | (isReadOnly ? 1u : 0u), options.TrimStart(','));
            return true;
        });

    public Task<bool> TryUnmountAsync(string path, bool force) =>
        InThreadAsync(() => SystemCalls.TryUnmount(path, force));

    public Task SyncAsync() => new BlockDevices().SyncAsync();

    private static async Task<bool> TryPingAsync(int port, CancellationToken cancellation)
    {
        using Socket socket = Enumerable
            .Range(LowestSourcePort, ShareRelay.FirstPublicPort - LowestSourcePort)
            .Select(TryBind)
            .FirstOrDefault(bound => bound is not null)
            ?? throw new MapException(MapProblem.Unreachable, "all source ports that NFS can use are taken.");

        // A reset frees the source port at once.
        socket.LingerState = new LingerOption(true, 0);
        try
        {
            await socket.ConnectAsync(IPAddress.Loopback, port, cancellation);
            await socket.SendAsync(s_emptyCall, cancellation);
            return await socket.ReceiveAsync(new byte[64], cancellation) > 0;
        }
        catch (SocketException)
        {
            return false; // the relay restarts, or its gateway has changed
        }
    }

    private static Socket? TryBind(int port)
    {
        var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            socket.Bind(new IPEndPoint(IPAddress.Loopback, port));
            return socket;
        }
        catch (SocketException e)
        {
            socket.Dispose();
            return e.SocketErrorCode == SocketError.AddressAlreadyInUse
                ? null
                : throw new IoException(e.NativeErrorCode, $"cannot use port {port} of 127.0.0.1");
        }
    }

    // A share that does not answer must not use up the threads of the pool.
    private static Task<bool> InThreadAsync(Func<bool> work) =>
        Task.Factory.StartNew(work, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
}
