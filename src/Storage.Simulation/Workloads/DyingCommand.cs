using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Simulation.Clusters;
using Storage.Simulation.Tracing;

namespace Storage.Simulation.Workloads;

/// <summary>A command's way to the cluster that ends after some steps: whatever the command tries then fails, as if its
/// process had been killed.</summary>
/// <param name="cluster">Knows which snapshots are removed.</param>
/// <param name="client">The way.</param>
/// <param name="steps">Operations and orders that are carried out.</param>
internal sealed class DyingCommand(SimulatedCluster cluster, IObjectClient client, int steps)
    : ForwardingClient(client),
        IVolumeAuthority,
        Volumes.IShareAuthority
{
    private readonly CommandAuthority _authority = new(cluster);
    private readonly TimeSpan _begunAt = cluster.Loop.Now;
    private int _left = steps;

    /// <summary>It has died.</summary>
    public bool IsDead => _left < 0;

    /// <summary>Told of each lock owner before it is fenced; may be null.</summary>
    public Action<ulong>? Fencing { get; init; }

    /// <summary>Whether it has failed because it was fenced, after it had taken so long that it seemed dead.</summary>
    /// <param name="failure">What it has thrown.</param>
    /// <param name="times">Those by which others wait for its lock.</param>
    public bool WasFencedAsSlow(Exception failure, VolumeLockTimes times) =>
        WasFencedAsSlow(cluster, _begunAt, failure, times);

    /// <summary>The same for any command that has begun at a time of the cluster's loop.</summary>
    public static bool WasFencedAsSlow(
        SimulatedCluster cluster,
        TimeSpan begunAt,
        Exception failure,
        VolumeLockTimes times
    )
    {
        const double ClockMargin = 0.8;
        return cluster.Coverage.Exempts(
            Exemption.SlowCommandFenced,
            failure is ObjectOperationException { Result: ResultCode.Blocklisted }
                && cluster.Loop.Now - begunAt >= times.Patience * ClockMargin
        );
    }

    /// <summary>Lets it live on for ever, unless it has died.</summary>
    public void Spare() => _left = IsDead ? _left : int.MaxValue;

    public override ValueTask<OperationResult> ExecuteAsync(
        long pool,
        string objectName,
        ObjectOperation operation,
        OperationContext context,
        CancellationToken cancellation = default
    ) =>
        _left-- > 0
            ? base.ExecuteAsync(pool, objectName, operation, context, cancellation)
            : ValueTask.FromException<OperationResult>(new ObjectDisposedException(nameof(DyingCommand)));

    public ValueTask<ulong> CreateAsync(long pool, ulong request, CancellationToken cancellation)
    {
        Step();
        return _authority.CreateAsync(pool, request, cancellation);
    }

    public ValueTask<Epoch> PublishAsync(long pool, CancellationToken cancellation) =>
        PublishAsync(pool, [], cancellation);

    public ValueTask<Epoch> PublishAsync(long pool, IReadOnlyCollection<ulong> volumes, CancellationToken cancellation)
    {
        Step();
        return _authority.PublishAsync(pool, volumes, cancellation);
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
        cluster.Snapshots?.NoteRemoved(snapshot);
        return _authority.RemoveAsync(pool, snapshot, volumes, cancellation);
    }

    public ValueTask<Epoch> FenceAsync(ulong lockOwner, CancellationToken cancellation)
    {
        Step();
        Fencing?.Invoke(lockOwner);
        return _authority.FenceAsync(lockOwner, cancellation);
    }

    public ValueTask<Epoch> SetShareAsync(
        Guid volume,
        ShareRecord? before,
        ShareRecord? after,
        CancellationToken cancellation
    )
    {
        Step();
        return _authority.SetShareAsync(volume, before, after, cancellation);
    }

    private void Step() => ObjectDisposedException.ThrowIf(_left-- <= 0, this);
}
