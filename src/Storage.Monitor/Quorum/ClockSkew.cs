using Storage.Messaging;
using Storage.Monitor.Sessions;
using Storage.Wire;

namespace Storage.Monitor.Quorum;

/// <summary>Measures on the leader how far the other monitors' wall clocks are from its own, for a health
/// check.</summary>
internal sealed class ClockSkew(MonitorContext context, PeerTable peers)
{
    private const byte ClockVersion = 1;
    private static readonly TimeSpan s_clockInterval = TimeSpan.FromSeconds(5);
    private readonly WireWriter _writer = new();
    private readonly Dictionary<ulong, TimeSpan> _clockSkew = [];
    private TimeSpan _clocksAskedAt = TimeSpan.MinValue;

    /// <summary>By how much each monitor's clock is at least ahead; empty unless this monitor leads.</summary>
    public IReadOnlyDictionary<ulong, TimeSpan> ByMonitor => _clockSkew;

    /// <summary>Asks all other monitors for their time, if that is due.</summary>
    public void Tick()
    {
        if (!context.Leader.IsLeading)
        {
            _clockSkew.Clear();
            return;
        }

        if (_clocksAskedAt != TimeSpan.MinValue && context.Loop.Now - _clocksAskedAt < s_clockInterval)
        {
            return;
        }

        _clocksAskedAt = context.Loop.Now;
        foreach (MonitorPeer peer in peers.All)
        {
            _writer.Clear();
            _writer.WriteByte(ClockVersion);
            _writer.WriteInt64(context.Loop.Now.Ticks);
            peer.TrySend(MessageType.MonitorClock, _writer.WrittenSpan);
        }
    }

    /// <summary>Answers the leader's question.</summary>
    public void OnQuestion(NodeSession session, ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(ClockVersion, "question for the clock");
        long asked = reader.ReadInt64();
        _writer.Clear();
        _writer.WriteByte(ClockVersion);
        _writer.WriteInt64(asked);
        _writer.WriteInt64(context.UnixMilliseconds);
        session.Connection?.Send(MessageType.MonitorClockReply, _writer.WrittenSpan);
    }

    /// <summary>Takes a monitor's answer.</summary>
    public void OnAnswer(ulong peer, ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(ClockVersion, "answer of the clock");
        TimeSpan roundTrip = context.Loop.Now - TimeSpan.FromTicks(reader.ReadInt64());
        long there = reader.ReadInt64();

        // The other clock was read at some moment of the round trip. Only a difference beyond that counts as skew.
        TimeSpan skew = TimeSpan.FromMilliseconds(there - context.UnixMilliseconds) + (roundTrip / 2);
        TimeSpan uncertainty = (roundTrip / 2) + TimeSpan.FromMilliseconds(1);
        _clockSkew[peer] =
            skew.Duration() <= uncertainty ? TimeSpan.Zero : skew - (Math.Sign(skew.Ticks) * uncertainty);
    }
}
