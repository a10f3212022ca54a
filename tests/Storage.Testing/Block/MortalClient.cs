using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Client;
using Storage.Volumes;

namespace Storage.Tests.Kit.Block;

/// <summary>A process's way to the cluster, which ends after some steps: whatever it tries then fails, as if it had
/// been killed.</summary>
/// <param name="client">The way.</param>
/// <param name="authority">The monitors.</param>
/// <param name="steps">Operations and orders that are carried out.</param>
public sealed class MortalClient(IObjectClient client, IVolumeAuthority authority, int steps)
    : PassingClient(client),
        IObjectClient,
        IVolumeAuthority,
        IWishAuthority,
        IShareAuthority
{
    private int _left = steps;

    /// <summary>Each operation is carried out twice, and the second answer counts: the first was lost, and the OSD has
    /// forgotten it.</summary>
    public bool IsForgotten { get; init; }

    public override async ValueTask<OperationResult> ExecuteAsync(
        long pool,
        string objectName,
        ObjectOperation operation,
        OperationContext context,
        CancellationToken cancellation = default
    )
    {
        Step();
        if (IsForgotten)
        {
            (await Inner.ExecuteAsync(pool, objectName, operation, context, cancellation)).Dispose();
        }

        return await Inner.ExecuteAsync(pool, objectName, operation, context, cancellation);
    }

    ValueTask<StoredPage> IObjectClient.ListStoredAsync(long pool, StoredQuery query, CancellationToken cancellation)
    {
        Step();
        return Inner.ListStoredAsync(pool, query, cancellation);
    }

    public ValueTask<ulong> CreateAsync(long pool, ulong request, CancellationToken cancellation)
    {
        Step();
        return authority.CreateAsync(pool, request, cancellation);
    }

    public ValueTask<Epoch> PublishAsync(long pool, CancellationToken cancellation) =>
        PublishAsync(pool, [], cancellation);

    public ValueTask<Epoch> PublishAsync(long pool, IReadOnlyCollection<ulong> volumes, CancellationToken cancellation)
    {
        Step();
        return authority.PublishAsync(pool, volumes, cancellation);
    }

    public ValueTask RemoveAsync(long pool, ulong snapshot, CancellationToken cancellation) =>
        RemoveAsync(pool, snapshot, [], cancellation);

    public ValueTask RemoveAsync(
        long pool,
        ulong snapshot,
        IReadOnlyCollection<ulong> volumes,
        CancellationToken cancellation
    )
    {
        Step();
        return authority.RemoveAsync(pool, snapshot, volumes, cancellation);
    }

    public ValueTask<Epoch> FenceAsync(ulong lockOwner, CancellationToken cancellation)
    {
        Step();
        return authority.FenceAsync(lockOwner, cancellation);
    }

    public ValueTask<Epoch> SetWishesAsync(IReadOnlyList<WishChange> changes, CancellationToken cancellation)
    {
        Step();
        return ((IWishAuthority)authority).SetWishesAsync(changes, cancellation);
    }

    public ValueTask<Epoch> SetShareAsync(
        Guid volume,
        ShareRecord? before,
        ShareRecord? after,
        CancellationToken cancellation
    )
    {
        Step();
        return ((IShareAuthority)authority).SetShareAsync(volume, before, after, cancellation);
    }

    private void Step() => ObjectDisposedException.ThrowIf(_left-- <= 0, this);
}
