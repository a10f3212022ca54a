using Google.Protobuf;
using Grpc.Core;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Admin;

/// <summary>The admin API for a monitor's own process, without a connection. Unary calls that are awaited
/// only.</summary>
/// <param name="daemon">The monitor.</param>
/// <param name="caller">Whose rights count; null for the monitor's.</param>
public sealed class InsideCalls(MonitorDaemon daemon, Cluster.Principal? caller = null) : CallInvoker
{
    /// <inheritdoc/>
    public override AsyncUnaryCall<TResponse> AsyncUnaryCall<TRequest, TResponse>(
        Method<TRequest, TResponse> method,
        string? host,
        CallOptions options,
        TRequest request
    ) =>
        new(
            CallAsync<TResponse>(method.Name, (IMessage)request, options.CancellationToken),
            Task.FromResult(Metadata.Empty),
            () => default,
            () => Metadata.Empty,
            () => { }
        );

    /// <inheritdoc/>
    public override TResponse BlockingUnaryCall<TRequest, TResponse>(
        Method<TRequest, TResponse> method,
        string? host,
        CallOptions options,
        TRequest request
    ) => throw new NotSupportedException();

    /// <inheritdoc/>
    public override AsyncServerStreamingCall<TResponse> AsyncServerStreamingCall<TRequest, TResponse>(
        Method<TRequest, TResponse> method,
        string? host,
        CallOptions options,
        TRequest request
    ) => throw new NotSupportedException();

    /// <inheritdoc/>
    public override AsyncClientStreamingCall<TRequest, TResponse> AsyncClientStreamingCall<TRequest, TResponse>(
        Method<TRequest, TResponse> method,
        string? host,
        CallOptions options
    ) => throw new NotSupportedException();

    /// <inheritdoc/>
    public override AsyncDuplexStreamingCall<TRequest, TResponse> AsyncDuplexStreamingCall<TRequest, TResponse>(
        Method<TRequest, TResponse> method,
        string? host,
        CallOptions options
    ) => throw new NotSupportedException();

    private async Task<TResponse> CallAsync<TResponse>(string method, IMessage request, CancellationToken cancellation)
    {
        try
        {
            ReadOnlyMemory<byte> reply = await daemon.HandleGuardedAsync(
                new AdminRequest(method, request.ToByteArray()),
                caller ?? daemon.Itself,
                cancellation
            );
            return (TResponse)
                AdminReflection.Descriptor.Services[0].FindMethodByName(method).OutputType.Parser.ParseFrom(reply.Span);
        }
        catch (RefusedException e)
        {
            throw new RpcException(AdminService.ToStatus(e.Refusal));
        }
    }
}
