using System.Net;
using Storage.Reactor;
using Storage.Reactor.Sockets;

namespace Storage.Nvme.Bench;

/// <summary>
/// A host with a path to each gateway, which behaves as Linux's native multipath does. It sends I/O through an
/// optimized path if it has one, and follows the controllers' ANA notices. It gives a path up when its connection ends
/// or Keep Alive stays unanswered, and connects it again later.
/// </summary>
internal sealed class MultipathHost(ReactorLoop loop, NvmeHostOptions options) : IDisposable
{
    // Linux's default for keep_alive_tmo.
    private static readonly TimeSpan s_keepAlive = TimeSpan.FromSeconds(5);

    // Linux waits 10 s by default. That changes no stall while another path lives, and would make runs long.
    private static readonly TimeSpan s_reconnectDelay = TimeSpan.FromSeconds(0.5);
    private static readonly TimeSpan s_longestWithoutPath = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(10);

    private readonly List<LivePath> _paths = [];
    private bool _isDisposed;

    /// <summary>A portal that is used whenever it is connected, optimized or not; null to follow ANA.</summary>
    public IPEndPoint? Preferred { get; init; }

    /// <summary>The portal that the last command went to.</summary>
    public IPEndPoint? InUse { get; private set; }

    /// <summary>Bytes of a block.</summary>
    public int BlockSize { get; private set; }

    /// <summary>Connects a path to each portal, and keeps it connected.</summary>
    public async Task ConnectAsync(IReadOnlyList<IPEndPoint> portals)
    {
        foreach (IPEndPoint portal in portals)
        {
            _ = KeepConnectedAsync(await ConnectAsync(portal));
        }
    }

    /// <summary>Sends a command through the best path, once.</summary>
    /// <returns>Its status; null if the path has failed, so that the command may or may not have been carried
    /// out.</returns>
    public async Task<NvmeStatus?> TryAsync(Func<NvmeHost, Task<NvmeStatus>> command)
    {
        TimeSpan start = loop.Now;
        while (_paths.Count == 0)
        {
            await Task.Delay(s_poll, loop.TimeProvider);
            if (loop.Now - start > s_longestWithoutPath)
            {
                throw new IOException("no path has come back");
            }
        }

        LivePath path = _paths.MaxBy(one =>
            one.Portal.Equals(Preferred) ? 2
            : one.IsOptimized ? 1
            : 0
        )!;
        InUse = path.Portal;
        try
        {
            NvmeStatus status = await command(path.Host);
            return status == NvmeStatus.InternalPathError ? null : status;
        }
        catch (IOException)
        {
            GiveUp(path);
            return null;
        }
    }

    /// <summary>Sends a command until a path has answered it.</summary>
    /// <exception cref="IOException">The command has failed.</exception>
    public async Task RunAsync(Func<NvmeHost, ValueTask<NvmeCompletion>> command)
    {
        NvmeStatus? status = null;
        while (status is null)
        {
            status = await TryAsync(async host => (await command(host)).Status);
        }

        if (status != NvmeStatus.Success)
        {
            throw new IOException($"a command has failed with {status}");
        }
    }

    public void Dispose()
    {
        _isDisposed = true;
        _paths.ToList().ForEach(GiveUp);
    }

    private static async Task<bool> IsOptimizedAsync(NvmeHost host)
    {
        const int FirstGroupState = 32,
            Optimized = 1;
        return ((await host.GetLogAsync(LogPage.AsymmetricAccess, 64))[FirstGroupState] & 0xF) == Optimized;
    }

    private async Task<LivePath> ConnectAsync(IPEndPoint portal)
    {
        NvmeHost host = await NvmeHost.ConnectAsync(
            loop,
            handler => StreamSocket.Connect(loop, portal, handler),
            options with
            {
                KeepAlive = s_keepAlive,
            }
        );
        var path = new LivePath(portal, host);
        BlockSize = host.BlockSize;
        _paths.Add(path);
        return path;
    }

    private async Task KeepConnectedAsync(LivePath first)
    {
        for (LivePath? path = first; !_isDisposed; path = null)
        {
            try
            {
                await FollowNoticesAsync(path ??= await ConnectAsync(first.Portal));
            }
            catch (IOException) when (path is not null)
            {
                GiveUp(path);
            }
            catch (IOException)
            {
                // The gateway is still away.
            }

            await Task.Delay(s_reconnectDelay, loop.TimeProvider);
        }
    }

    private static async Task FollowNoticesAsync(LivePath path)
    {
        const uint AnaChangeNotices = 1 << 11;
        var enable = new NvmeCommand
        {
            Opcode = (byte)AdminOpcode.SetFeatures,
            Dword10 = (uint)NvmeFeature.AsyncEvents,
            Dword11 = AnaChangeNotices,
        };
        NvmeCommandException.ThrowIfFailed("Set Features", await path.Host.Admin.SubmitAsync(enable));
        while (true)
        {
            path.IsOptimized = await IsOptimizedAsync(path.Host);
            var request = new NvmeCommand { Opcode = (byte)AdminOpcode.AsyncEventRequest };
            NvmeCommandException.ThrowIfFailed(
                "Asynchronous Event Request",
                await path.Host.Admin.SubmitAsync(request)
            );
        }
    }

    private void GiveUp(LivePath path)
    {
        _paths.Remove(path);
        path.Host.Dispose();
    }

    private sealed class LivePath(IPEndPoint portal, NvmeHost host)
    {
        public IPEndPoint Portal => portal;

        public NvmeHost Host => host;

        public bool IsOptimized { get; set; }
    }
}
