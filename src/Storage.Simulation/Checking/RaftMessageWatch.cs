using Storage.Consensus;
using Storage.Messaging;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;

namespace Storage.Simulation.Checking;

/// <summary>
/// A monitor's promises: votes and confirmed entries leave only when its disk holds them, a leader is told only of what
/// its own log has too, and nothing is committed that the message which said so does not cover.
/// </summary>
internal sealed class RaftMessageWatch(MonitorNode monitor, RaftMessageWatch.Listener heard) : IMessageWatch
{
    private ulong _commit;
    private byte[]? _told; // decoded only if it makes a follower commit

    /// <summary>Told of every message that reaches the monitor.</summary>
    public delegate void Listener(PeerIdentity peer, MessageType type, ReadOnlySpan<byte> body);

    private RaftNode? Raft => monitor.Daemon?.Raft;

    public void OnReceiving(PeerIdentity peer, in Message message)
    {
        heard(peer, message.Type, message.Body);
        _told =
            message.Type == MessageType.Raft && Raft is { Role: not RaftRole.Leader } ? message.Body.ToArray() : null;
        _commit = Raft?.CommitIndex ?? 0;
    }

    public void OnReceived(PeerIdentity peer, MessageType type)
    {
        if (_told is null || Raft is not { Role: not RaftRole.Leader } raft || raft.CommitIndex <= _commit)
        {
            return;
        }

        RaftMessage told = RaftMessageCodec.Read(_told);
        ulong covered = told.Kind switch
        {
            RaftMessageKind.Append => told.Index + (ulong)told.Entries.Count,
            RaftMessageKind.Heartbeat => told.Commit,
            RaftMessageKind.InstallSnapshot => told.Index,
            _ => 0,
        };
        if (raft.CommitIndex > covered)
        {
            throw new SimulationFailedException(
                $"{monitor.Name} had committed up to {_commit}, and does so up to {raft.CommitIndex} by a message of "
                    + $"{peer} that covers {covered}"
            );
        }
    }

    public void OnSending(PeerIdentity peer, MessageType type, ReadOnlySpan<byte> body)
    {
        if (type != MessageType.Raft)
        {
            return;
        }

        RaftMessage message = RaftMessageCodec.Read(body);
        MemoryRaftStorage disk = monitor.Disk;
        HardState durable = disk.HardState;
        bool kept = message.Kind switch
        {
            RaftMessageKind.Vote => durable.Term > message.Term
                || (durable.Term == message.Term && durable.Vote == message.From),
            RaftMessageKind.VoteResponse when !message.Reject => durable.Term > message.Term
                || (durable.Term == message.Term && durable.Vote == message.To),
            // Who forgets a term that it followed, or refused an older leader for, may follow that one again.
            RaftMessageKind.HeartbeatResponse or RaftMessageKind.AppendResponse when durable.Term < message.Term =>
                false,
            RaftMessageKind.AppendResponse when !message.Reject => durable.Term > message.Term
                || disk.DurableIndex >= message.Index,
            _ => true,
        };
        if (!kept)
        {
            throw new SimulationFailedException(
                $"{monitor.Name} sends {message}, and its disk has term {durable.Term}, vote {durable.Vote}, log up "
                    + $"to {disk.DurableIndex}"
            );
        }

        if (
            message is { Kind: RaftMessageKind.AppendResponse, Reject: false }
            && durable.Term == message.Term
            && monitor.Cluster.Monitors.Find(other => other.Info.Id == message.To.Value)?.Daemon?.Raft
                is { Role: RaftRole.Leader } leader
            && leader.Term == message.Term
            && leader.TermAt(message.Index) is { } term
            && message.Index > leader.BaseIndex
            && !disk.Holds(message.Index, term)
        )
        {
            throw new SimulationFailedException(
                $"{monitor.Name} confirms entry {message.Index} to {peer}, who has one of term {term} there, and its "
                    + "disk has another"
            );
        }
    }
}
