using Grpc.Core;

namespace Storage.Rpc.Admin;

/// <summary>The replies of a call that streams them, from the first monitor that sends one.</summary>
internal sealed class MonitorStream<TRequest, TResponse>(
    MonitorInvoker monitors,
    Method<TRequest, TResponse> method,
    CallOptions options,
    TRequest request
) : IAsyncStreamReader<TResponse>, IDisposable
    where TRequest : class
    where TResponse : class
{
    private readonly CancellationTokenSource _stop = CancellationTokenSource.CreateLinkedTokenSource(
        options.CancellationToken
    );

    private AsyncServerStreamingCall<TResponse>? _call;
    private bool _isOpen;

    /// <summary>The call to that monitor.</summary>
    public AsyncServerStreamingCall<TResponse> Call =>
        _call ?? throw new InvalidOperationException($"Read the first reply of {method.Name} before anything else.");

    /// <inheritdoc/>
    public TResponse Current => Call.ResponseStream.Current;

    /// <inheritdoc/>
    public async Task<bool> MoveNext(CancellationToken cancellationToken)
    {
        CallOptions sent = options.WithCancellationToken(_stop.Token);
        if (!_isOpen)
        {
            bool any = await monitors.TryEachAsync(method.Name, sent, OpenAsync).ConfigureAwait(false);
            _isOpen = true;
            return any;
        }

        try
        {
            return await Call.ResponseStream.MoveNext(cancellationToken).ConfigureAwait(false);
        }
        catch (RpcException e)
        {
            throw CallFailure.Explain(e, method.Name, "the monitor", sent);
        }

        Task<bool> OpenAsync(CallInvoker monitor, CallOptions attempt)
        {
            _call?.Dispose();
            _call = monitor.AsyncServerStreamingCall(method, null, attempt, request);
            return _call.ResponseStream.MoveNext(cancellationToken);
        }
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _stop.Cancel();
        _call?.Dispose();
        _stop.Dispose();
    }
}
