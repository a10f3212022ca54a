using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Simulation.Mirrors;

/// <summary>Makes one simulated cluster look like two: each site has its own names of volumes and its own records, and
/// so reaches nothing of the other.</summary>
internal sealed class SiteClient(IObjectClient client, string site) : IObjectClient
{
    public static IReadOnlyList<string> OwnObjects { get; } = [VolumeStore.Directory, "mirrors"];

    public ClusterMap? Map => client.Map;

    public ulong ClientId => client.ClientId;

    public ValueTask<ClusterMap> WaitForMapAsync(Epoch atLeast, CancellationToken cancellation = default) =>
        client.WaitForMapAsync(atLeast, cancellation);

    public ValueTask<ClusterMap> ConfirmMapAsync(CancellationToken cancellation = default) =>
        client.ConfirmMapAsync(cancellation);

    public ValueTask<OperationResult> ExecuteAsync(
        long pool,
        string objectName,
        ObjectOperation operation,
        OperationContext context,
        CancellationToken cancellation = default
    ) =>
        client.ExecuteAsync(
            pool,
            OwnObjects.Contains(objectName) ? $"{site}.{objectName}" : objectName,
            operation,
            context,
            cancellation
        );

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
