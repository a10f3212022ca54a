using Grpc.Core;
using Storage.Cluster;
using Storage.Rpc.Admin;
using static Storage.Rpc.Admin.Monitor;

namespace Storage.Nodes.Administration;

/// <summary>Removes a pool for the command and the dashboard, also while monitors of release 1.4 still lead.</summary>
public static class PoolRemoval
{
    /// <summary>Says what would become of a pool's data, as the end of a sentence.</summary>
    public static async Task<string> DescribeAsync(MonitorClient admin, bool now, CancellationToken cancellation)
    {
        ClusterMap map = await StateExport.ReadMapAsync(admin, cancellation);
        TimeSpan time = KnownSettings.PoolTrashTime.In(map);
        return now || time == TimeSpan.Zero ? "for good"
            : map.Level < FormatLevel.PoolTrash ? "for good, because there is no trash before 'storage upgrade finish'"
            : $"to the trash, which keeps it for {Coding.Durations.Words(time)} unless OSDs need the room";
    }

    /// <summary>Removes a pool whose removal is confirmed. The reply says whether it can be restored.</summary>
    /// <param name="admin">The monitors.</param>
    /// <param name="pool">The pool's name.</param>
    /// <param name="now">It skips the trash.</param>
    /// <param name="isChecked">The caller has looked after its dependents, so the monitor need not.</param>
    /// <param name="ties">What the caller has found in doing so.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="RpcException">The monitors refuse, or do not answer.</exception>
    public static async Task<ChangeReply> RemoveAsync(
        MonitorClient admin,
        string pool,
        bool now,
        bool isChecked,
        PoolTies ties,
        CancellationToken cancellation
    )
    {
        ArgumentNullException.ThrowIfNull(admin);
        ArgumentNullException.ThrowIfNull(ties);

        // Older monitors refuse the field, and below that level every removal is final anyway.
        var request = new PoolRemoveRequest
        {
            Name = pool,
            Confirmed = true,
            NeededBy = { ties.NeededBy },
            ReadsFrom = { ties.ReadsFrom },
            Now = now && (await StateExport.ReadMapAsync(admin, cancellation)).Level >= FormatLevel.PoolTrash,
        };
        ChangeReply reply;
        try
        {
            reply = await admin.PoolRemoveAsync(
                new(request) { DependentsChecked = isChecked },
                cancellationToken: cancellation
            );
        }
        catch (RpcException e) when (isChecked && e.StatusCode == StatusCode.InvalidArgument)
        {
            // A monitor of release 1.4 does not know that field, and checks nothing anyway.
            reply = await admin.PoolRemoveAsync(request, cancellationToken: cancellation);
        }

        if (reply.Message.Length == 0)
        {
            reply.Message =
                $"pool {pool} removed (epoch {reply.Epoch}). It cannot be restored, because the leading monitor is of "
                + "a release without a trash.";
        }

        return reply;
    }
}
