using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Hosting;

namespace Storage.Daemons.Web;

/// <summary>Answers a <see cref="StopOrder"/>. It takes <c>cluster rw</c>, with which one can pause all clients too.
/// </summary>
internal static class StopEndpoint
{
    public static Task ServeAsync(HttpContext call, DaemonContext context, ClusterMap? map, bool allowsPlain)
    {
        Principal? caller = DaemonWeb.CallerOf(call);
        if (map is null || !(allowsPlain || caller?.RightsIn(map) is { Cluster: Access.All }))
        {
            return DaemonWeb.AnswerAsync(call, 403, "show the certificate of an identity that has 'cluster rw'");
        }

        if (
            !HttpMethods.IsPost(call.Request.Method)
            || call.Request.Headers[StopOrder.Header] != StopOrder.NameOf(map.Fsid, context.Label.Host, context.Name)
        )
        {
            return DaemonWeb.AnswerAsync(call, 400, "this is no order for this daemon");
        }

        if (context.AskToStop is not { } stop)
        {
            return DaemonWeb.AnswerAsync(call, 409, "it shares its process with the other daemons");
        }

        if (call.Request.Headers.ContainsKey(StopOrder.ForGoodHeader))
        {
            if (!allowsPlain && caller?.RightsIn(map) is not { IsAdmin: true })
            {
                return DaemonWeb.AnswerAsync(call, 403, "show the certificate of an identity that has 'admin'");
            }

            NoteLeaving(context);
        }

        if (stop())
        {
            context.Log.LogInformation(
                "{Daemon} is told to stop by {Caller} at {Address}",
                context.Name,
                caller?.Name ?? "a command",
                call.Connection.RemoteIpAddress
            );
        }

        return DaemonWeb.AnswerAsync(call, 202, "it stops");
    }

    // A node is also removed because its system disk is full or broken, so the daemon stops in any case.
    private static void NoteLeaving(DaemonContext context)
    {
        try
        {
            if (context.Folder is { } folder)
            {
                Reactor.Files.WholeFile.Publish(
                    Path.Combine(folder, StopOrder.LeftFile),
                    "This node was removed from its cluster, so a boot starts none of its daemons.\n"u8.ToArray()
                );
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            context.Warn($"the next boot may start this removed node again: {e.Message}");
        }
    }
}
