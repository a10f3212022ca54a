using Storage.Cluster;
using Storage.Consensus;
using Storage.Messaging;
using Storage.Messaging.Links;
using Storage.Monitor.Quorum;
using Storage.Monitor.Sessions;
using Storage.Rpc.Admin;
using Storage.Wire;

namespace Storage.Monitor;

/// <summary>Hands each message and each event of a connection to the duty that it is for. It also decides which kind
/// of sender may send which message.</summary>
internal sealed class MessageDispatcher(MonitorContext context, MonitorParts parts) : IPeerListener, ISessionListener
{
    public bool Admits(IConnection connection) => !context.IsTooOld(connection);

    public void OnPeerOpened(MonitorPeer peer)
    {
        parts.Bulletins.SendTo(peer);
        parts.Clocks.Ask(peer);
        if (peer.Info.Id == context.Raft.Leader.Value)
        {
            parts.Reports.FlushHeld();
        }
    }

    public void OnPeerClosed(MonitorPeer peer)
    {
        context.Raft.ReportUnreachable(new NodeId(peer.Info.Id));
        parts.AdminCalls.OnPeerClosed(peer.Info.Id);
        parts.Driver.SchedulePump();
    }

    public void OnPeerRefused(MonitorPeer peer)
    {
        context.Raft.ReportDead(new NodeId(peer.Info.Id));
        parts.Driver.SchedulePump();
    }

    public void OnPeerReply(MonitorPeer peer, MessageType type, ReadOnlySpan<byte> body)
    {
        if (context.IsStopped)
        {
            return;
        }

        switch (type)
        {
            case MessageType.Raft:
                OnRaftMessage(new PeerIdentity(EntityKind.Monitor, peer.Info.Id, 0), body);
                break;
            case MessageType.CloneRefused:
                parts.Guard.OnDismissed(body);
                break;
            case MessageType.MonitorRemoved:
                parts.Membership.OnRemoved(body);
                break;
            case MessageType.AdminReply:
                parts.AdminCalls.OnReply(AdminReplyMessage.Decode(body));
                break;
            case MessageType.MonitorClockReply:
                parts.TimeKeeper.OnAnswer(peer.Info.Id, body);
                break;
            case MessageType.MonitorReachReply:
                parts.Sites.OnAnswer(peer.Info.Id, body);
                break;
        }
    }

    public void OnSessionOpened(NodeSession session)
    {
        parts.Sessions.Add(session);
        parts.Guard.OnOpened(session);
        if (session.Peer.Kind == EntityKind.Monitor)
        {
            parts.Peers.Find(session.Peer.Id)?.OnDialledBy(session.Peer);
        }
    }

    public void OnSessionDrained(NodeSession session) => parts.Publisher.SendMap(session);

    public void OnSessionClosed(NodeSession session, CloseReason reason)
    {
        bool wasNewestOfOsd = parts.Sessions.Remove(session);
        if (context.IsStopped)
        {
            return;
        }

        parts.Watcher.ReportOlderGateway(session, hasLeft: true);
        if (wasNewestOfOsd && reason == CloseReason.Reset)
        {
            parts.Watcher.ProbeOsd(new OsdId((int)session.Peer.Id));
        }
    }

    public void OnSessionMessage(NodeSession session, MessageType type, ReadOnlySpan<byte> body)
    {
        // What a node of another history reports is about other OSDs and PGs than those of this map.
        if (context.IsStopped || (session.IsForked && type != MessageType.MapSubscribe))
        {
            return;
        }

        if (parts.Guard.Refuses(session, type))
        {
            return;
        }

        switch (type)
        {
            case MessageType.Raft:
                OnRaftMessage(session.Peer, body);
                break;
            case MessageType.MonitorBulletin when session.Peer.Kind == EntityKind.Monitor:
                parts.Bulletins.OnBulletin(session.Peer, MonitorBulletin.Decode(body));
                break;
            case MessageType.LinkProbe when session.Peer.Kind == EntityKind.Monitor:
                parts.Sessions.NoteProbes(session);
                session.Connection?.Send(MessageType.LinkProbe, body);
                break;
            case MessageType.RaftPart when session.Peer.Kind == EntityKind.Monitor:
                if (session.Parts.TryComplete(body, out byte[]? message))
                {
                    OnRaftMessage(session.Peer, message);
                }

                break;
            case MessageType.MonitorForward when session.Peer.Kind == EntityKind.Monitor:
                parts.Reports.Submit(MonitorForward.Decode(body), mayForward: false);
                break;
            case MessageType.AdminRequest when session.Peer.Kind == EntityKind.Monitor:
                parts.Executor.OnForwarded(session, AdminRequestMessage.Decode(body));
                break;
            case MessageType.MonitorClock when session.Peer.Kind == EntityKind.Monitor:
                parts.Clocks.OnQuestion(session.Connection, body);
                break;
            case MessageType.ClusterTime:
                parts.TimeService.OnQuestion(session, body);
                break;
            case MessageType.MonitorReach when session.Peer.Kind == EntityKind.Monitor:
                parts.Sites.OnProbe(session, body);
                break;
            case MessageType.MapSubscribe:
                parts.Publisher.Subscribe(session, MapClaim.Decode(body).Stamp);
                parts.Watcher.ReportUnknownMap(session);
                break;
            case MessageType.GatewayReport when session.Peer.Kind == EntityKind.Client:
                _ = GatewayReport.Decode(body); // a malformed one ends its own connection, and never reaches the leader
                parts.Reports.SubmitRepeated(session, type, body, FormatLevel.Gateways);
                goto case MessageType.MonitorPing;
            case MessageType.MonitorPing:
                // A monitor that is cut off, removed, behind or sick stays silent, so that its clients turn to another.
                if (context.IsInTouch && session.UnknownMap is null && !parts.Fitness.SendsClientsAway)
                {
                    session.Connection?.Send(MessageType.MonitorPong, [1]);
                }

                break;
            case MessageType.LinkReport:
                _ = LinkReport.Decode(body);
                parts.Reports.SubmitRepeated(session, type, body, FormatLevel.SickDisks);
                break;
            case MessageType.MonitorCall:
                parts.SessionCalls.OnCall(session, body);
                break;
            case MessageType.NewestEpoch:
                parts.NewestEpoch.OnQuestion(session, body);
                break;
            case MessageType.OsdBoot
            or MessageType.OsdFailure
            or MessageType.OsdAlive
            or MessageType.PgTempRequest
            or MessageType.OsdStatistics
            or MessageType.OsdWarning
            or MessageType.OsdStopping when session.Peer.Kind == EntityKind.Osd:
                parts.Reports.Submit(
                    new MonitorForward(session.Peer, session.Principal, type, body.ToArray()),
                    mayForward: true
                );
                break;
            case MessageType.PgCommandReply or MessageType.PgQueryReply when session.Peer.Kind == EntityKind.Osd:
                parts.OsdRequests.OnReply(type, body);
                break;
            default:
                throw new MalformedDataException($"{session.Peer} sent message 0x{(ushort)type:x} to a monitor");
        }
    }

    private void OnRaftMessage(PeerIdentity from, ReadOnlySpan<byte> body)
    {
        if (!parts.Driver.IsStalled && !parts.Bulletins.IsForked(from.Id) && parts.Messenger.TryReceive(from, body))
        {
            parts.Driver.SchedulePump();
        }
    }
}
