using System.Diagnostics;
using Google.Protobuf;
using Grpc.Core;
using Grpc.Core.Interceptors;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Storage.Api.Description;
using Storage.Cluster;
using Storage.Services;

namespace Storage.Api;

/// <summary>Takes the API's calls to the services, on their loop and in the caller's name.</summary>
internal sealed class ApiCalls(ApiOptions options, CallRecorder recorder) : Interceptor
{
    /// <summary>The header in which an answer tells of something that did not stop the call.</summary>
    public const string WarningHeader = "storage-warning";

    /// <summary>The header in which an answer names the clients that the call has stopped. Programs show warnings to
    /// their users, and often mean to stop those clients, so this is none.</summary>
    public const string OutageHeader = "storage-outage";

    private const int MostWarnings = 4;

    private readonly CallLimit _limit = new();

    /// <summary>Runs a call that has one result.</summary>
    public override async Task<TResponse> UnaryServerHandler<TRequest, TResponse>(
        TRequest request,
        ServerCallContext context,
        UnaryServerMethod<TRequest, TResponse> continuation
    )
    {
        TResponse reply = default!;
        List<(string Header, string Text)> warnings = await ServeAsync(
            (IMessage)request,
            context,
            async (caller, cancellation) =>
                reply = await MethodOf<TRequest, Task<TResponse>>(context)(request, caller, cancellation)
        );
        foreach ((string header, string text) in warnings)
        {
            context.GetHttpContext().Response.Headers.Append(header, Uri.EscapeDataString(text));
        }

        return reply;
    }

    /// <summary>Runs a call whose results come one by one. The next is made when the caller has taken the last.
    /// </summary>
    public override Task ServerStreamingServerHandler<TRequest, TResponse>(
        TRequest request,
        IServerStreamWriter<TResponse> responseStream,
        ServerCallContext context,
        ServerStreamingServerMethod<TRequest, TResponse> continuation
    ) => ServeAsync((IMessage)request, context, async (caller, cancellation) =>
        {
            var method = MethodOf<TRequest, IAsyncEnumerable<TResponse>>(context);
            await foreach (TResponse reply in method(request, caller, cancellation))
            {
                // Encrypting and sending is no work for the loop that serves guests.
                await Task.Run(() => responseStream.WriteAsync(reply), CancellationToken.None);
            }
        });

    // On the services' loop, because they are made on first use.
    private Func<TRequest, Caller, CancellationToken, TResult> MethodOf<TRequest, TResult>(ServerCallContext call) =>
        (Func<TRequest, Caller, CancellationToken, TResult>)
            ServiceMethods.ByName[ApiContract.OfGrpcPath(call.Method).Name](options.Services);

    private async Task<List<(string Header, string Text)>> ServeAsync(
        IMessage request,
        ServerCallContext call,
        Func<Caller, CancellationToken, Task> work
    )
    {
        Principal who = call.GetHttpContext().Features.GetRequiredFeature<Principal>();
        string from = Rpc.Admin.AuditText.AddressOf(call.GetHttpContext().Connection.RemoteIpAddress);
        var warnings = new List<(string, string)>();
        long began = Stopwatch.GetTimestamp();
        try
        {
            using (_limit.Enter(who.Name))
            {
                var caller = new Caller(who)
                {
                    Warn = text => Keep(WarningHeader, text),
                    Announce = outage =>
                    {
                        outage.Effects.ToList().ForEach(text => Keep(OutageHeader, text));
                        return Task.CompletedTask;
                    },
                    Removed = name => recorder.RecordRemoval(who, request, name),
                };
                await RunOnLoopAsync(cancellation => work(caller, cancellation), call.CancellationToken);
            }
        }
        catch (Exception failure)
        {
            // At a deadline gRPC completes the response before it cancels the token, and a write in between fails.
            ErrorCode code =
                call.CancellationToken.IsCancellationRequested || call.Status.StatusCode == StatusCode.DeadlineExceeded
                    ? ErrorCode.Cancelled
                    : ServiceException.CodeOf(failure);
            recorder.Record(who, from, call.Method, request, Stopwatch.GetElapsedTime(began), code, failure);
            throw ApiErrors.ToRpc(
                code,
                code == ErrorCode.Internal ? "the gateway has a fault, which its log describes" : Describe(failure)
            );
        }

        recorder.Record(who, from, call.Method, request, Stopwatch.GetElapsedTime(began));
        lock (warnings)
        {
            return [.. warnings];
        }

        void Keep(string header, string text)
        {
            lock (warnings)
            {
                if (warnings.Count < MostWarnings)
                {
                    warnings.Add((header, ApiErrors.Shorten(text, 300)));
                }
            }
        }
    }

    // A token runs its callbacks on the thread that cancels it. The services are single-threaded, so they get a token
    // of their own, which is cancelled on their loop.
    private async Task RunOnLoopAsync(Func<CancellationToken, Task> work, CancellationToken callerLeft)
    {
        using var cancellation = new CancellationTokenSource();
        Task running = options.OnLoop(() => work(cancellation.Token));
        await running.WaitAsync(callerLeft).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!running.IsCompleted)
        {
            await options.OnLoop(() =>
            {
                cancellation.Cancel();
                return Task.CompletedTask;
            });
        }

        await running;
    }

    private static string Describe(Exception failure) =>
        failure is RpcException refusal ? $"the monitors say: {refusal.Status.Detail}" : failure.Message;
}
