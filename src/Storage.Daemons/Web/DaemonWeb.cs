using System.Diagnostics;
using System.Net;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;
using Storage.Cluster;
using Storage.Hosting;
using Storage.Monitor.Admin;
using Storage.Observability;
using Storage.Reactor.Metrics;
using Storage.Security;

namespace Storage.Daemons.Web;

/// <summary>A daemon's web server: <c>/metrics</c> and the pages below it, in a secure cluster for identities with
/// <c>cluster r</c>, <c>/stop</c> for those with <c>cluster rw</c>, and <c>/incident</c> for administrators.</summary>
/// <param name="context">The daemon.</param>
/// <param name="map">Its newest map; asked on any thread.</param>
public sealed class DaemonWeb(DaemonContext context, Func<ClusterMap?> map) : IAsyncDisposable
{
    private const int MostConnections = 256;

    // Each tenant's browser keeps up to six connections, which must leave room for operators and scrapers.
    private const int MostConnectionsOfMonitor = 4096;
    private static readonly TimeSpan s_keepAliveOfMonitor = TimeSpan.FromSeconds(25);

    private readonly long _started = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
    private OnDemandServer? _server;

    /// <summary>Fills the page of <c>/metrics</c> for one request.</summary>
    public required Func<MetricPage, HttpContext, Task> Metrics { get; init; }

    /// <summary>Fills the page of <c>/metrics/ceph</c>, which stays empty by default.</summary>
    public Func<MetricPage, HttpContext, Task> CephMetrics { get; init; } = static (_, _) => Task.CompletedTask;

    /// <summary>Answers all other paths.</summary>
    public RequestDelegate Rest { get; init; } =
        static call => AnswerAsync(call, 404, "there are /metrics and /metrics/ceph");

    /// <summary>Finds the web servers of the other daemons, for <c>/incident</c>; null if this daemon cannot.</summary>
    internal Func<Task<IReadOnlyList<ScrapeTarget>>>? FindTargets { get; init; }

    private bool AllowsPlain => context.Home.Identity.AllowsPlain && map()?.Security.IsEnforced != true;

    /// <summary>Whom a caller's certificate names; null without one that is valid now.</summary>
    public static Principal? CallerOf(HttpContext call) =>
        call.Connection.ClientCertificate is { } shown
        && PeerCertificate.Of(shown) is var peer
        && peer.JudgeTime(DateTimeOffset.UtcNow) is null
            ? peer.Principal
            : null;

    /// <summary>Answers a request with an HTTP status and one line of plain text.</summary>
    public static Task AnswerAsync(HttpContext call, int status, string line)
    {
        call.Response.StatusCode = status;
        call.Response.ContentType = "text/plain; charset=utf-8";
        return call.Response.WriteAsync(line + "\n");
    }

    /// <summary>TLS with the daemon's identity, and with the operator's certificate for callers who ask by name.
    /// </summary>
    internal static AdminTls TlsOf(DaemonContext context, string face) =>
        new(context.Home.Identity, context.Home.Certificate is { } pem ? new ServerCertificate(pem, pem) : null)
        {
            Refused = (who, from, why) => context.Audit.AddRefusedLogin(face, who, from, why),
        };

    internal DaemonWeb Start()
    {
        if (context.Web is { } port)
        {
            _server = new OnDemandServer([port.Socket], () => Build(port), context.Warn);
        }

        return this;
    }

    /// <inheritdoc/>
    public ValueTask DisposeAsync() => _server?.DisposeAsync() ?? default;

