using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.Extensions.Logging;
using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Daemons.Web;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Hosting.Faults;
using Storage.Nbd;
using Storage.Reactor.Metrics;
using Storage.Volumes;

namespace Storage.Daemons;

/// <summary>An NBD gateway as a process.</summary>
/// <param name="context">The process.</param>
/// <param name="file">What the folder says.</param>
/// <param name="faultFolder">Where to be told of faults to play; null for none.</param>
/// <param name="settings">What its command line says.</param>
internal sealed class NbdProcess(DaemonContext context, DaemonFile file, string? faultFolder, NbdSettings settings)
    : IHandsOver
{
    private static readonly TimeSpan s_lastWrites = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan s_betweenPurges = TimeSpan.FromHours(1);
    private static readonly TimeSpan s_betweenLedgers = TimeSpan.FromSeconds(10);

    private FaultSocket? _faults;
    private DaemonWeb? _web;
    private GatewayApi? _api;
    private ClientSession? _session;
    private NbdServer? _server;
    private ClusterVolumeProvider? _volumes;
    private MapAdmin? _admin;
    private NbdGuard? _guard;
    private GatewayRegistration? _registration;

    public async Task StartAsync(CancellationToken cancellation)
    {
        DaemonHome home = context.Home;
        NodeAddress address = AddressRules.Parse(file.Listen);
        await ListenAddresses.AwaitAsync(context, [address.Host], cancellation).ConfigureAwait(false);
        bool isPlain = home.ServesPlain(address);
        context.Web = WebPort.Open(context, address, null);
        _session = await ClientSession
            .OpenAsync(context, file, faultFolder is not null, isPlain && !AddressRules.IsLoopback(address))
            .ConfigureAwait(false);
        _session.Keeper!.Chore = ending => Task.Run(() => home.FollowMonitors(_session.Inner.Map), ending);
        _guard = new NbdGuard(home.Identity, () => _session.Inner.Map)
        {
            AllowsPlain = isPlain,
            SharedKeys = new SharedKeyFile(home.OperatorsFile(SharedKeyFile.Name), context.WarnOfConnection).Find,
        };
        Principal? client = home.Identity.Current?.Own.Principal is { Role: EntityRole.Client } own ? own : null;
        await _session
            .Thread.InvokeAsync(() =>
            {
                _admin = new MapAdmin(_session.Inner, home.Identity);
                var authority = new AdminVolumeAuthority(() => _admin.Client);
                var store = new VolumeStore(
                    _session.Inner,
                    _session.Thread.Loop.TimeProvider,
                    ClientSession.NewRandom(),
                    authority
                )
                {
                    CallGateway = (other, volume, _) =>
                        NbdCall.AskAsync(
                            _session.Thread.Loop,
                            other,
                            volume.ToString(),
                            home.Identity.AllowsPlain ? null : _guard.Context
                        ),
                };
                var endPoint = new IPEndPoint(IPAddress.Parse(address.Host), address.Port);
                VolumeGateway gateway = store.Openers.CreateGateway(
                    $"{context.Name} at {context.Label.Host}, {address}",
                    home.Node is { } node && node.Bind == address.Host
                        ? (address with { Host = node.Address }).ToString()
                        : GatewayAddress.Find(endPoint, file.MonitorAddresses())
                );
                gateway.Warning += context.Warn;
                _volumes = new ClusterVolumeProvider(_session.Inner, store, gateway)
                {
                    MayRead = pool => client is null || client.RightsIn(_session.Inner.Map!)?.In(pool) != Access.None,
                    Keys =
                        settings.KeyFolder is null && settings.KeyCommand is null
                            ? null
                            : new VolumeKeys(settings.KeyFolder, settings.KeyCommand),
                };
                _server = Serve(endPoint);
                _api = new GatewayApi(context, _session, "nbd", address, store, _volumes.Keys);

                _ = ResumeAsync(_volumes);
                _ = MeterAsync(_session.Thread.Loop.TimeProvider);
                _ = client is null ? TidyAsync(store, _session.Thread.Loop.TimeProvider) : null;
                _server.ConnectionFailed += (remote, problem) =>
                    context.WarnOfConnection(remote is null ? $"{problem}" : $"connection from {remote}: {problem}");
            })
            .ConfigureAwait(false);
        _web = new DaemonWeb(context, () => _session.Inner.Map)
        {
            Metrics = (page, _) => _session.Thread.InvokeAsync(() => WriteMetrics(page)),
            CephMetrics = (page, _) => _session.Thread.InvokeAsync(() => _volumes!.Meters.WriteAsCeph(page)),
        }.Start();
        _faults = faultFolder is null
            ? null
            : FaultSocket.TryStart(context, _session.Thread, _session.Faults!, faultFolder);
        _registration = await GatewayRegistration.StartAsync(context, _session, "nbd", address).ConfigureAwait(false);
        context.Log.LogInformation("{Daemon} listens on {Address}", context.Name, address);
    }

    public async Task<byte[]> HandOverAsync()
    {
        await _api!.DisposeAsync();
        _api = null;
        return await _session!.Thread.InvokeAsync(async () =>
        {
            _volumes!.Stop();
            NbdHandOver sockets = await _server!.HandOverAsync(s_lastWrites);
            await EndVolumesAsync();
            return JsonSerializer.SerializeToUtf8Bytes(sockets, HandOverJson.Default.NbdHandOver);
        });
    }

    public async ValueTask DisposeAsync()
    {
        if (_registration is not null)
        {
            await _registration.DisposeAsync().ConfigureAwait(false);
        }

        if (_api is not null)
        {
            await _api.DisposeAsync().ConfigureAwait(false);
        }

        if (_web is not null)
        {
            await _web.DisposeAsync().ConfigureAwait(false);
        }

        if (_faults is not null)
        {
            await _faults.DisposeAsync().ConfigureAwait(false);
        }

        if (_session is not null)
        {
            if (_server is not null)
            {
                await _session.Thread.InvokeAsync(CloseAsync).ConfigureAwait(false);
            }

            await _session.DisposeAsync().ConfigureAwait(false);
            _admin?.Dispose();
            _guard?.Dispose();
        }
    }

    // Beside the serving of guests that are back already.
    private async Task ResumeAsync(ClusterVolumeProvider volumes)
    {
        try
        {
            await volumes.ResumeAsync();
        }
#pragma warning disable CA1031 // logged: guests are served, and only commands that remove volumes know less
        catch (Exception e) when (e is not OperationCanceledException)
#pragma warning restore CA1031
        {
            context.Log.LogWarning(
                "who had volumes open before the start is not known, look before you remove one: {Reason}",
                e.Message
            );
        }
    }

    // For the whole cluster; what another gateway is just removing is left to it.
    private async Task TidyAsync(VolumeStore store, TimeProvider time)
    {
        while (true)
        {
            await Task.Delay(s_betweenPurges, time);
            try
            {
                foreach (TrashedVolume volume in await store.Trash.PurgeExpiredAsync(Warn))
                {
                    context.Log.LogInformation("volume {Volume} has expired in the trash and is gone", volume.Name);
                }

                foreach (VolumeName volume in await store.Maps.CompleteMapsAsync(Warn))
                {
                    context.Log.LogInformation("volume {Volume} has an object map now", volume);
                }
            }
            catch (Exception e) when (e is ObjectDisposedException or OperationCanceledException)
            {
                return; // the gateway ends
            }
#pragma warning disable CA1031 // logged: it is tried again in an hour
            catch (Exception e)
#pragma warning restore CA1031
            {
                Warn(e.Message);
            }
        }

        void Warn(string reason) => context.Log.LogWarning("volumes were not tidied up: {Reason}", reason);
    }

    // With the sockets of the program before, if there was one.
    private NbdServer Serve(IPEndPoint endPoint)
    {
        var options = new NbdOptions { Guard = _guard };
        options = options with { MaxBytes = settings.RequestMemory ?? options.MaxBytes };
        if (
            context.Shared is null
            && NextProgram.Take() is { } message
            && JsonSerializer.Deserialize(message, HandOverJson.Default.NbdHandOver) is { } sockets
        )
        {
            context.Log.LogInformation("{Daemon} goes on with {Clients} clients", context.Name, sockets.Clients.Count);
            return NbdServer.Continue(_session!.Thread.Loop, sockets, _volumes!, options);
        }

        var server = new NbdServer(_session!.Thread.Loop, endPoint, _volumes!, options);
        bool isNodes = context.Home is { Node: not null, Own: not null };
        if ((settings.Socket ?? (isNodes ? Path.Combine(context.Home.Folder, "nbd.sock") : null)) is { } path)
        {
            SocketFile.Clear(path);
            server.Listen(new UnixDomainSocketEndPoint(path));
            File.SetUnixFileMode(path, SocketFile.Mode);
        }

        return server;
    }

    private Task CloseAsync()
    {
        _volumes!.Stop();
        _server!.Dispose();
        return EndVolumesAsync();
    }

    private async Task EndVolumesAsync()
    {
        ClusterVolumeProvider volumes = _volumes!;
        try
        {
            await volumes.WhenIdleAsync().WaitAsync(s_lastWrites);
        }
        catch (TimeoutException)
        {
            context.Log.LogWarning(
                "writes to {Volumes} volumes did not end within {Seconds} s; the next start takes over their locks",
                volumes.OpenVolumes,
                s_lastWrites.TotalSeconds
            );
        }

        await WriteUsageAsync(TimeSpan.FromSeconds(1));
    }

    private void WriteMetrics(MetricPage page)
    {
        _session!.WriteMetrics(page);
        _api?.WriteMetrics(page);
        _volumes!.Meters.Write(page);
        page.Gauge("storage_nbd_connections", "Clients").Add(_server!.Connections);
        page.Counter("storage_nbd_failures_total", "Exceptions that ended a volume's connections")
            .Add(_server.Failures);
        page.Gauge("storage_gateway_request_memory_bytes", "Held by requests").Add(_server.Memory.Lent);
    }

    // Ends with the loop.
    private async Task MeterAsync(TimeProvider time)
    {
        while (true)
        {
            await Task.Delay(s_betweenLedgers, time);
            await WriteUsageAsync(Timeout.InfiniteTimeSpan);
        }
    }

    private async Task WriteUsageAsync(TimeSpan patience)
    {
        try
        {
            await _volumes!.Meters.WriteUsageAsync().WaitAsync(patience);
        }
        catch (Exception e) when (e is ObjectOperationException or TimeoutException)
        {
            context.WarnOfConnection($"usage was not written: {e.Message}");
        }
    }
}

/// <summary>JSON of what a gateway leaves to the next program.</summary>
[JsonSerializable(typeof(NbdHandOver))]
internal sealed partial class HandOverJson : JsonSerializerContext;
