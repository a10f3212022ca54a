using Grpc.Core;
using Storage.Coding;
using Storage.Rpc.Admin;

namespace Storage.Nodes.Administration;

/// <summary>Mutes a health check or a cause, also while monitors of release 1.4 still run.</summary>
public static class HealthMuting
{
    private const string UnknownField = "does not know field";

    /// <summary>Asks the monitors.</summary>
    /// <param name="admin">The monitors.</param>
    /// <param name="request">The mute.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The reply, and a line that says how long the mute holds.</returns>
    public static async Task<(ChangeReply Reply, string Text)> MuteAsync(
        AdminClient admin,
        HealthMuteRequest request,
        CancellationToken cancellation
    )
    {
        ChangeReply reply;
        try
        {
            reply = await admin.HealthMuteAsync(request, cancellationToken: cancellation);
        }
        catch (RpcException e)
            when (request.Cause.Length > 0 && e.Status.Detail.Contains(UnknownField, StringComparison.Ordinal))
        {
            throw new OperatorException(
                "a whole cause can be muted once the upgrade is finished. Until then, mute each of its checks with "
                    + "'storage health mute CODE'; 'storage health --detail' shows their codes.",
                e
            );
        }
        catch (RpcException e) when (request.Sticky && e.Status.Detail.Contains(UnknownField, StringComparison.Ordinal))
        {
            // All mutes of such a monitor are sticky. If it passes the request on to a newer leader, the reply tells.
            var plain = new HealthMuteRequest(request) { Sticky = false };
            reply = await admin.HealthMuteAsync(plain, cancellationToken: cancellation);
        }

        string terms =
            reply.Message.Length > 0
                ? reply.Message
                : "the leading monitor runs an older release, so the mute stays if the check clears or gets worse";
        uint seconds = request.DurationSeconds;
        string time = seconds == 0 ? "" : $" for {Durations.Words(TimeSpan.FromSeconds(seconds))}";
        return (reply, $"{request.Code}{request.Cause} muted{time} (epoch {reply.Epoch}); {terms}");
    }
}
