using Storage.Client;
using Storage.Cluster;
using Storage.Coding;
using Storage.Rpc.Admin;

namespace Storage.Nodes.Administration;

/// <summary>Ends an upgrade, so that daemons write this release's formats.</summary>
public static class UpgradeFinishing
{
    // The daemon that was restarted last tells its release only with its first statistics.
    private static readonly TimeSpan s_firstReports = TimeSpan.FromSeconds(6);

    /// <summary>Asks the monitors, and looks into the map whether it is done.</summary>
    /// <param name="admin">The monitors.</param>
    /// <param name="client">Gives the map.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="OperatorException">The leading monitor runs an older release.</exception>
    public static async Task<ChangeReply> FinishAsync(
        AdminClient admin,
        IObjectClient client,
        CancellationToken cancellation
    )
    {
        ChangeReply reply = await Polling.WhenAllowedAsync(
            () => admin.FinishUpgradeAsync(new FinishUpgradeRequest(), cancellationToken: cancellation),
            s_firstReports,
            null,
            cancellation
        );

        // A leader of an older release knows no newer formats, and so answers that all is done.
        ClusterMap map = await client.WaitForMapAsync(new Epoch(reply.Epoch), cancellation);
        return map.Level >= FormatLevel.Newest
            ? reply
            : throw new OperatorException(
                "the upgrade is not finished: the leading monitor runs an older release, whose formats are of level "
                    + $"{map.Level}. Update and start all daemons first; 'storage mon status' names the leader."
            );
    }
}
