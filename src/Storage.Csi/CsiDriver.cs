using System.Net.Sockets;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Logging;
using Storage.Csi.Failover;
using Storage.Csi.Hosting;
using Storage.Hosting;
using Storage.Reactor.Sockets;

namespace Storage.Csi;

/// <summary>The process of the CSI driver.</summary>
public static class CsiDriver
{
    // Kubernetes kills a pod 30 s after it has asked it to end.
    private static readonly TimeSpan s_drain = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_stopLimit = TimeSpan.FromSeconds(20);

    /// <summary>Serves until SIGTERM or SIGINT comes. Calls under way then get 10 seconds to finish.</summary>
    /// <returns>The process's exit code.</returns>
    /// <exception cref="OperatorException">An option is wrong, or another process listens at the socket.</exception>
    public static async Task<int> RunAsync(CsiOptions options, DaemonLogging logs)
    {
        options.Check();

        // CallRecorder logs the calls that gRPC would.
        using ILoggerFactory logging = LoggerFactory.Create(all => logs.Apply(all.AddFilter("Grpc", LogLevel.None)));
        ILogger log = logging.CreateLogger("csi");
        using var signals = new StopSignals(s_stopLimit, why => Console.Error.WriteLine($"storage: {why}"));
        await using ClusterSession cluster = await ClusterSession.OpenAsync(options, log);
        var recorder = new CallRecorder(log, cluster.Audit.Add);
        await using FailoverWatcher? failover = options.Failover is { } watch
            ? new(watch, options.DriverName, new VolumeFence(cluster, cluster.Audit.Add), TimeProvider.System, log)
            : null;
        await using WebApplication? metrics = options.MetricsListen is { } address
            ? CsiServer.BuildMetrics(address, recorder, failover, logging)
            : null;
        await (metrics?.StartAsync() ?? Task.CompletedTask);

        Directory.CreateDirectory(Path.GetDirectoryName(options.SocketPath) ?? "/");
        using Socket socket = SocketFile.Listen(options.SocketPath);
        await using WebApplication server = CsiServer.Build(options, socket, cluster, recorder, logging);
        await server.StartAsync();
        log.LogInformation(
            "{Driver} {Version} serves at {Socket}",
            options.DriverName,
            ProgramBuild.Own,
            options.SocketPath
        );

        if (await Task.WhenAny(signals.First, cluster.Lost) == cluster.Lost)
        {
            // Without its loop the client cannot even be closed.
            await Console.Error.WriteLineAsync($"storage: {await cluster.Lost}");
            Environment.Exit(DaemonHost.ExitFailed);
        }

        using var patience = new CancellationTokenSource(s_drain);
        await server.StopAsync(patience.Token);
        return 0;
    }
}
