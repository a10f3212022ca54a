using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Crush;
using Storage.Messaging;
using Storage.Messaging.Links;
using Storage.Monitor.Core;
using Storage.Monitor.Quorum;
using Storage.Monitor.Sessions;
using Storage.Monitor.Sickness;
using Storage.Monitor.Status;
using Storage.Wire;

namespace Storage.Monitor.Reports;

/// <summary>On the leader, checks who has sent a report of an OSD or a gateway, and hands it to the map's
/// leader.</summary>
internal sealed class ReportHandler(
    MonitorContext context,
    ExposedDaemons exposed,
    RefusedDaemons refused,
    BootGuard boots,
    HistoryGuard history,
    BadLinks links,
    ClusterNetworkHealth clusterNetwork,
    MonitorRoster roster,
    Clocks.ReportedClocks clocks
)
{
    private const int LongestWarning = 500;

    private TimeSpan _nextGatewayWarning;

    /// <summary>Handles a report; a malformed or forbidden one is logged and dropped.</summary>
    public void Handle(MonitorForward message)
    {
        try
        {
            HandleWellFormed(message);
        }
        catch (MalformedDataException e)
        {
            context.Log.LogWarning(
                "mon.{Name}: {Origin} sent a malformed {Type}: {Reason}",
                context.Name,
                message.Origin,
                message.Type,
                e.Message
            );
        }
    }

    private void HandleWellFormed(MonitorForward message)
    {
        if (message.Type is MessageType.GatewayReport or MessageType.OlderGateway)
        {
            HandleGatewayReport(message);
            return;
        }

        if (message.Type == MessageType.WrongClock)
        {
            // A monitor has made it, and has checked the rights.
            clocks.Note(message.Origin, message.Body.Span, context.Loop.Now);
            return;
        }

        if (message is { Type: MessageType.LinkReport, Origin.Kind: EntityKind.Client })
        {
            // The network of a tenant is no matter for the health of the cluster.
            LinkReport report = LinkReport.Decode(message.Body.Span);
            if (
                context.Map is { } known
                && message.Principal.RightsIn(known) is { IsOperator: true }
                && GatewayRecord.Find(known, report.Gateway) is not null
            )
            {
                links.Note($"gateway {report.Gateway}", OsdId.None, report, context.Loop.Now);
            }

            return;
        }

        if (
            context.Map is { } map
            && (
                message.Principal.RightsIn(map)?.RunsOsds != true
                || !DaemonNames.MayRunOsd(message.Principal.Name, message.Origin.Id)
            )
        )
        {
            context.Log.LogWarning(
                "mon.{Name}: refusing {Type} of {Origin}: {Principal} may not run that OSD",
                context.Name,
                message.Type,
                message.Origin,
                message.Principal.Name
            );
            return;
        }

        if (message.Origin is { Kind: EntityKind.Osd, Id: >= CrushMap.MostDevices })
        {
            throw new MalformedDataException("no OSD can have that number");
        }

        var sender = new OsdId((int)message.Origin.Id);
        ReadOnlySpan<byte> body = message.Body.Span;
        switch (message.Type)
        {
            case MessageType.LinkReport when message.Origin.Kind == EntityKind.Monitor:
                links.Note(
                    $"mon.{roster.NameOf(message.Origin.Id)}",
                    OsdId.None,
                    LinkReport.Decode(body),
                    context.Loop.Now
                );
                break;
            case MessageType.LinkReport when LinkReport.Decode(body) is { IsOfClusterNetwork: true } second:
                clusterNetwork.Note(sender, second, context.Loop.Now);
                break;
            case MessageType.LinkReport:
                links.Note(sender.ToString(), sender, LinkReport.Decode(body), context.Loop.Now);
                break;
            case MessageType.MapClaim when message.Origin.Kind == EntityKind.Osd:
                // The map cannot vouch for the sender, because restored monitors lack the OSDs that were added later.
                history.OnUnknownMap(sender, MapClaim.Decode(body).Stamp);
                break;
            case MessageType.OsdBoot when OsdBoot.Decode(body) is var boot && boot.Osd == sender:
                // An OSD with a newer map may be about to show that this leader is out of date. It asks again.
                if (boot.NewestMap <= context.State.Epoch)
                {
                    history.OnHeard(sender);
                    boots.OnBoot(boot);
                }

                break;
            case MessageType.OsdFailure:
                context.Leader.HandleFailure(
                    message.Origin.Kind == EntityKind.Osd ? sender : OsdId.None,
                    OsdFailure.Decode(body),
                    context.Loop.Now
                );
                break;
            case MessageType.OsdAlive when OsdAlive.Decode(body) is var alive && alive.Osd == sender:
                context.Leader.HandleAlive(alive, context.Loop.Now);
                break;
            case MessageType.PgTempRequest when PgTempRequest.Decode(body) is var request && request.Osd == sender:
                context.Leader.HandlePgTemp(request);
                break;
            case MessageType.OsdStatistics
                when OsdStatistics.Decode(body) is var statistics && statistics.Osd == sender:
                if (statistics.Epoch <= context.State.Epoch)
                {
                    history.OnHeard(sender);
                }

                // A clone's figures would stand for those of the OSD that serves.
                if (context.Map?.FindOsd(sender) is not { IsUp: true } up || up.Instance == message.Origin.Instance)
                {
                    context.Leader.HandleStatistics(statistics, context.Loop.Now);
                }

                break;
            case MessageType.OsdWarning:
                string warning = new WireReader(body).ReadString();
                context.Leader.Log(
                    EventLevel.Warn,
                    $"{sender}: {string.Concat(warning.Take(LongestWarning).Where(letter => !char.IsControl(letter)))}"
                );
                break;
            case MessageType.DaemonRefused when message.Origin.Kind == EntityKind.Monitor:
                refused.Note(RefusedDaemon.Decode(body));
                break;
            case MessageType.DaemonExposed:
                exposed.Note(System.Text.Encoding.UTF8.GetString(body), context.Loop.Now);
                break;
            case MessageType.OsdStopping:
                var reader = new WireReader(body);
                if (reader.ReadInt32() == sender.Value)
                {
                    context.Leader.HandleStopping(sender, message.Origin.Instance);
                }

                break;
            default:
                context.Log.LogWarning(
                    "mon.{Name}: {Origin} sent {Type} in the name of another OSD",
                    context.Name,
                    message.Origin,
                    message.Type
                );
                break;
        }
    }

    private void HandleGatewayReport(MonitorForward message)
    {
        GatewayReport report = GatewayReport.Decode(message.Body.Span);
        ulong instance = message.Origin.Instance;
        if (message.Type == MessageType.OlderGateway)
        {
            context.Leader.Gateways.HandleOlder(report, instance, message.Principal, context.Loop.Now);
        }
        else if (
            context.Leader.Gateways.Handle(report, instance, message.Principal, context.Loop.Now) is { } refusal
            && context.Loop.Now >= _nextGatewayWarning
        )
        {
            _nextGatewayWarning = context.Loop.Now + TimeSpan.FromMinutes(1);
            context.Log.LogWarning(
                "mon.{Name}: gateway {Gateway} is not watched: {Reason}",
                context.Name,
                report.Name,
                refusal
            );
        }
    }
}
