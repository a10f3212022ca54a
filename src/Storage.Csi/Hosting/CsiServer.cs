using System.Net.Sockets;
using Grpc.AspNetCore.Server;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Storage.Csi.Controllers;
using Storage.Reactor.Metrics;

namespace Storage.Csi.Hosting;

/// <summary>Builds the driver's two web servers. They are separate so that no call can come from the network.</summary>
internal static class CsiServer
{
    private const int LongestRequest = 1 << 20;

    // A sidecar sends all its calls over one connection.
    private const int MostCalls = 1000;

    /// <summary>Builds the server of the CSI services. They may ask for the options, <see cref="ICsiCluster"/> and an
    /// <see cref="ILogger"/> in their constructors.</summary>
    public static WebApplication Build(
        CsiOptions options,
        Socket socket,
        ClusterSession cluster,
        CallRecorder recorder,
        ILoggerFactory logging
    )
    {
        WebApplicationBuilder builder = NewBuilder(logging);
        builder.WebHost.UseSockets(sockets => sockets.CreateBoundListenSocket = _ => socket);
        builder.WebHost.ConfigureKestrel(kestrel =>
        {
            kestrel.Limits.Http2.MaxStreamsPerConnection = MostCalls;

            kestrel.Listen(socket.LocalEndPoint!, listen => listen.Protocols = HttpProtocols.Http2);
        });
        IServiceCollection services = builder.Services;
        services.AddGrpc(grpc =>
        {
            grpc.MaxReceiveMessageSize = LongestRequest;
            grpc.Interceptors.Add<CallRecorder>();
        });
        services.PostConfigure<GrpcServiceOptions>(grpc => grpc.CompressionProviders.Clear());
        services.AddSingleton(options).AddSingleton(recorder).AddSingleton(logging.CreateLogger("csi"));
        services.AddSingleton(cluster).AddSingleton<ICsiCluster>(cluster);

        List<Action<WebApplication>> routes = [];
        Serve<IdentityService>();
        if (options.IsController)
        {
            services.AddSingleton<ControllerRunner>();
            Serve<ControllerService>();
            Serve<GroupControllerService>();
            Serve<SnapshotMetadataService>();
        }

        if (options.IsNode)
        {
            Serve<Node.NodeService>();
        }

        WebApplication server = builder.Build();
        routes.ForEach(route => route(server));
        return server;

        void Serve<TService>()
            where TService : class
        {
            services.AddSingleton<TService>();
            routes.Add(built => built.MapGrpcService<TService>());
        }
    }

    /// <summary>Builds the server of <c>/metrics</c> and <c>/healthz</c>.</summary>
    public static WebApplication BuildMetrics(
        System.Net.IPEndPoint address,
        CallRecorder recorder,
        Failover.FailoverWatcher? failover,
        ILoggerFactory logging
    )
    {
        WebApplicationBuilder builder = NewBuilder(logging);
        builder.WebHost.ConfigureKestrel(kestrel =>
        {
            kestrel.Limits.MaxConcurrentConnections = 100;
            kestrel.Listen(address);
        });
        WebApplication server = builder.Build();
        server.Run(call =>
        {
            // Says nothing about the cluster: a restart of the driver would not bring that back.
            if (call.Request.Path == "/healthz")
            {
                return call.Response.WriteAsync("ok\n");
            }

            if (call.Request.Path != "/metrics")
            {
                call.Response.StatusCode = StatusCodes.Status404NotFound;
                return Task.CompletedTask;
            }

            var page = new MetricPage();
            recorder.WriteMetrics(page);
            failover?.WriteMetrics(page);
            call.Response.ContentType = MetricPage.ContentType;
            return call.Response.WriteAsync(page.ToString());
        });
        return server;
    }

    private static WebApplicationBuilder NewBuilder(ILoggerFactory logging)
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.Services.AddSingleton(logging).AddSingleton<IHostLifetime, WithoutSignals>();
        builder.WebHost.UseKestrelCore().ConfigureKestrel(kestrel => kestrel.AddServerHeader = false);
        return builder;
    }

    // The driver takes the signals itself.
    private sealed class WithoutSignals : IHostLifetime
    {
        public Task WaitForStartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
