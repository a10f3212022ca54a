using System.Buffers.Binary;
using System.Globalization;
using Storage.Cluster;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;
using Storage.Monitor.Quorum;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Clocks;

/// <summary>
/// Keeps the cluster's time. It runs by the monotonic clock, and is pulled slowly towards the time on which most
/// monitors agree. If that leaps away, the kept time follows when an operator confirms it, or after a wait unless
/// the leap <see cref="TimeReading.IsHeld"/>. The leader decides; the others copy its reading, and go on by the same
/// rules while they get none.
/// </summary>
/// <remarks>The record <c>time</c> holds the kept time for the next start of all monitors: ticks of 100 ns since the
/// year 1, i64.</remarks>
internal sealed class TimeKeeper(MonitorContext context, PeerTable peers, ClockSurvey survey, ReportedClocks others)
{
    private const string RecordName = "time";

    // Many small steps of the clocks thus add up to a leap. Quartz drifts a hundred times slower.
    private const double FastestPull = 0.01;

    private static readonly TimeSpan s_recordInterval = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan s_leaderSilence = TimeSpan.FromSeconds(10);

    private TimeSpan _judgedAt;
    private TimeSpan _followsUntil;
    private OutageWitnesses? _witnesses;

    private CarriedTime Time => context.Carried;

    /// <summary>The time in the record; null if there is none.</summary>
    public DateTimeOffset? Recorded =>
        context.State.Records.Find(RecordName) is { Length: sizeof(long) } record
            ? new DateTimeOffset(BinaryPrimitives.ReadInt64LittleEndian(record), TimeSpan.Zero)
            : null;

    /// <summary>Judges the clocks, and has the time recorded if that is due.</summary>
    public void Tick()
    {
        survey.Tick();
        Judge();
        if (
            context.Leader.IsLeading
            && context.Map?.Level >= FormatLevel.ClusterTime
            && _witnesses?.AreAwaited(context.Map, Time.Running) != true
            && Time.Read() is { State: not TimeState.Unknown } reading
            && (Recorded is not { } recorded || (reading.Kept - recorded).Duration() >= s_recordInterval)
        )
        {
            context.Leader.Request(new MapChange((draft, _) => Record(draft)), RecordName);
        }
    }

    /// <summary>Returns the reading for a daemon or client. It does not wait for the next tick after a start.</summary>
    public TimeReading Read()
    {
        if (Time.Read().State == TimeState.Unknown)
        {
            Judge();
        }

        return Time.Read();
    }

    /// <summary>Takes what an OSD's wall clock shows.</summary>
    public void OnOsdClock(ulong osd, string host, DateTimeOffset shown)
    {
        _ = Read(); // after a start, this finds out whether witnesses are needed
        if (_witnesses is not null)
        {
            _witnesses.Note(osd, host, shown, Time.Running);
            Judge();
        }
    }

    /// <summary>Takes another monitor's answer. A monitor that has just started takes the time from any other one,
    /// because that has seen what the clocks did meanwhile.</summary>
    public void OnAnswer(ulong peer, ReadOnlySpan<byte> body)
    {
        (TimeReading reading, TimeSpan askedAt) = survey.OnAnswer(peer, body);
        bool isLeader = peer == context.Raft.Leader.Value;
        if (reading.State != TimeState.Unknown && (isLeader || Time.Read().State == TimeState.Unknown))
        {
            Time.Take(reading, askedAt);
            _judgedAt = Time.Running;
            _followsUntil = isLeader ? askedAt + s_leaderSilence : _followsUntil;
        }
    }

    /// <summary>Adds the admin method that takes the time of the monitors' clocks at once.</summary>
    public void AddTo(AdminVerbs verbs) =>
        verbs.Change<MonConfirmTimeRequest>("MonConfirmTime", (_, reply) => Confirm(reply));

