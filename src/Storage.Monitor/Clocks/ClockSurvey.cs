using Storage.Cluster;
using Storage.Consensus;
using Storage.Messaging;
using Storage.Monitor.Quorum;
using Storage.Wire;

namespace Storage.Monitor.Clocks;

/// <summary>Reads the other monitors' wall clocks, and finds the time on which most of them agree.</summary>
internal sealed class ClockSurvey(MonitorContext context, PeerTable peers)
{
    private const byte ClockVersion = 1;
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_fresh = TimeSpan.FromSeconds(10);

    private readonly WireWriter _writer = new();
    private readonly SortedDictionary<ulong, (DateTimeOffset Shown, TimeSpan At)> _clocks = [];
    private TimeSpan _nextAt;

    /// <summary>Asks all other monitors, if that is due.</summary>
    public void Tick()
    {
        if (context.Loop.Now < _nextAt)
        {
            return;
        }

        _nextAt = context.Loop.Now + s_interval;
        foreach (MonitorPeer peer in peers.All)
        {
            Ask(peer);
        }

        foreach (ulong gone in _clocks.Keys.Where(id => peers.Find(id) is null).ToArray())
        {
            _clocks.Remove(gone);
        }
    }

    /// <summary>Asks one monitor. Those of all releases answer.</summary>
    public void Ask(MonitorPeer peer)
    {
        _writer.Clear();
        _writer.WriteByte(ClockVersion);
        _writer.WriteInt64(context.Carried.Running.Ticks);
        peer.TrySend(MessageType.MonitorClock, _writer.WrittenSpan);
    }

    /// <summary>Answers another monitor's question.</summary>
    public void OnQuestion(IConnection? connection, ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(ClockVersion, "question for the clock");
        long asked = reader.ReadInt64();
        _writer.Clear();
        _writer.WriteByte(ClockVersion);
        _writer.WriteInt64(asked);
        _writer.WriteInt64(context.Clock.Machine.GetUtcNow().ToUnixTimeMilliseconds());
        context.Carried.Read().Encode(_writer);
        connection?.Send(MessageType.MonitorClockReply, _writer.WrittenSpan);
    }

    /// <summary>Takes a monitor's answer.</summary>
    /// <returns>The time that this monitor keeps, which is unknown for an older release; and when it was asked.
    /// </returns>
    public (TimeReading Reading, TimeSpan AskedAt) OnAnswer(ulong peer, ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(ClockVersion, "answer of the clock");
        TimeSpan askedAt = TimeReading.ReadSpan(ref reader);
        long there = reader.ReadInt64();
        TimeReading reading = reader.Remaining > 0 ? TimeReading.Decode(ref reader) : default;
        TimeSpan now = context.Carried.Running;
        if (askedAt > now || now - askedAt > s_fresh || there is < 0 or >= TimeReading.LatestUnixMilliseconds)
        {
            return default;
        }

        // The other clock was read at some moment of the round trip. Only a difference beyond that counts as skew.
        DateTimeOffset own = context.Clock.Machine.GetUtcNow();
        DateTimeOffset earliest = DateTimeOffset.FromUnixTimeMilliseconds(there);
        DateTimeOffset latest = earliest + (now - askedAt) + TimeSpan.FromMilliseconds(1);
        DateTimeOffset shown =
            own < earliest ? earliest
            : own > latest ? latest
            : own;
        _clocks[peer] = (shown, now);
        return (reading, askedAt);
    }

    /// <summary>Returns what the wall clocks of this monitor and of those that have answered lately show now.</summary>
    public SortedDictionary<ulong, DateTimeOffset> Read()
    {
        TimeSpan now = context.Carried.Running;
        var shown = new SortedDictionary<ulong, DateTimeOffset> { [context.Id] = context.Clock.Machine.GetUtcNow() };
        foreach ((ulong monitor, (DateTimeOffset then, TimeSpan at)) in _clocks)
        {
            if (now - at < s_fresh)
            {
                shown[monitor] = then + (now - at);
            }
        }

        return shown;
    }

    /// <summary>Returns the median of the voters' clocks, if more than half of all voters agree with it.</summary>
    /// <param name="areMostHeard">Whether the clocks of more than half of the voters are known.</param>
    public DateTimeOffset? FindAgreed(out bool areMostHeard)
    {
        RaftConfiguration members = context.Raft.Configuration;
        DateTimeOffset[] votes =
        [
            .. Read().Where(clock => members.IsVoter(new NodeId(clock.Key))).Select(clock => clock.Value).Order(),
        ];
        areMostHeard = 2 * votes.Length > members.Voters.Length;
        if (!areMostHeard)
        {
            return null;
        }

        DateTimeOffset median = votes[votes.Length / 2];
        int agreeing = votes.Count(vote => (vote - median).Duration() <= ClusterClock.Tolerance);
        return 2 * agreeing > members.Voters.Length ? median : null;
    }
}
