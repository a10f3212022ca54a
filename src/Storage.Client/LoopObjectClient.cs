using System.Diagnostics;
using System.Diagnostics.CodeAnalysis;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Client;

/// <summary>
/// Lets any thread use a client that lives on a loop, for gateways with threads of their own. Calls that come while the
/// loop is busy reach it in one batch; callers continue on the thread pool (or their own context), never on the loop.
/// </summary>
public sealed class LoopObjectClient : IObjectClient
{
    private readonly LoopCalls _calls;
    private readonly IObjectClient _inner;

    /// <summary>Creates the facade.</summary>
    /// <param name="loop">The loop that <paramref name="inner"/> lives on.</param>
    /// <param name="inner">The client; called on the loop only.</param>
    public LoopObjectClient(IEventLoop loop, IObjectClient inner)
        : this(new LoopCalls(loop), inner) { }

    /// <summary>Creates the facade on a queue of calls that others use too.</summary>
    [Experimental(NoPromise.Id)]
    public LoopObjectClient(LoopCalls calls, IObjectClient inner)
    {
        _calls = calls;
        _inner = inner;
    }

    /// <inheritdoc/>
    public ClusterMap? Map => _inner.Map;

    /// <inheritdoc/>
    public ulong ClientId => _inner.ClientId;

    /// <inheritdoc/>
    Principal? IObjectClient.Identity => ((IObjectClient)_inner).Identity;

    /// <inheritdoc/>
    ClusterClock? IObjectClient.Clock => _inner.Clock;

    /// <inheritdoc/>
    public ValueTask<ClusterMap> WaitForMapAsync(Epoch atLeast, CancellationToken cancellation = default)
    {
        ClusterMap? map = Map;
        return map is not null && map.Epoch >= atLeast
            ? new ValueTask<ClusterMap>(map)
            : _calls.InvokeAsync(() => _inner.WaitForMapAsync(atLeast, cancellation));
    }

    /// <inheritdoc/>
    public ValueTask<ClusterMap> ConfirmMapAsync(CancellationToken cancellation = default) =>
        _calls.InvokeAsync(() => _inner.ConfirmMapAsync(cancellation));

    /// <inheritdoc/>
    public ValueTask<OperationResult> ExecuteAsync(
        long pool,
        string objectName,
        ObjectOperation operation,
        OperationContext context,
        CancellationToken cancellation = default
    )
    {
        Func<ValueTask<OperationResult>> call = () =>
            _inner.ExecuteAsync(pool, objectName, operation, context, cancellation);
        return _calls.InvokeAsync(Tracing.Request is { } request ? OnBehalfOf(request, call) : call);
    }

    /// <inheritdoc/>
    public ValueTask<ObjectListing> ListObjectsAsync(
        long pool,
        uint groupSeed,
        ObjectId? after,
        int limit,
        CancellationToken cancellation = default
    ) => _calls.InvokeAsync(() => _inner.ListObjectsAsync(pool, groupSeed, after, limit, cancellation));

    /// <inheritdoc/>
    ValueTask<StoredPage> IObjectClient.ListStoredAsync(long pool, StoredQuery query, CancellationToken cancellation) =>
        _calls.InvokeAsync(() => _inner.ListStoredAsync(pool, query, cancellation));

    // What an async function makes the current span is forgotten when it returns to the loop.
    private static Func<ValueTask<OperationResult>> OnBehalfOf(
        Activity request,
        Func<ValueTask<OperationResult>> call
    ) =>
        async () =>
        {
            Activity.Current = request;
            return await call();
        };
}
