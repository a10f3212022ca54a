using Microsoft.Extensions.Logging;
using Storage.Consensus;
using Storage.Messaging;
using Storage.Messaging.Tcp;
using Storage.Monitor.Core;
using Storage.Monitor.Sessions;
using Storage.Wire;

namespace Storage.Monitor.Quorum;

/// <summary>Carries Raft's messages between monitors, and notes when each monitor was heard and how far its log
/// reaches.</summary>
internal sealed class RaftMessenger(
    MonitorContext context,
    MonitorRoster roster,
    PeerTable peers,
    SessionTable sessions
)
{
    private readonly WireWriter _writer = new(4096);
    private readonly Dictionary<ulong, TimeSpan> _lastHeard = [];
    private readonly Dictionary<ulong, ulong> _matched = [];
    private readonly HashSet<NodeId> _unreachable = [];

    /// <summary>The silence after which a monitor counts as down: three election timeouts.</summary>
    public TimeSpan LongestSilence => context.Options.RaftTick * context.Options.ElectionTicks * 3;

    /// <summary>Returns whether a monitor has sent a Raft message within <see cref="LongestSilence"/>. A leader does
    /// not count requests for its vote.</summary>
    public bool IsHeard(ulong monitor) =>
        _lastHeard.TryGetValue(monitor, out TimeSpan at) && context.Loop.Now - at <= LongestSilence;

    /// <summary>Returns the last index of the log that a monitor has acknowledged to this one; 0 for none.</summary>
    public ulong MatchedIndexOf(ulong monitor) => _matched.GetValueOrDefault(monitor);

    /// <summary>Sends messages, and tells Raft which receivers cannot be reached.</summary>
    public void Send(IReadOnlyList<RaftMessage> messages)
    {
        foreach (RaftMessage message in messages)
        {
            _writer.Clear();
            RaftMessageCodec.Write(_writer, message);
            bool isSent =
                !IsTooLong(message)
                && (
                    peers.Find(message.To.Value) is not { } peer ? TrySendOverSession(message.To.Value)
                    : message.Snapshot is null ? peer.TrySend(MessageType.Raft, _writer.WrittenSpan)
                    : peer.TrySendSnapshot(_writer.WrittenSpan)
                );
            if (!isSent)
            {
                _unreachable.Add(message.To);
            }
        }

        foreach (NodeId node in _unreachable)
        {
            context.Raft.ReportUnreachable(node);
        }

        _unreachable.Clear();
    }

    /// <summary>Hands a message to Raft.</summary>
    /// <returns>False if the message was dropped, because its sender has left the cluster.</returns>
    /// <exception cref="MalformedDataException">The message is malformed, or names another sender.</exception>
    public bool TryReceive(PeerIdentity from, ReadOnlySpan<byte> body)
    {
        RaftMessage message = RaftMessageCodec.Read(body);
        if (from.Kind != EntityKind.Monitor || message.From.Value != from.Id)
        {
            throw new MalformedDataException($"{from} sent a Raft message in the name of {message.From}");
        }

        // An unknown sender may be a member: a monitor that was away for long knows only the old members.
        if (roster.IsGone(from.Id))
        {
            return false;
        }

        // A monitor that asks the leader for a vote does not hear it, and so is of no use to the quorum.
        if (context.Raft.Role != RaftRole.Leader || message.Kind != RaftMessageKind.PreVote)
        {
            _lastHeard[from.Id] = context.Loop.Now;
        }

        if (message is { Kind: RaftMessageKind.AppendResponse, Reject: false })
        {
            _matched[from.Id] = message.Index;
        }

        if (message is { Kind: RaftMessageKind.HeartbeatResponse, Reject: true })
        {
            NoteLostEntries(from.Id, last: message.RejectHint);
        }

        context.Raft.Step(message);
        return true;
    }

    private void NoteLostEntries(ulong monitor, ulong last)
    {
        if (context.Leader.IsLeading && last < MatchedIndexOf(monitor))
        {
            context.Leader.Log(
                EventLevel.Warn,
                $"mon.{roster.NameOf(monitor)} had confirmed entry {MatchedIndexOf(monitor)}, and its log ends at "
                    + $"{last}: its folder is an older copy, or its disk loses writes. It gets the entries again"
            );
            _matched.Remove(monitor);
        }
    }

    // Only a snapshot made by a release without a limit can be too long. RaftDriver makes a new snapshot as soon as
    // an entry follows it, and that one is within the limit.
    private bool IsTooLong(RaftMessage message)
    {
        if (_writer.WrittenSpan.Length <= FrameHeader.LongestMapBody)
        {
            return false;
        }

        context.Log.LogError(
            "mon.{Name}: a {Kind} of {Bytes} bytes for monitor {To} is too long for a message",
            context.Name,
            message.Kind,
            _writer.WrittenSpan.Length,
            message.To
        );
        return true;
    }

    // This monitor does not dial one that its map lacks: one that was dropped but still votes, or one that is newer
    // than the map. Such a monitor dials this one, and gets its answers over that connection.
    private bool TrySendOverSession(ulong monitor)
    {
        NodeSession? session = sessions.All.FirstOrDefault(other =>
            other.Peer.Kind == EntityKind.Monitor && other.Peer.Id == monitor && other.Connection is { IsAlive: true }
        );
        session?.Connection!.Send(MessageType.Raft, _writer.WrittenSpan);
        return session is not null;
    }
}
