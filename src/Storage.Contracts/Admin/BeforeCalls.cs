using Google.Protobuf;
using Grpc.Core;
using Grpc.Core.Interceptors;

namespace Storage.Rpc.Admin;

/// <summary>Runs a function before each unary call. The call's time limit begins afterwards, and the call is not made
/// if the function throws.</summary>
/// <param name="before">Takes the method's name and the request.</param>
public sealed class BeforeCalls(Func<string, IMessage, CancellationToken, Task> before) : Interceptor
{
    /// <inheritdoc/>
    public override AsyncUnaryCall<TResponse> AsyncUnaryCall<TRequest, TResponse>(
        TRequest request,
        ClientInterceptorContext<TRequest, TResponse> context,
        AsyncUnaryCallContinuation<TRequest, TResponse> continuation
    )
    {
        ArgumentNullException.ThrowIfNull(continuation);
        Task first = before(context.Method.Name, (IMessage)request, context.Options.CancellationToken);
        if (first.IsCompletedSuccessfully)
        {
            return continuation(request, context);
        }

        AsyncUnaryCall<TResponse>? call = null;
        return new AsyncUnaryCall<TResponse>(
            CallAsync(),
            Task.FromResult(Metadata.Empty),
            () => call?.GetStatus() ?? Status.DefaultCancelled,
            () => call?.GetTrailers() ?? Metadata.Empty,
            () => call?.Dispose()
        );

        async Task<TResponse> CallAsync()
        {
            await first.ConfigureAwait(false);
            call = continuation(request, context);
            return await call.ResponseAsync.ConfigureAwait(false);
        }
    }
}