    private WebApplication Build(WebPort port)
    {
        AdminTls tls = TlsOf(context, "dashboard");
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.Services.AddSingleton(context.Logging);
        builder.WebHost.UseKestrelCore().UseSockets(sockets => sockets.CreateBoundListenSocket = _ => port.Socket);
        builder.WebHost.ConfigureKestrel(kestrel =>
        {
            kestrel.AddServerHeader = false;
            kestrel.Limits.MaxConcurrentConnections = MostConnections;
            if (context.Name.StartsWith("mon.", StringComparison.Ordinal))
            {
                kestrel.Limits.MaxConcurrentConnections = MostConnectionsOfMonitor;
                kestrel.Limits.KeepAliveTimeout = s_keepAliveOfMonitor;
            }

            kestrel.Limits.MaxRequestBodySize = 64 << 10;
            kestrel.Listen((IPEndPoint)port.Socket.LocalEndPoint!, listen =>
            {
                listen.Protocols = HttpProtocols.Http1;
                tls.Guard(listen, () => AllowsPlain);
            });
        });
        WebApplication server = builder.Build();
        server.Run(ServeAsync);
        return server;
    }

    private async Task ServeAsync(HttpContext call)
    {
        bool isIncident = call.Request.Path == "/incident",
            isStop = call.Request.Path == StopOrder.Path;
        if (
            (isIncident || isStop || call.Request.Path.StartsWithSegments("/metrics"))
            && HostCheck.IsForeign(call.Request, context.Label.Host)
        )
        {
            await AnswerAsync(
                call,
                403,
                "without TLS, name the daemon by its IP address, its host's name or as localhost"
            );
            return;
        }

        if (isStop)
        {
            await StopEndpoint.ServeAsync(call, context, map(), AllowsPlain);
            return;
        }

        if (isIncident)
        {
            await (
                AllowsPlain || (map() is { } newest && CallerOf(call)?.RightsIn(newest) is { IsAdmin: true })
                    ? new IncidentEndpoint(context, FindTargets).ServeAsync(call, map())
                    : AnswerAsync(call, 403, "show the certificate of an identity that has 'admin'")
            );
            return;
        }

        bool mayScrape =
            AllowsPlain || (map() is { } known && CallerOf(call)?.RightsIn(known) is { Cluster: not Access.None });
        if (!mayScrape && (!call.Request.IsHttps || call.Request.Path.StartsWithSegments("/metrics")))
        {
            await AnswerAsync(call, 401, "show the certificate of an identity that has 'cluster r'");
            return;
        }

        var page = new MetricPage();
        switch (call.Request.Path.Value)
        {
            case "/metrics":
                WriteProcess(page);
                await Metrics(page, call);
                break;
            case "/metrics/ceph":
                await CephMetrics(page, call);
                break;
            case LoadMetrics.HostPath:
                LoadMetrics.WriteHost(page);
                break;
            default:
                await Rest(call);
                return;
        }

        call.Response.ContentType = MetricPage.ContentType;
        await call.Response.WriteAsync(page.ToString());
    }

    private void WriteProcess(MetricPage page)
    {
        page.Gauge("storage_daemon_info", "Its program").Add(1, ("name", context.Name), ("version", ProgramBuild.Own));
        page.Gauge("storage_daemon_start_timestamp_seconds", "When it started").Add(_started / 1000.0);
        page.Gauge("storage_daemon_crashed", "Whether its last life ended without a stop in order")
            .Add(context.HasCrashed);
        page.Gauge("storage_daemon_map_epoch", "Its newest map").Add(map()?.Epoch.Value ?? 0);
        LoadMetrics.WriteClock(page);
        page.Counter("storage_daemon_cpu_seconds_total", "Of its process")
            .Add(Environment.CpuUsage.TotalTime.TotalSeconds);
        page.Gauge("storage_daemon_memory_bytes", "Resident, of its process").Add(Environment.WorkingSet);
        page.Counter("storage_daemon_gc_pause_seconds_total", "Stood still for the garbage collector")
            .Add(GC.GetTotalPauseDuration().TotalSeconds);
        page.Counter("storage_daemon_flight_records_total", "Events that its flight recorder has taken")
            .Add(context.Recorder.Count);
        page.Gauge("storage_daemon_flight_file_failing", "Whether the flight recorder cannot write its file")
            .Add(context.Recorder.Problem is not null);
        if (context.Home.Identity.Current is { } identity)
        {
            page.Gauge("storage_certificate_expiry_timestamp_seconds", "When its certificate ends")
                .Add(identity.Own.Ends.ToUnixTimeSeconds());
        }
    }
}
