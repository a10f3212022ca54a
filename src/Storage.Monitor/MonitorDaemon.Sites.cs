using Storage.Consensus;
using Storage.Messaging;
using Storage.Monitor.Sessions;
using Storage.Monitor.Sites;

namespace Storage.Monitor;

// In a stretched cluster all monitors find out whom they reach.
public sealed partial class MonitorDaemon
{
    private static readonly TimeSpan s_betweenReaches = TimeSpan.FromMilliseconds(250);

    // A leader that hands over takes no changes, so one whose successor does not come must not try all the time.
    private static readonly TimeSpan s_betweenHandovers = TimeSpan.FromSeconds(3);

    private readonly Connectivity _links;
    private TimeSpan? _reachedAt;
    private TimeSpan? _handedOverAt;

    private void FollowSites()
    {
        if (
            Map is not { } map
            || (map.Stretch is null && !_links.IsWanted)
            || _loop.Now - _reachedAt < s_betweenReaches
        )
        {
            return;
        }

        _reachedAt = _loop.Now;
        _writer.Clear();
        _links.Tell(map).Encode(_writer);
        foreach (MonitorPeer peer in _peers.Values)
        {
            peer.TrySend(MessageType.MonitorReach, _writer.WrittenSpan);
        }

        _leader.Sites = map.Stretch is null ? null : _links.View(map, map.Stretch);
        if (
            IsLeader
            && map.Stretch is { } stretch
            && !(_loop.Now - _handedOverAt < s_betweenHandovers)
            && _links.FindBetterLeader(map, stretch) is not 0 and var better
        )
        {
            _handedOverAt = _loop.Now;
            _raft!.TransferLeadership(new NodeId(better));
        }
    }

    private void AnswerReach(NodeSession session, ReadOnlySpan<byte> body)
    {
        var reach = MonitorReach.Decode(body);
        _links.OnTold(session.Peer.Id, reach);
        _writer.Clear();
        _writer.WriteInt64(reach.SentAt.Ticks);
        session.Connection?.Send(MessageType.MonitorReachReply, _writer.WrittenSpan);
    }
}
