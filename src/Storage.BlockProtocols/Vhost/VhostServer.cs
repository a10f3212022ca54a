using System.Net.Sockets;
using System.Runtime.CompilerServices;
using System.Text;
using Microsoft.Win32.SafeHandles;
using Storage.Cluster;
using Storage.Gateway;
using Storage.Reactor;
using Storage.Reactor.Files;
using Storage.Reactor.Metrics;
using Storage.Reactor.Sockets;

namespace Storage.Vhost;

/// <summary>Serves volumes to the guests of this machine by vhost-user-blk. The sockets' files are all its state: they
/// stay when it ends, and the next server listens at each of them again. Used on the gateway's first loop.</summary>
public sealed class VhostServer : IVhostSockets, IDisposable
{
    private readonly VhostLoop _first;
    private readonly PerLoop<VhostLoop> _loops;
    private readonly Dictionary<VhostExport, Listening> _sockets = [];
    private readonly Dictionary<VhostExport, string> _unserved = []; // with the reason; none is in _sockets
    private readonly Dictionary<VhostExport, string> _finalProblems = []; // until the socket's next connection
    private Action<GatewayPortals?>? _announce;
    private bool _isClosed;

    /// <summary>Listens at the sockets that the folder has. One that fails becomes a <see cref="Problem"/>.
    /// </summary>
    /// <param name="loop">The gateway's first loop.</param>
    /// <param name="core">That loop's core.</param>
    /// <param name="options">Settings.</param>
    public VhostServer(ReactorLoop loop, GatewayCore core, VhostOptions options)
    {
        _first = new VhostLoop(loop, core, options);
        _loops = new(_first, other => new VhostLoop(other.Thread.Loop, other.Core, options));
        string[] files = Directory.Exists(Folder) ? Directory.GetFiles(Folder, "*", new EnumerationOptions()) : [];
        foreach (
            VhostExport export in files.Select(Path.GetFileName).Select(VhostExport.TryParse!).OfType<VhostExport>()
        )
        {
            try
            {
                Listen(export);
            }
            catch (IOException e)
            {
                _unserved[export] = e.Message;
                options.Warn(e.Message);
            }
        }
    }

    /// <inheritdoc/>
    public IReadOnlyCollection<VhostExport> Exports => [.. _sockets.Keys, .. _unserved.Keys];

    /// <summary>Why it does not listen at one of its sockets, until that is added again or removed; else null.
    /// </summary>
    public string? Problem => _unserved.Values.FirstOrDefault();

    /// <inheritdoc/>
    public string Folder => _first.Options.Folder;

    /// <inheritdoc/>
    public IReadOnlyList<string> HostNames => _first.Options.HostNames;

    /// <summary>For a gateway without portals: announces the <see cref="Problem"/> as that of portals without
    /// addresses, now and at each change. Without a problem it announces null, which takes no portal id.</summary>
    public void AnnounceProblemTo(Action<GatewayPortals?> announce)
    {
        _announce = announce;
        AnnounceProblem();
    }

    /// <inheritdoc/>
    public VhostSocketState StateOf(VhostExport export)
    {
        List<StrongBox<VhostConnection?>> guests = _sockets.GetValueOrDefault(export)?.Guests ?? [];
        string? problem = guests.Select(guest => guest.Value?.Problem).FirstOrDefault(text => text is not null);
        return new VhostSocketState(PathOf(export), guests.Count, problem ?? _unserved.GetValueOrDefault(export))
        {
            PastProblem = guests.Select(guest => guest.Value?.LastFailure).FirstOrDefault(text => text is not null)
                ?? _finalProblems.GetValueOrDefault(export),
        };
    }

    /// <inheritdoc/>
    public async Task AddAsync(VhostExport export)
    {
        ObjectDisposedException.ThrowIf(_isClosed, this);
        if (!_sockets.ContainsKey(export) || !File.Exists(PathOf(export)))
        {
            Listen(export);
        }

        // A guest that starts with its machine needs the socket after a power cut too.
        await _first.Core.Options.Cpu.RunAsync(() =>
        {
            WholeFile.SyncFolder(Folder);
            return true;
        });
    }

    /// <inheritdoc/>
    public void Remove(VhostExport export)
    {
        if (_sockets.Remove(export, out Listening? socket) || ForgetProblem(export))
        {
            socket?.Listener.Dispose();
            _finalProblems.Remove(export);
            File.Delete(PathOf(export));
            File.Delete(SightingFile.PathOf(Folder, export));
        }
    }

