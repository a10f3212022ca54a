using System.Net;
using Grpc.Core;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Storage.Rpc.Admin;

namespace Storage.Rpc.Tests;

/// <summary>The generated service on a free loopback port, with answers of a few methods.</summary>
internal sealed class FakeMonitor : Admin.Monitor.MonitorBase, IAsyncDisposable
{
    private readonly WebApplication _app;
    private readonly List<(string Method, Guid Id)> _asked = [];

    private FakeMonitor()
    {
        WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        builder.Services.AddGrpc();
        builder.Services.AddSingleton(this);
        builder.WebHost.ConfigureKestrel(kestrel =>
            kestrel.Listen(IPAddress.Loopback, 0, listen => listen.Protocols = HttpProtocols.Http2)
        );
        _app = builder.Build();
        _app.Use(
            (http, next) =>
            {
                http.Response.Headers[AdminRequest.ChangesHeader] = ChangeCount();
                return next(http);
            }
        );
        _app.MapGrpcService<FakeMonitor>();
    }

    public string Address => new Uri(_app.Urls.Single()).Authority;

    /// <summary>Whether it says that it is ready; asked each time.</summary>
    public Func<bool> IsReady { get; set; } = () => true;

    /// <summary>The count of changes in its answers; null as in release 1.5.</summary>
    public Func<string?> ChangeCount { get; set; } = () => null;

    /// <summary>The count that came with the last change it was asked for.</summary>
    public string? FirstSentAfter { get; private set; }

    /// <summary>What it answers to changes; null carries them out.</summary>
    public Status? Refusal { get; set; }

    /// <summary>Completes when a caller of Status, which is never answered, has left.</summary>
    public TaskCompletionSource CallerLeft { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Completes when Status was asked.</summary>
    public TaskCompletionSource StatusAsked { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Changes it was asked for, with the ids of the requests.</summary>
    public (string Method, Guid Id)[] Asked
    {
        get
        {
            lock (_asked)
            {
                return [.. _asked];
            }
        }
    }

    public static async Task<FakeMonitor> StartAsync()
    {
        var monitor = new FakeMonitor();
        await monitor._app.StartAsync();
        return monitor;
    }

    public override Task<ReadyReply> Ready(ReadyRequest request, ServerCallContext context) =>
        IsReady()
            ? Task.FromResult(new ReadyReply())
            : throw new RpcException(new Status(StatusCode.Unavailable, "not in touch with a leader"));

    public override Task<OsdIdsReply> OsdOut(OsdIdsRequest request, ServerCallContext context) =>
        Answer(context, new OsdIdsReply { Epoch = 4, Changed = { request.Osds } });

    public override Task<ChangeReply> PgMarkUnfoundLost(PgMarkUnfoundLostRequest request, ServerCallContext context) =>
        Answer(context, new ChangeReply { Epoch = 4 });

    public override async Task<StatusReply> Status(StatusRequest request, ServerCallContext context)
    {
        StatusAsked.TrySetResult();
        await HangAsync(context);
        return new StatusReply();
    }

    public override async Task Watch(WatchRequest request, IServerStreamWriter<Event> events, ServerCallContext context)
    {
        await events.WriteAsync(new Event { Epoch = 1 });
        await events.WriteAsync(new Event { Epoch = 2 });
        await HangAsync(context);
    }

    public async ValueTask DisposeAsync()
    {
        using var quick = new CancellationTokenSource(TimeSpan.FromMilliseconds(200));
        await _app.StopAsync(quick.Token);
        await _app.DisposeAsync();
    }

    private Task<T> Answer<T>(ServerCallContext context, T reply)
    {
        byte[]? id = context.RequestHeaders.GetValueBytes(AdminRequest.IdHeader);
        FirstSentAfter = context.RequestHeaders.GetValue(AdminRequest.ChangesHeader);
        lock (_asked)
        {
            _asked.Add((context.Method.Split('/')[^1], id is null ? Guid.Empty : new Guid(id)));
        }

        return Refusal is { } refusal ? throw new RpcException(refusal) : Task.FromResult(reply);
    }

    private async Task HangAsync(ServerCallContext context)
    {
        try
        {
            await Task.Delay(Timeout.Infinite, context.CancellationToken);
        }
        finally
        {
            CallerLeft.TrySetResult();
        }
    }
}
