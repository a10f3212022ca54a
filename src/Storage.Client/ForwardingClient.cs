using System.Diagnostics.CodeAnalysis;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;

namespace Storage.Client;

/// <summary>Stands before another client, to change its operations.</summary>
[Experimental(NoPromise.Id)]
public abstract class ForwardingClient(IObjectClient client) : IObjectClient
{
    /// <inheritdoc/>
    public ClusterMap? Map => client.Map;

    /// <inheritdoc/>
    public ulong ClientId => client.ClientId;

    Principal? IObjectClient.Identity => client.Identity;

    ClusterClock? IObjectClient.Clock => client.Clock;

    void IObjectClient.Seed(ClusterMap map) => client.Seed(map);

    bool IObjectClient.MayBeFenced(ulong lockOwner, Epoch since) => client.MayBeFenced(lockOwner, since);

    /// <inheritdoc/>
    public ValueTask<ClusterMap> WaitForMapAsync(Epoch atLeast, CancellationToken cancellation = default) =>
        client.WaitForMapAsync(atLeast, cancellation);

    /// <inheritdoc/>
    public ValueTask<ClusterMap> ConfirmMapAsync(CancellationToken cancellation = default) =>
        client.ConfirmMapAsync(cancellation);

    /// <inheritdoc/>
    public virtual ValueTask<OperationResult> ExecuteAsync(
        long pool,
        string objectName,
        ObjectOperation operation,
        OperationContext context,
        CancellationToken cancellation = default
    ) => client.ExecuteAsync(pool, objectName, operation, context, cancellation);

    /// <inheritdoc/>
    public ValueTask<ObjectListing> ListObjectsAsync(
        long pool,
        uint groupSeed,
        ObjectId? after,
        int limit,
        CancellationToken cancellation = default
    ) => client.ListObjectsAsync(pool, groupSeed, after, limit, cancellation);

    ValueTask<StoredPage> IObjectClient.ListStoredAsync(long pool, StoredQuery query, CancellationToken cancellation) =>
        client.ListStoredAsync(pool, query, cancellation);
}
