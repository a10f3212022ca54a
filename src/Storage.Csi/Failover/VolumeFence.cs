using Storage.Block;
using Storage.Volumes;
using AuditEntry = Storage.Rpc.Admin.AuditEntry;
using AuditResults = Storage.Rpc.Admin.AuditResults;

namespace Storage.Csi.Failover;

/// <summary>Detaches a volume by force from a node that was found silent.</summary>
/// <returns>True if no write of the node takes effect any more. False if nothing was done, because the node has shown
/// a sign of life since, or has got the volume anew.</returns>
internal delegate Task<bool> FenceIfSilent(CancellationToken cancellation);

/// <summary>What a failover asks of the storage cluster. A volume is named by its id, and a node by the name to which
/// volumes are attached.</summary>
internal interface IVolumeFence
{
    /// <summary>Watches the node's map of a volume for <see cref="VolumeFence.Silence"/>.</summary>
    /// <returns>The way to fence it; null if it shows a sign of life; <see cref="VolumeFence.OfShare"/> for a share.
    /// </returns>
    Task<FenceIfSilent?> WatchAsync(string volume, string node, CancellationToken cancellation);

    /// <summary>Voids each way to fence a volume that any controller has got so far.</summary>
    Task SpareAsync(string volume, CancellationToken cancellation);
}

/// <summary>Asks the cluster's services. A volume that does not exist is silent, and needs no fence.</summary>
/// <param name="cluster">Has the services.</param>
/// <param name="audit">Takes an entry for each fence.</param>
internal sealed class VolumeFence(ICsiCluster cluster, Action<AuditEntry> audit) : IVolumeFence
{
    private static readonly FenceIfSilent s_needless = _ => Task.FromResult(true);

    /// <summary>How long a map has to be watched before it counts as dead.</summary>
    public static TimeSpan Silence { get; } = new VolumeLockTimes().Patience;

    /// <summary>Stands for a share, from which a node cannot be fenced.</summary>
    public static FenceIfSilent OfShare { get; } = _ => Task.FromResult(false);

    public async Task<FenceIfSilent?> WatchAsync(string volume, string node, CancellationToken cancellation)
    {
        if (VolumeId.TryParse(volume) is not { } id)
        {
            return s_needless;
        }

        try
        {
            if (
                await cluster.CallAsync(
                    (services, token) => services.Context.Store.Lookup.FindAsync(id.Uuid, token).AsTask(),
                    cancellation
                ) is
                { IsInTrash: false, Info.IsShare: true }
            )
            {
                return OfShare;
            }

            NodeSilence? silence = await cluster.CallAsync(
                (services, token) => services.Attachments.WatchAsync(id.Reference, node, Caller.Self, token),
                cancellation
            );
            return silence is null ? null : token => FenceAsync(id.Reference, node, silence, token);
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.NotFound)
        {
            return s_needless;
        }
    }

    public async Task SpareAsync(string volume, CancellationToken cancellation)
    {
        if (VolumeId.TryParse(volume) is { } id)
        {
            await cluster.CallAsync(
                (services, token) =>
                    new ValueTask<VolumeName>(
                        services.Attachments.SpareAsync(id.Reference, Caller.Self, token)
                    ).OrNullAsync(),
                cancellation
            );
        }
    }

    // A volume that was removed meanwhile fails here, and the next attempt finds that it needs no fence.
    private async Task<bool> FenceAsync(string volume, string node, NodeSilence silence, CancellationToken cancellation)
    {
        bool isFenced = await cluster.CallAsync(
            (services, token) => services.Attachments.TryDetachSilentAsync(volume, silence, Caller.Self, token),
            cancellation
        );
        if (isFenced)
        {
            audit(
                new AuditEntry
                {
                    Face = "csi",
                    Action = "Failover",
                    Subject = volume,
                    Details = $"detached by force from {node}",
                    Result = AuditResults.Ok,
                }
            );
        }

        return isFenced;
    }
}
