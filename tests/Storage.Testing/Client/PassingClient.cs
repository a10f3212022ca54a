using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Tests.Kit.Client;

/// <summary>Passes on to another client what is asked of it, for clients that disturb some of it. It cannot list what
/// is stored.</summary>
public abstract class PassingClient(IObjectClient inner) : IObjectClient
{
    public ClusterMap? Map => inner.Map;

    public ulong ClientId => inner.ClientId;

    public ClusterClock? Clock => inner.Clock;

    protected IObjectClient Inner => inner;

    public ValueTask<ClusterMap> WaitForMapAsync(Epoch atLeast, CancellationToken cancellation = default) =>
        inner.WaitForMapAsync(atLeast, cancellation);

    public virtual ValueTask<ClusterMap> ConfirmMapAsync(CancellationToken cancellation = default) =>
        inner.ConfirmMapAsync(cancellation);

    public abstract ValueTask<OperationResult> ExecuteAsync(
        long pool,
        string objectName,
        ObjectOperation operation,
        OperationContext context,
        CancellationToken cancellation = default
    );

    public virtual ValueTask<ObjectListing> ListObjectsAsync(
        long pool,
        uint groupSeed,
        ObjectId? after,
        int limit,
        CancellationToken cancellation = default
    ) => inner.ListObjectsAsync(pool, groupSeed, after, limit, cancellation);
}
