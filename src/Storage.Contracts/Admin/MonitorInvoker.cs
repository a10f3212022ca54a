using System.Globalization;
using Grpc.Core;

namespace Storage.Rpc.Admin;

/// <summary>Carries the calls of an <see cref="AdminClient"/> to one monitor after the other until one serves
/// them.</summary>
internal sealed class MonitorInvoker(MonitorChannels monitors) : CallInvoker
{
    // An OSD carries it out, and another leader would not know that it has: see admin.proto.
    private const string NeverRepeated = "PgMarkUnfoundLost";

    /// <inheritdoc/>
    public override AsyncUnaryCall<TResponse> AsyncUnaryCall<TRequest, TResponse>(
        Method<TRequest, TResponse> method,
        string? host,
        CallOptions options,
        TRequest request
    )
    {
        var headers = new Metadata { { AdminRequest.IdHeader, Guid.NewGuid().ToByteArray() } };
        foreach (Metadata.Entry entry in options.Headers ?? Metadata.Empty)
        {
            headers.Add(entry);
        }

        options = options.WithHeaders(headers).WithDeadline(options.Deadline ?? DateTime.UtcNow + monitors.Timeout);
        AsyncUnaryCall<TResponse>? latest = null;
        var disposed = new CancellationTokenSource(); // holds nothing that needs to be let go
        Task<TResponse> response = RunAsync();
        return new AsyncUnaryCall<TResponse>(
            response,
            async _ =>
            {
                await ((Task)response).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                return await Latest().ResponseHeadersAsync.ConfigureAwait(false);
            },
            _ => Latest().GetStatus(),
            _ => Latest().GetTrailers(),
            _ => disposed.Cancel(),
            disposed
        );

        async Task<TResponse> RunAsync()
        {
            using var stop = CancellationTokenSource.CreateLinkedTokenSource(options.CancellationToken, disposed.Token);
            return await TryEachAsync(method.Name, options.WithCancellationToken(stop.Token), async (monitor, sent) =>
                {
                    latest = monitor.AsyncUnaryCall(method, null, sent, request);
                    return await latest.ResponseAsync.ConfigureAwait(false);
                })
                .ConfigureAwait(false);
        }

        AsyncUnaryCall<TResponse> Latest() =>
            latest ?? throw new InvalidOperationException($"{method.Name} has not reached a monitor.");
    }

    /// <inheritdoc/>
    public override AsyncServerStreamingCall<TResponse> AsyncServerStreamingCall<TRequest, TResponse>(
        Method<TRequest, TResponse> method,
        string? host,
        CallOptions options,
        TRequest request
    )
    {
        var stream = new MonitorStream<TRequest, TResponse>(this, method, options, request);
        return new AsyncServerStreamingCall<TResponse>(
            stream,
            static stream => ((MonitorStream<TRequest, TResponse>)stream).Call.ResponseHeadersAsync,
            static stream => ((MonitorStream<TRequest, TResponse>)stream).Call.GetStatus(),
            static stream => ((MonitorStream<TRequest, TResponse>)stream).Call.GetTrailers(),
            static stream => ((MonitorStream<TRequest, TResponse>)stream).Dispose(),
            stream
        );
    }

    /// <summary>Not supported: it would hold a thread for as long as monitors need.</summary>
    public override TResponse BlockingUnaryCall<TRequest, TResponse>(
        Method<TRequest, TResponse> method,
        string? host,
        CallOptions options,
        TRequest request
    ) => throw new NotSupportedException($"Call {method.Name}Async and await it.");

    /// <summary>Not supported: the admin API has no such methods.</summary>
    public override AsyncClientStreamingCall<TRequest, TResponse> AsyncClientStreamingCall<TRequest, TResponse>(
        Method<TRequest, TResponse> method,
        string? host,
        CallOptions options
    ) => throw new NotSupportedException($"{method.Name}: requests cannot be streamed to monitors.");

    /// <summary>Not supported: the admin API has no such methods.</summary>
    public override AsyncDuplexStreamingCall<TRequest, TResponse> AsyncDuplexStreamingCall<TRequest, TResponse>(
        Method<TRequest, TResponse> method,
        string? host,
        CallOptions options
    ) => throw new NotSupportedException($"{method.Name}: requests cannot be streamed to monitors.");

    /// <summary>Calls each monitor in turn, at most once, until one answers anything but Unavailable.</summary>
    /// <param name="method">Name of the method.</param>
    /// <param name="options">For each attempt; the deadline is that of all together.</param>
    /// <param name="attempt">Calls one monitor.</param>
    internal async Task<T> TryEachAsync<T>(
        string method,
        CallOptions options,
        Func<CallInvoker, CallOptions, Task<T>> attempt
    )
    {
        int first = await monitors.ChooseAsync(options.Deadline, options.CancellationToken).ConfigureAwait(false);
        if (monitors.ChangeCount is { } count)
        {
            var age = new Metadata.Entry(AdminRequest.ChangesHeader, count.ToString(CultureInfo.InvariantCulture));
            options = options.WithHeaders([.. options.Headers ?? Metadata.Empty, age]);
        }

        List<RpcException>? earlier = null;
        for (int tried = 1; ; tried++)
        {
            int index = (first + tried - 1) % monitors.Count;
            try
            {
                T reply = await attempt(monitors.To(index), options).ConfigureAwait(false);
                monitors.Prefer(index);
                return reply;
            }
            catch (RpcException e)
            {
                Exception failure = CallFailure.Explain(e, method, monitors.NameOf(index), options);
                bool mayGoOn =
                    failure is RpcException { StatusCode: StatusCode.Unavailable }
                    && (method != NeverRepeated || CallFailure.IsNotConnected(e));
                if (CallFailure.IsAnswer(e) && !mayGoOn)
                {
                    monitors.Prefer(index);
                }

                if (!mayGoOn || tried == monitors.Count)
                {
                    throw failure is RpcException last && earlier is not null && !CallFailure.IsAnswer(e)
                        ? CallFailure.AfterAll([.. earlier, last])
                        : failure;
                }

                (earlier ??= []).Add((RpcException)failure);
            }
        }
    }
}
