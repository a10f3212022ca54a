using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Consensus;
using Storage.Messaging;
using Storage.Monitor.Sessions;
using Storage.Wire;

namespace Storage.Monitor.Quorum;

/// <summary>Makes Raft's configuration follow the map's list of monitors, one change at a time. A new monitor is a
/// learner until it has caught up, so that it never counts towards a majority that it cannot serve.</summary>
internal sealed class Membership(
    MonitorContext context,
    MonitorRoster roster,
    PeerTable peers,
    SessionTable sessions,
    RaftMessenger messenger,
    RaftDriver driver
)
{
    private const ulong CaughtUpEntries = 100;
    private const byte RemovalVersion = 1;
    private bool _mustLeave;

    /// <summary>Raised when this monitor has left the cluster, and must stop.</summary>
    public event Action<Exception>? Removed;

    /// <summary>Takes the next step towards the map's list of monitors.</summary>
    public void Tick()
    {
        // A monitor may be removed before it has ever had a map.
        if (_mustLeave)
        {
            Leave();
            return;
        }

        if (context.Map is null)
        {
            return;
        }

        peers.Reconcile();
        TellRemoved();
        if (context.Raft.Role != RaftRole.Leader && roster.IsGone(context.Id))
        {
            Leave();
            return;
        }

        if (!context.Leader.IsLeading)
        {
            return;
        }

        RaftConfiguration now = context.Raft.Configuration;
        if (NextConfiguration(now) is { } next)
        {
            if (context.Raft.ProposeConfiguration(next, out _) == ProposeResult.Accepted)
            {
                context.Log.LogInformation("mon.{Name}: members change from {Now} to {Next}", context.Name, now, next);
                driver.SchedulePump();
            }
        }
        else if (roster.IsRemoved)
        {
            TransferLeadership(); // the next leader takes this monitor out of Raft
        }
    }

    /// <summary>Begins to hand leadership to the voter with the longest log.</summary>
    /// <param name="isFit">Whether the monitor with an id may be chosen; null if any may.</param>
    /// <returns>False if there is no such voter, or Raft refuses.</returns>
    public bool TransferLeadership(Func<ulong, bool>? isFit = null)
    {
        ulong successor = peers
            .All.Where(peer =>
                peer.IsOpen
                && isFit?.Invoke(peer.Info.Id) != false
                && context.Raft.Configuration.IsVoter(new NodeId(peer.Info.Id))
                && roster.Monitors.Any(monitor => monitor.Id == peer.Info.Id)
            )
            .OrderByDescending(peer => messenger.MatchedIndexOf(peer.Info.Id))
            .Select(peer => peer.Info.Id)
            .FirstOrDefault();
        if (successor == 0 || context.Raft.TransferLeadership(new NodeId(successor)) != ProposeResult.Accepted)
        {
            return false;
        }

        driver.SchedulePump();
        return true;
    }

    /// <summary>Another monitor says that this one was removed. It leaves with the next tick, outside of the
    /// connection's callback.</summary>
    public void OnRemoved(ReadOnlySpan<byte> body)
    {
        new WireReader(body).ReadVersion(RemovalVersion, "removal of a monitor");
        _mustLeave = true;
    }

    private RaftConfiguration? NextConfiguration(RaftConfiguration now)
    {
        foreach (MonitorInfo monitor in context.Map!.Monitors)
        {
            var node = new NodeId(monitor.Id);
            if (!now.Contains(node))
            {
                return now.WithLearner(node);
            }

            if (
                now.IsLearner(node)
                && messenger.IsHeard(monitor.Id)
                && messenger.MatchedIndexOf(monitor.Id) + CaughtUpEntries >= context.Raft.LastIndex
            )
            {
                return now.WithVoter(node);
            }
        }

        foreach (NodeId node in now.Voters.Concat(now.Learners))
        {
            if (node.Value != context.Id && context.Map.Monitors.All(monitor => monitor.Id != node.Value))
            {
                return now.Without(node);
            }
        }

        return null;
    }

    // Raft's leader sends nothing to a monitor that it has dropped. So each monitor tells those that dial it.
    private void TellRemoved()
    {
        foreach (NodeSession session in sessions.All)
        {
            if (session.Peer.Kind == EntityKind.Monitor && roster.IsGone(session.Peer.Id))
            {
                session.Connection?.Send(MessageType.MonitorRemoved, [RemovalVersion]);
            }
        }
    }

    private void Leave()
    {
        Exception failure = roster.RemovedFailure();
        context.Log.LogWarning("{Reason}", failure.Message);
        Removed?.Invoke(failure);
    }
}
