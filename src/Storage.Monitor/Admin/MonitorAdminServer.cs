using System.Globalization;
using System.Net;
using Grpc.AspNetCore.Server;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Admin;

/// <summary>Serves a monitor's admin API as gRPC over HTTP/2.</summary>
public sealed class MonitorAdminServer : IAsyncDisposable
{
    // Commands and dashboards hold a few; the rest is refused, so that a client gone wild costs no more memory.
    private const int MostConnections = 1000;

    private readonly WebApplication _application;

    private MonitorAdminServer(
        MonitorDaemon daemon,
        NodeAddress address,
        TimeProvider time,
        Action<ILoggingBuilder>? logging,
        AdminTls? tls
    )
    {
        var gate = new AdminGate(daemon, tls?.Identity, time);

        // Nothing from the environment, the working folder or appsettings.json: the slim builder would watch that whole
        // folder.
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.Services.AddGrpc(options => options.MaxReceiveMessageSize = RequestCheck.LongestRequest);

        // The limit counts bytes as they come: a compressed request could grow to any size.
        builder.Services.PostConfigure<GrpcServiceOptions>(options => options.CompressionProviders.Clear());
        builder.WebHost.UseKestrelCore();
        logging?.Invoke(builder.Logging);
        builder.WebHost.ConfigureKestrel(kestrel =>
        {
            kestrel.Limits.MaxConcurrentConnections = MostConnections;
            kestrel.Listen(new IPEndPoint(ParseHost(address), address.Port), listen =>
            {
                listen.Protocols = HttpProtocols.Http2;
                tls?.Guard(listen, () => gate.AllowsPlain);
            });
        });
        _application = builder.Build();
        if (tls is not null)
        {
            _application.Use(tls.LimitStrangersAsync);
        }

        // Outside of gRPC, whose own way to send headers would move a refusal from the headers to the trailers.
        _application.Use(
            (http, next) =>
            {
                string count = daemon.State.AnswerCount.ToString(CultureInfo.InvariantCulture);
                http.Response.Headers[AdminRequest.ChangesHeader] = count;
                return next(http);
            }
        );
        _application.MapGrpcService(AdminService.Define(gate, daemon.Fsid, time));
    }

    /// <summary>Starts to serve.</summary>
    /// <param name="daemon">The monitor.</param>
    /// <param name="address">Where; an IP address or <c>localhost</c>, port 0 picks one.</param>
    /// <param name="timeProvider">Paces event streams; null for the system's.</param>
    /// <param name="logging">Adds log providers; null for none.</param>
    /// <param name="tls">Its certificates; null for plain text only.</param>
    /// <param name="cancellation">Gives the start up.</param>
    /// <returns>The server.</returns>
    /// <exception cref="IOException">The address cannot be had.</exception>
    public static async Task<MonitorAdminServer> StartAsync(
        MonitorDaemon daemon,
        NodeAddress address,
        TimeProvider? timeProvider = null,
        Action<ILoggingBuilder>? logging = null,
        AdminTls? tls = null,
        CancellationToken cancellation = default
    )
    {
        var server = new MonitorAdminServer(daemon, address, timeProvider ?? TimeProvider.System, logging, tls);
        await server._application.StartAsync(cancellation);
        return server;
    }

    /// <summary>Where it serves, as URLs.</summary>
    public IReadOnlyCollection<string> Urls => [.. _application.Urls];

    /// <summary>Stops to serve.</summary>
    /// <returns>Completes when stopped.</returns>
    public ValueTask DisposeAsync() => _application.DisposeAsync();

    private static IPAddress ParseHost(NodeAddress address) =>
        address.Host == "localhost" ? IPAddress.Loopback
        : IPAddress.TryParse(address.Host, out IPAddress? ip) ? ip
        : throw new IOException($"the admin address {address} is no IP address");
}
