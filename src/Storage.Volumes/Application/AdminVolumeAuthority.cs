using Grpc.Core;
using Storage.Block;
using Storage.Cluster;
using Storage.Rpc.Admin;

namespace Storage.Volumes;

/// <summary>Snapshots and fences by the monitors' admin API.</summary>
/// <param name="admin">Gives the client of the day.</param>
public sealed class AdminVolumeAuthority(Func<AdminClient> admin)
    : IVolumeAuthority,
        ITenantAuthority,
        IWishAuthority,
        IShareAuthority
{
    // An entry has to outlast whatever may come back from the dead.
    private static readonly TimeSpan s_fenced = TimeSpan.FromDays(30);
    private static readonly TimeSpan s_retry = TimeSpan.FromMilliseconds(500);

    /// <inheritdoc/>
    public async ValueTask<ulong> CreateAsync(long pool, ulong request, CancellationToken cancellation) =>
        (
            await admin()
                .PoolSnapshotCreateAsync(
                    new PoolSnapshotCreateRequest { PoolId = pool, RequestId = request },
                    cancellationToken: cancellation
                )
                .ConfigureAwait(false)
        ).Snapshot;

    /// <inheritdoc/>
    public ValueTask<Epoch> PublishAsync(long pool, CancellationToken cancellation) =>
        PublishAsync(pool, [], cancellation);

    /// <inheritdoc/>
    public async ValueTask<Epoch> PublishAsync(
        long pool,
        IReadOnlyCollection<ulong> volumes,
        CancellationToken cancellation
    ) =>
        new(
            (
                await admin()
                    .PoolSnapshotPublishAsync(
                        new PoolSnapshotPublishRequest { PoolId = pool, Volumes = { volumes } },
                        cancellationToken: cancellation
                    )
                    .ConfigureAwait(false)
            ).Epoch
        );

    /// <inheritdoc/>
    public ValueTask RemoveAsync(long pool, ulong snapshot, CancellationToken cancellation) =>
        RemoveAsync(pool, snapshot, [], cancellation);

    /// <inheritdoc/>
    public async ValueTask RemoveAsync(
        long pool,
        ulong snapshot,
        IReadOnlyCollection<ulong> volumes,
        CancellationToken cancellation
    )
    {
        var request = new PoolSnapshotRemoveRequest { PoolId = pool, Volumes = { volumes } };
        request.Snapshots.Add(snapshot);
        await admin().PoolSnapshotRemoveAsync(request, cancellationToken: cancellation).ConfigureAwait(false);
    }

    /// <inheritdoc/>
    public async ValueTask<Epoch> CreateTagAsync(long pool, string name, CancellationToken cancellation)
    {
        var request = new NamespaceTagCreateRequest { PoolId = pool, Namespace = name };
        try
        {
            return new Epoch(
                (
                    await admin()
                        .NamespaceTagCreateAsync(request, cancellationToken: cancellation)
                        .ConfigureAwait(false)
                ).Epoch
            );
        }
        catch (RpcException e) when (e.StatusCode == StatusCode.ResourceExhausted)
        {
            return Epoch.None;
        }
    }

    /// <inheritdoc/>
    public async ValueTask<Epoch> ReleaseAsync(
        long pool,
        ulong volume,
        IEnumerable<ulong> snapshots,
        CancellationToken cancellation
    )
    {
        var request = new VolumeReleaseRequest
        {
            PoolId = pool,
            Volume = volume,
            Snapshots = { snapshots },
        };
        return new Epoch(
            (await admin().VolumeReleaseAsync(request, cancellationToken: cancellation).ConfigureAwait(false)).Epoch
        );
    }

    /// <inheritdoc/>
    public async ValueTask<Epoch> RetireAsync(long pool, string name, CancellationToken cancellation)
    {
        var request = new NamespaceRetireRequest { PoolId = pool, Namespace = name };
        return new Epoch(
            (await admin().NamespaceRetireAsync(request, cancellationToken: cancellation).ConfigureAwait(false)).Epoch
        );
    }

    /// <inheritdoc/>
    public async ValueTask ForgetAsync(long pool, ulong volume, CancellationToken cancellation)
    {
        var request = new VolumeReleaseRequest
        {
            PoolId = pool,
            Volume = volume,
            IsRemoved = true,
        };
        await admin().VolumeReleaseAsync(request, cancellationToken: cancellation).ConfigureAwait(false);
    }

    /// <inheritdoc/>
    public async ValueTask<Epoch> SetWishesAsync(IReadOnlyList<WishChange> changes, CancellationToken cancellation)
    {
        var request = new TierWishSetRequest { PoolId = changes[0].Subject.Pool };
        request.Wishes.Add(
            changes.Select(change => new TierWishEntry
            {
                Kind = change.Subject.KindName,
                Name = change.Subject.Name,
                Wish = TierWishes.Text(change.Wish),
                Label = change.Label,
            })
        );
        return new Epoch(
            (await admin().TierWishSetAsync(request, cancellationToken: cancellation).ConfigureAwait(false)).Epoch
        );
    }

    /// <inheritdoc/>
    public async ValueTask<Epoch> SetShareAsync(
        Guid volume,
        ShareRecord? before,
        ShareRecord? after,
        CancellationToken cancellation
    )
    {
        var request = new ShareSetRequest
        {
            Volume = volume.ToString(),
            Expected = before?.Encode() ?? "",
            Record = after?.Encode() ?? "",
        };
        return new Epoch(
            (await admin().ShareSetAsync(request, cancellationToken: cancellation).ConfigureAwait(false)).Epoch
        );
    }

    /// <inheritdoc/>
    public async ValueTask<Epoch> FenceAsync(ulong lockOwner, CancellationToken cancellation)
    {
        var request = new BlocklistAddRequest
        {
            ClientId = $"client.{lockOwner:x}",
            DurationSeconds = (uint)s_fenced.TotalSeconds,
            Kind = BlocklistKind.LockOwner,
        };
        while (true)
        {
            try
            {
                return new Epoch(
                    (
                        await admin().BlocklistAddAsync(request, cancellationToken: cancellation).ConfigureAwait(false)
                    ).Epoch
                );
            }
            catch (RpcException e) when (e.StatusCode is StatusCode.Unavailable or StatusCode.DeadlineExceeded)
            {
                await Task.Delay(s_retry, cancellation).ConfigureAwait(false);
            }
        }
    }
}