    private void Confirm(AdminReplyTo reply)
    {
        Judge();
        TimeSpan now = Time.Running;
        TimeReading reading = Time.Read();
        if (survey.FindAgreed(out _) is not { } confirmed)
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                "no majority of the monitors agrees on the time; 'storage health --detail' shows their clocks"
            );
        }

        bool isMoved = (confirmed - reading.Kept).Duration() >= TimeSpan.FromSeconds(1);
        string text = string.Create(
            CultureInfo.InvariantCulture,
            $"the cluster's time is {confirmed.UtcDateTime:yyyy-MM-dd HH:mm} UTC"
        );
        _witnesses = null;
        Time.Take(new TimeReading(TimeState.Agreed, confirmed), now);
        context.Leader.Change(
            (draft, _) =>
            {
                if (!isMoved || draft.Base.Level < FormatLevel.ClusterTime)
                {
                    return Verdict.NoChange;
                }

                draft.Log(EventLevel.Info, draft.Author, $"confirmed that {text}");
                return Record(draft);
            },
            reply,
            () => isMoved ? $"{text} now, and things expire by it" : $"{text}; no leap waits"
        );
    }

    private Verdict Record(MapDraft draft)
    {
        byte[] record = new byte[sizeof(long)];
        BinaryPrimitives.WriteInt64LittleEndian(record, Time.Read().Kept.UtcTicks);
        draft.Private.Set(RecordName, record);
        return Verdict.Drafted;
    }

    private void Judge()
    {
        TimeSpan now = Time.Running;
        TimeSpan passed = now - _judgedAt;
        _judgedAt = now;
        if (!context.Leader.IsLeading && now < _followsUntil)
        {
            return;
        }

        TimeReading reading = Time.Read();
        if (survey.FindAgreed(out _) is not { } agreed)
        {
            Time.Take(
                reading.State == TimeState.Agreed ? reading with { State = TimeState.Unconfirmed } : reading,
                now
            );
        }
        else if (reading.State != TimeState.Unknown)
        {
            Time.Take(Witnessed(Next(reading, agreed, passed), now), now);
        }
        else if (context.Leader.IsLeading || peers.Leader?.Level is > 0 and < FormatLevel.ClusterTime)
        {
            // Only the leader is sure to have the newest record. Under an older leader there is none.
            var resumed = new TimeReading(TimeState.Agreed, Recorded ?? agreed) { IsResumed = true };
            bool isAlone = context.Raft.Configuration.Voters.Length == 1;
            _witnesses = isAlone && Recorded is { } recorded ? new OutageWitnesses(recorded, now) : null;
            Time.Take(Witnessed(Next(resumed, agreed, TimeSpan.Zero), now), now);
        }
    }

    private TimeReading Witnessed(TimeReading reading, TimeSpan now)
    {
        if (_witnesses is not { } witnesses || context.Map is not { } map)
        {
            return reading;
        }

        if (witnesses.AreAwaited(map, now))
        {
            return reading with { State = TimeState.Unconfirmed };
        }

        // What the monitor's clock is ahead then is a step like any other.
        _witnesses = witnesses.AreDone(map, now) ? null : witnesses;
        return reading with { Kept = witnesses.Correct(reading.Kept, now) };
    }

    private TimeReading Next(TimeReading reading, DateTimeOffset agreed, TimeSpan passed)
    {
        TimeSpan leap = agreed - reading.Kept;
        if (reading.IsResumed && leap >= TimeSpan.Zero && leap <= TimeReading.LongestOutage)
        {
            // No monitor ran for that long. If they have started with wrong clocks, this shows once those are set.
            return new TimeReading(TimeState.Agreed, agreed);
        }

        if (leap.Duration() <= ClusterClock.Tolerance)
        {
            long most = (long)(passed.Ticks * FastestPull);
            return new TimeReading(TimeState.Agreed, reading.Kept.AddTicks(Math.Clamp(leap.Ticks, -most, most)));
        }

        // Only the leader hears of the other clocks. The wait begins again when they fall silent, because a new leader
        // has not heard of them yet.
        bool isContradicted = context.Leader.IsLeading
            ? others.Contradict(leap, context.Loop.Now)
            : reading.IsContradicted;
        bool isNew =
            reading.Leap == TimeSpan.Zero
            || (leap - reading.Leap).Duration() > ClusterClock.Tolerance
            || isContradicted != reading.IsContradicted;
        TimeSpan longest = KnownSettings.ClockLeapWait.In(context.Map);
        TimeSpan wait = isNew ? leap.Duration() : reading.Wait;
        TimeReading waiting = reading with
        {
            State = TimeState.Agreed,
            Leap = isNew ? leap : reading.Leap,
            Wait = wait < longest ? wait : longest,
            IsContradicted = isContradicted,
        };
        bool follows = waiting.Wait == TimeSpan.Zero && !waiting.IsHeld;
        if (context.Leader.IsLeading && (isNew || follows))
        {
            context.Leader.Log(
                EventLevel.Warn,
                follows
                    ? $"the cluster follows the monitors' clocks, which were {ClusterClock.Describe(leap)} its time"
                    : ClusterClock.DescribeLeap(waiting)
            );
        }

        return follows ? new TimeReading(TimeState.Agreed, agreed) : waiting;
    }
}
