using Storage.Cluster;
using Storage.Wire;

namespace Storage.Messaging;

/// <summary>Daemon or client → monitor: what is the cluster's time? Body: version u8, and the fields as ticks of 100
/// ns, i64 each. The answer has the version, <paramref name="AskedAt"/>, and a <see cref="TimeReading"/>.</summary>
/// <param name="AskedAt">The sender's monotonic clock.</param>
/// <param name="Error">How far the sender's wall clock is ahead, by the last answer.</param>
/// <param name="Shown">What the sender's wall clock shows, as the time since 1970.</param>
public readonly record struct TimeQuestion(TimeSpan AskedAt, TimeSpan Error, TimeSpan Shown)
{
    internal const byte FormatVersion = 1;

    /// <summary>Reads the message.</summary>
    /// <exception cref="MalformedDataException">The bytes are no such message.</exception>
    public static TimeQuestion Decode(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(FormatVersion, "question for the time");
        return new TimeQuestion(
            TimeReading.ReadSpan(ref reader),
            TimeReading.ReadSpan(ref reader),
            TimeReading.ReadSpan(ref reader)
        );
    }

    /// <summary>Writes the message.</summary>
    public void Encode(WireWriter writer)
    {
        writer.WriteByte(FormatVersion);
        writer.WriteInt64(AskedAt.Ticks);
        writer.WriteInt64(Error.Ticks);
        writer.WriteInt64(Shown.Ticks);
    }

    /// <summary>Writes the answer.</summary>
    public void Answer(WireWriter writer, TimeReading reading)
    {
        writer.WriteByte(FormatVersion);
        writer.WriteInt64(AskedAt.Ticks);
        reading.Encode(writer);
    }
}

/// <summary>Keeps a <see cref="ClusterClock"/> up to date over a session with a monitor. Lives on that session's
/// loop.</summary>
public sealed class TimeFollower
{
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_retry = TimeSpan.FromSeconds(0.5);

    private readonly WireWriter _body = new(32);
    private readonly CarriedTime _time;

    // A monitor that has just started gives maps before it knows the time. Their date guards against a clock that
    // steps back meanwhile. Older monitors get no such floor: they would never end it after a correction of all clocks.
    private readonly CarriedTime _floor;
    private bool _isAnswered;
    private TimeQuestion _last;

    /// <summary>Begins with the machine's time.</summary>
    /// <param name="machine">This machine's clocks.</param>
    public TimeFollower(TimeProvider machine)
    {
        _time = new CarriedTime(machine);
        _floor = new CarriedTime(machine);
        Clock = new ClusterClock(machine, Read);
    }

    /// <summary>The cluster's time.</summary>
    public ClusterClock Clock { get; }

    /// <summary>Asks a monitor, unless it is too old to know the question. A session does this before it subscribes,
    /// so that whoever has a map has the time too.</summary>
    public void Ask(IConnection monitor)
    {
        if (monitor.Peer.Level >= FormatLevel.ClusterTime)
        {
            _last = new TimeQuestion(_time.Running, Clock.Error, Clock.Machine.GetUtcNow() - DateTimeOffset.UnixEpoch);
            _body.Clear();
            _last.Encode(_body);
            monitor.Send(MessageType.ClusterTime, _body.WrittenSpan);
        }
    }

    /// <summary>Asks if that is due; called about once a second while the session is open.</summary>
    public void Tick(IConnection monitor)
    {
        bool isSettled = _time.Read().State == TimeState.Agreed && !HasErrorChanged();
        if (_time.Running - _last.AskedAt >= (isSettled ? s_interval : s_retry))
        {
            Ask(monitor);
        }
    }

    /// <summary>Takes a monitor's answer.</summary>
    /// <exception cref="MalformedDataException">The bytes are no such message.</exception>
    public void OnAnswer(IConnection monitor, ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(TimeQuestion.FormatVersion, "cluster's time");
        TimeSpan askedAt = TimeReading.ReadSpan(ref reader);
        _isAnswered = true;
        bool isFirst = _time.Read().State == TimeState.Unknown;
        _time.Take(TimeReading.Decode(ref reader), askedAt);
        if (isFirst && HasErrorChanged())
        {
            Ask(monitor); // a command may end before the next tick, and health shall name its clock
        }
    }

    /// <summary>Takes the date of a map as the time, if no monitor has told it and this machine's clock is far behind
    /// that date. Older monitors never tell it, and what is dated too early expires too early.</summary>
    public void OnMap(ClusterMap map)
    {
        if (
            _time.Read() is { State: TimeState.Unknown } own
            && map.ModifiedUnixMilliseconds is > 0 and < TimeReading.LatestUnixMilliseconds
        )
        {
            var dated = new TimeReading(
                TimeState.Unconfirmed,
                DateTimeOffset.FromUnixTimeMilliseconds(map.ModifiedUnixMilliseconds)
            );
            if (IsFarBehind(own, dated))
            {
                _time.Take(dated, _time.Running);
            }
            else if (_isAnswered)
            {
                _floor.Take(dated, _floor.Running);
            }
        }
    }

    private static bool IsFarBehind(TimeReading own, TimeReading other) =>
        other.Kept - own.Kept > ClusterClock.Tolerance;

    private TimeReading Read() =>
        _time.Read() is var own
        && own.State == TimeState.Unknown
        && _floor.Read() is var floor
        && IsFarBehind(own, floor)
            ? floor
            : own;

    private bool HasErrorChanged() => (Clock.Error - _last.Error).Duration() > ClusterClock.Tolerance;
}
