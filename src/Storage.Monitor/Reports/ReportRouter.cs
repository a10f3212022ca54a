using Microsoft.Extensions.Logging;
using Storage.Consensus;
using Storage.Messaging;
using Storage.Monitor.Quorum;
using Storage.Monitor.Sessions;
using Storage.Wire;

namespace Storage.Monitor.Reports;

/// <summary>Takes reports of OSDs and gateways to the leader, and holds them for a while if there is none.</summary>
internal sealed class ReportRouter(MonitorContext context, PeerTable peers, RaftDriver driver, ReportHandler handler)
{
    private readonly WireWriter _writer = new(4096);
    private readonly Queue<(TimeSpan At, MonitorForward Message)> _held = new();
    private long _heldBytes;

    /// <summary>Handles a report here if this monitor leads, and else forwards or holds it.</summary>
    /// <param name="message">The report.</param>
    /// <param name="mayForward">False if another monitor has forwarded it already.</param>
    public void Submit(MonitorForward message, bool mayForward)
    {
        if (context.Leader.IsLeading)
        {
            handler.Handle(message);
            driver.SchedulePump();
        }
        else if (mayForward && !TryForward(message))
        {
            Hold(message);
        }
        else if (!mayForward && context.Raft.Role == RaftRole.Leader)
        {
            Hold(message); // elected, and about to lead
        }
    }

    /// <summary>Submits a report that its sender repeats, so it is not held for a later leader. A leader below the
    /// given format level gets none, because it would log each one as an error.</summary>
    public void SubmitRepeated(NodeSession session, MessageType type, ReadOnlySpan<byte> body, byte level)
    {
        var message = new MonitorForward(session.Peer, session.Principal, type, body.ToArray());
        if (context.Leader.IsLeading)
        {
            Submit(message, mayForward: false);
        }
        else if (peers.Leader?.Level >= level)
        {
            _ = TryForward(message);
        }
    }

    /// <summary>Reports a daemon that this monitor refuses. An older leader would not know the report.</summary>
    public void SubmitRefused(RefusedDaemon daemon)
    {
        if (context.Leader.IsLeading || peers.Leader?.Level >= Cluster.FormatLevel.RefusedDaemons)
        {
            var self = new PeerIdentity(EntityKind.Monitor, context.Id, 0);
            Submit(
                new MonitorForward(self, context.Itself, MessageType.DaemonRefused, daemon.Encode()),
                mayForward: true
            );
        }
    }

    /// <summary>Drops held reports that are too old or too many.</summary>
    public void DropHeld()
    {
        if (context.Leader.IsLeading)
        {
            FlushHeld();
        }

        while (
            _held.TryPeek(out (TimeSpan At, MonitorForward Message) oldest)
            && (
                _heldBytes > context.Options.ForwardHoldBytes
                || context.Loop.Now - oldest.At > context.Options.ForwardHold
            )
        )
        {
            _held.Dequeue();
            _heldBytes -= oldest.Message.Body.Length;
            context.Log.LogWarning(
                "mon.{Name}: no leader, dropped {Type} of {Origin}",
                context.Name,
                oldest.Message.Type,
                oldest.Message.Origin
            );
        }
    }

    /// <summary>Takes held reports to the leader, oldest first, if it can be reached.</summary>
    public void FlushHeld()
    {
        while (_held.TryPeek(out (TimeSpan At, MonitorForward Message) oldest))
        {
            if (context.Leader.IsLeading)
            {
                handler.Handle(oldest.Message);
            }
            else if (!TryForward(oldest.Message))
            {
                return;
            }

            _held.Dequeue();
            _heldBytes -= oldest.Message.Body.Length;
        }

        driver.SchedulePump();
    }

    private bool TryForward(MonitorForward message)
    {
        if (peers.Leader is not { IsOpen: true } leader)
        {
            return false;
        }

        _writer.Clear();
        message.Encode(_writer);
        return leader.TrySend(MessageType.MonitorForward, _writer.WrittenSpan);
    }

    private void Hold(MonitorForward message)
    {
        if (
            message.Type
            is MessageType.OsdStatistics
                or MessageType.GatewayReport
                or MessageType.OlderGateway
                or MessageType.LinkReport
                or MessageType.MapClaim
                or MessageType.WrongClock
        )
        {
            return; // its sender repeats it
        }

        _held.Enqueue((context.Loop.Now, message));
        _heldBytes += message.Body.Length;
        DropHeld();
    }
}
