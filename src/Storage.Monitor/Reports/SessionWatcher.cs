using System.Text;
using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Messaging.Links;
using Storage.Monitor.Sessions;
using Storage.Wire;

namespace Storage.Monitor.Reports;

/// <summary>Reports to the leader what this monitor sees on its own sessions: daemons that listen unprotected,
/// gateways of releases that send no reports, and OSDs that have an unknown map or whose process has died.</summary>
internal sealed class SessionWatcher(
    MonitorContext context,
    SessionTable sessions,
    ReportRouter router,
    LinkWatch links
)
{
    private TimeSpan _nextForkWarning;

    /// <summary>Repeats the reports on all sessions.</summary>
    public void Tick()
    {
        ReportExposed();
        ReportLinks();
        foreach (NodeSession session in sessions.All)
        {
            ReportOlderGateway(session, hasLeft: false);
            ReportUnknownMap(session);
        }
    }

    /// <summary>Reports an OSD whose map this monitor does not know. A client's word only goes to the log.</summary>
    public void ReportUnknownMap(NodeSession session)
    {
        if (session is { UnknownMap: { } stamp, Peer.Kind: EntityKind.Osd })
        {
            var writer = new WireWriter();
            new MapClaim(stamp).Encode(writer);
            router.SubmitRepeated(session, MessageType.MapClaim, writer.WrittenSpan, FormatLevel.SickDisks);
        }
        else if (session.IsForked && context.Loop.Now >= _nextForkWarning)
        {
            _nextForkWarning = context.Loop.Now + TimeSpan.FromMinutes(1);
            context.Log.LogWarning(
                "mon.{Name}: {Client} at {Address} has a map of another history, and gets no maps. Unless health "
                    + "says {Code}, restart it",
                context.Name,
                session.Connection?.Label?.Name ?? session.Peer.ToString(),
                session.Connection?.RemoteAddress,
                HealthCodes.MonStateOld
            );
        }
    }

    /// <summary>Reports a session's other end, if that is a gateway of an older release.</summary>
    public void ReportOlderGateway(NodeSession session, bool hasLeft)
    {
        if (
            session.Connection is { } connection
            && GatewayReport.OfOlder(connection.Peer, connection.Label) is { } report
        )
        {
            var writer = new WireWriter(256);
            (report with { IsStopping = hasLeft }).Encode(writer);
            router.SubmitRepeated(session, MessageType.OlderGateway, writer.WrittenSpan, FormatLevel.Gateways);
        }
    }

    /// <summary>Dials an OSD whose connection broke. If that is refused the OSD's process is dead, and the leader
    /// learns of it before any other OSD has noticed.</summary>
    public void ProbeOsd(OsdId osd)
    {
        if (context.Map?.FindOsd(osd) is { IsUp: true } info)
        {
            context.Transport.Connect(info.Address, new OsdProbe(this, info));
        }
    }

    private void ReportLinks()
    {
        if (links.Tick(context.Map, EntityKind.Monitor, context.Id))
        {
            var self = new PeerIdentity(EntityKind.Monitor, context.Id, 0);
            byte[] report = new LinkReport("", links.Bad).Encode();
            router.Submit(new MonitorForward(self, context.Itself, MessageType.LinkReport, report), mayForward: true);
        }
    }

    private void ReportExposed()
    {
        if (!(context.Map?.Level >= FormatLevel.Identities) || context.Raft.Leader.IsNone)
        {
            return;
        }

        foreach (NodeSession session in sessions.All)
        {
            if (session.Connection?.Label is { IsExposed: true } label)
            {
                byte[] name = Encoding.UTF8.GetBytes($"{label.Name} on {label.Host}");
                router.Submit(
                    new MonitorForward(session.Peer, context.Itself, MessageType.DaemonExposed, name),
                    mayForward: true
                );
            }
        }
    }

    private void ReportRefused(OsdInfo osd)
    {
        if (context.IsStopped)
        {
            return;
        }

        var writer = new WireWriter();
        new OsdFailure(
            osd.Id,
            osd.UpFrom,
            context.State.Epoch,
            Refused: true,
            SilentMilliseconds: 0,
            Withdrawn: false
        ).Encode(writer);
        var self = new PeerIdentity(EntityKind.Monitor, context.Id, 0);
        router.Submit(
            new MonitorForward(self, context.Itself, MessageType.OsdFailure, writer.ToArray()),
            mayForward: true
        );
    }

    private sealed class OsdProbe(SessionWatcher watcher, OsdInfo osd) : IConnectionHandler
    {
        public void OnOpened(IConnection connection) => connection.Close();

        public void OnMessage(IConnection connection, in Message message) { }

        public void OnDrained(IConnection connection) { }

        public void OnClosed(IConnection connection, CloseReason reason)
        {
            if (reason == CloseReason.Refused)
            {
                watcher.ReportRefused(osd);
            }
        }
    }
}