    /// <summary>Adds the figures of all loops to a page of metrics, which is to be added up afterwards.</summary>
    public Task WriteMetricsAsync(MetricPage page)
    {
        _first.WriteMetrics(page);
        return _loops.VisitOthersAsync(other => other.WriteMetrics(page));
    }

    /// <summary>Answers the requests in flight, and then disposes of the server.</summary>
    /// <param name="patience">How long the requests may take.</param>
    public async Task CloseAsync(TimeSpan patience)
    {
        Task<bool[]> others = _loops.AskOthersAsync(other => other.DrainAsync(patience));
        if (!await _first.DrainAsync(patience) | (await others).Contains(false))
        {
            _first.Options.Warn("vhost guests have unanswered requests, which their next gateway will repeat");
        }

        Dispose();
    }

    /// <summary>Stops listening, and closes all connections. The next server repeats their unanswered requests.
    /// </summary>
    public void Dispose()
    {
        _isClosed = true;
        _sockets.Values.ToList().ForEach(socket => socket.Listener.Dispose());
        _first.Dispose();
        _loops.CloseOthers();
    }

    private void AnnounceProblem() => _announce?.Invoke(Problem is { } text ? new GatewayPortals(Problem: text) : null);

    private bool ForgetProblem(VhostExport export)
    {
        bool hadProblem = _unserved.Remove(export);
        if (hadProblem)
        {
            AnnounceProblem();
        }

        return hadProblem;
    }

    private string PathOf(VhostExport export) => Path.Combine(Folder, export.FileName);

    // The new socket takes the old one's place by a rename, so that no crash loses the name.
    private void Listen(VhostExport export)
    {
        string path = PathOf(export);
        if (Encoding.UTF8.GetByteCount(path) > SocketFile.LongestPath)
        {
            throw new IOException(
                $"{path} is longer than the {SocketFile.LongestPath} bytes that a socket's path may have; start the "
                    + "gateway with a shorter --vhost-folder"
            );
        }

        string fresh = Path.Combine(Folder, "vhost.new");
        Listening? old = _sockets.GetValueOrDefault(export);
        List<StrongBox<VhostConnection?>> guests = old?.Guests ?? [];
        StreamListener? listener = null;
        try
        {
            Directory.CreateDirectory(Folder);
            File.Delete(fresh);
            listener = StreamListener.ForDescriptors(_first.Loop, new UnixDomainSocketEndPoint(fresh), socket =>
                ServeAsync(export, socket, guests).Watch(failure => _first.Options.Warn($"{path}: {failure}"))
            );
            File.SetUnixFileMode(fresh, SocketFile.Mode);
            File.Move(fresh, path, overwrite: true);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            listener?.Dispose();
            throw new IOException($"cannot listen at {path}: {e.Message}", e);
        }

        old?.Listener.Dispose();
        ForgetProblem(export);
        _sockets[export] = new Listening(listener, guests);
    }

    private async Task ServeAsync(VhostExport export, SafeFileHandle socket, List<StrongBox<VhostConnection?>> guests)
    {
        if (guests.Count >= _first.Options.MostGuestsPerSocket)
        {
            socket.Dispose();
            _first.Options.Warn($"{PathOf(export)} has {guests.Count} connections, and refuses one more");
            _finalProblems[export] = $"a hypervisor was refused, because the socket had {guests.Count} connections";
            return;
        }

        var guest = new StrongBox<VhostConnection?>();
        guests.Add(guest);
        _finalProblems.Remove(export);
        string? problem = null;
        using VolumeHome? home = _first.Core.Loop?.All.Claim(export.Volume);
        try
        {
            GatewayLoop? loop = home is null ? null : await home.GetLoopAsync();
            await (loop is null ? ServeOn(_first) : loop.Thread.InvokeAsync(() => ServeOn(_loops.On(loop))));
        }
        catch (IOException e) when (guest.Value is null)
        {
            socket.Dispose();
            _first.Options.Warn($"{PathOf(export)}: {e.Message}");
            problem = $"its last hypervisor was refused: {e.Message}";
        }
        finally
        {
            guests.Remove(guest);
            if ((problem ?? guest.Value?.FinalProblem) is { } final && _sockets.ContainsKey(export))
            {
                _finalProblems[export] = final;
            }
        }

        Task ServeOn(VhostLoop loop) => loop.ServeAsync(export, socket, connection => guest.Value = connection);
    }

    /// <param name="Listener">The socket.</param>
    /// <param name="Guests">A box for each connection, which its loop fills.</param>
    private sealed record Listening(StreamListener Listener, List<StrongBox<VhostConnection?>> Guests);
}
