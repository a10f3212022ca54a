using Storage.Consensus;
using Storage.Messaging;
using Storage.Monitor.Quorum;
using Storage.Monitor.Sessions;
using Storage.Wire;

namespace Storage.Monitor.Sites;

/// <summary>In a stretched cluster, finds out which monitors reach each other, and hands leadership to a monitor that
/// is better connected.</summary>
internal sealed class SiteProbes(MonitorContext context, PeerTable peers, Connectivity links)
{
    private static readonly TimeSpan s_betweenProbes = TimeSpan.FromMilliseconds(250);

    // A leader takes no changes while it hands over, so it must not try all the time if its successor does not come.
    private static readonly TimeSpan s_betweenHandovers = TimeSpan.FromSeconds(3);

    private readonly WireWriter _writer = new();
    private TimeSpan? _probedAt;
    private TimeSpan? _handedOverAt;

    /// <summary>Probes all other monitors if that is due, and acts on what the earlier probes have shown.</summary>
    public void Tick()
    {
        if (
            context.Map is not { } map
            || (map.Stretch is null && !links.IsWanted)
            || context.Loop.Now - _probedAt < s_betweenProbes
        )
        {
            return;
        }

        _probedAt = context.Loop.Now;
        _writer.Clear();
        links.Tell(map).Encode(_writer);
        foreach (MonitorPeer peer in peers.All)
        {
            peer.TrySend(MessageType.MonitorReach, _writer.WrittenSpan);
        }

        context.Leader.Sites = map.Stretch is null ? null : links.View(map, map.Stretch);
        if (
            context.Leader.IsLeading
            && map.Stretch is { } stretch
            && !(context.Loop.Now - _handedOverAt < s_betweenHandovers)
            && links.FindBetterLeader(map, stretch) is not 0 and var better
        )
        {
            _handedOverAt = context.Loop.Now;
            context.Raft.TransferLeadership(new NodeId(better));
        }
    }

    /// <summary>Answers another monitor's probe, which also says whom that monitor reaches.</summary>
    public void OnProbe(NodeSession session, ReadOnlySpan<byte> body)
    {
        var reach = MonitorReach.Decode(body);
        links.OnTold(session.Peer.Id, reach);
        _writer.Clear();
        _writer.WriteInt64(reach.SentAt.Ticks);
        session.Connection?.Send(MessageType.MonitorReachReply, _writer.WrittenSpan);
    }

    /// <summary>Takes the answer to a probe.</summary>
    public void OnAnswer(ulong peer, ReadOnlySpan<byte> body) =>
        links.OnAnswer(peer, new TimeSpan(new WireReader(body).ReadInt64()));
}
