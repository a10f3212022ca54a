using Grpc.Core;
using Grpc.Core.Interceptors;

namespace Storage.Rpc.Admin;

/// <summary>
/// Calls the admin API of a cluster's monitors: the methods of admin.proto, as generated. A call goes to a monitor
/// that is in touch with a leader; when one is unavailable, or its connection breaks, to the next. Each request has an
/// id by which monitors know it again, so that a change is carried out once. Safe for concurrent use.
/// </summary>
/// <remarks>
/// Failures are a <see cref="RpcException"/>, except the caller's own cancellation, an
/// <see cref="OperationCanceledException"/>. After Unavailable and DeadlineExceeded it is open whether a change was
/// made.
/// </remarks>
/// <example><c>await admin.PoolListAsync(new PoolListRequest(), cancellationToken: cancellation)</c></example>
public sealed class AdminClient : Monitor.MonitorClient, IDisposable
{
    private readonly MonitorChannels _channels;

    /// <summary>Creates a client; nothing is connected before the first call.</summary>
    /// <param name="addresses">The monitors' admin addresses, at least one: "host:port" or "http://host:port" for clear
    /// text, else "https://host:port".</param>
    /// <param name="options">Settings; null means the defaults.</param>
    /// <exception cref="ArgumentException">No address, or a malformed one.</exception>
    public AdminClient(IEnumerable<string> addresses, AdminClientOptions? options = null)
        : this(new MonitorChannels(addresses, options ?? new AdminClientOptions())) { }

    private AdminClient(MonitorChannels channels)
        : this(channels, new MonitorInvoker(channels)) { }

    private AdminClient(MonitorChannels channels, CallInvoker invoker)
        : base(invoker) => _channels = channels;

    /// <summary>A client whose calls pass an interceptor. It shares this one's connections, so disposing of either
    /// closes both.</summary>
    public AdminClient With(Interceptor interceptor) =>
        new(_channels, new MonitorInvoker(_channels).Intercept(interceptor));

    /// <summary>Closes all connections; calls under way fail.</summary>
    public void Dispose() => _channels.Dispose();
}
