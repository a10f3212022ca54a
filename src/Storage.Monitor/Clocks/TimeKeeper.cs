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
/// monitors agree. If that leaps away, the kept time follows only after a wait, or when an operator confirms it. The
/// leader decides; the others copy its reading, and go on by the same rules while they get none.
/// </summary>
/// <remarks>The record <c>time</c> holds the kept time for the next start of all monitors: ticks of 100 ns since the
/// year 1, i64.</remarks>
internal sealed class TimeKeeper(MonitorContext context, PeerTable peers, ClockSurvey survey)
{
    private const string RecordName = "time";

    // Many small steps of the clocks thus add up to a leap. Quartz drifts a hundred times slower.
    private const double FastestPull = 0.01;

    private static readonly TimeSpan s_recordInterval = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan s_leaderSilence = TimeSpan.FromSeconds(10);

    // A longer time without any monitor cannot be told from a leap of the clocks.
    private static readonly TimeSpan s_longestOutage = TimeSpan.FromHours(1);

    private TimeSpan _judgedAt;
    private TimeSpan _followsUntil;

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

    /// <summary>Adds the admin method that accepts a leap.</summary>
    public void AddTo(AdminVerbs verbs) =>
        verbs.Change<MonConfirmTimeRequest>("MonConfirmTime", (_, reply) => Confirm(reply));

    private void Confirm(AdminReplyTo reply)
    {
        Judge();
        TimeSpan now = Time.Running;
        TimeReading reading = Time.Read();
        if (reading.State != TimeState.Agreed)
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                "no majority of the monitors agrees on the time; 'storage health --detail' shows their clocks"
            );
        }

        DateTimeOffset confirmed = reading.Kept + reading.Leap;
        string text = string.Create(
            CultureInfo.InvariantCulture,
            $"the cluster's time is {confirmed.UtcDateTime:yyyy-MM-dd HH:mm} UTC"
        );
        Time.Take(new TimeReading(TimeState.Agreed, confirmed), now);
        context.Leader.Change(
            (draft, _) =>
            {
                if (reading.Leap == TimeSpan.Zero || draft.Base.Level < FormatLevel.ClusterTime)
                {
                    return Verdict.NoChange;
                }

                draft.Log(EventLevel.Info, draft.Author, $"confirmed that {text}");
                return Record(draft);
            },
            reply,
            () => reading.Leap == TimeSpan.Zero ? $"{text}; no leap waits" : $"{text} now, and things expire by it"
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
            Time.Take(Next(reading, agreed, passed), now);
        }
        else if (context.Leader.IsLeading || peers.Leader?.Level is > 0 and < FormatLevel.ClusterTime)
        {
            // Only the leader is sure to have the newest record. Under an older leader there is none.
            DateTimeOffset kept =
                Recorded is { } recorded && (agreed < recorded || agreed > recorded + s_longestOutage)
                    ? recorded
                    : agreed;
            Time.Take(Next(new TimeReading(TimeState.Agreed, kept), agreed, TimeSpan.Zero), now);
        }
    }

    private TimeReading Next(TimeReading reading, DateTimeOffset agreed, TimeSpan passed)
    {
        TimeSpan leap = agreed - reading.Kept;
        if (leap.Duration() <= ClusterClock.Tolerance)
        {
            long most = (long)(passed.Ticks * FastestPull);
            return new TimeReading(TimeState.Agreed, reading.Kept.AddTicks(Math.Clamp(leap.Ticks, -most, most)));
        }

        bool isNew = reading.Leap == TimeSpan.Zero || (leap - reading.Leap).Duration() > ClusterClock.Tolerance;
        TimeSpan longest = KnownSettings.ClockLeapWait.In(context.Map);
        TimeSpan wait = isNew ? leap.Duration() : reading.Wait;
        wait = wait < longest ? wait : longest;
        if (context.Leader.IsLeading && (isNew || wait == TimeSpan.Zero))
        {
            context.Leader.Log(
                EventLevel.Warn,
                wait == TimeSpan.Zero
                    ? $"the cluster follows the monitors' clocks, which were {ClusterClock.Describe(leap)} its time"
                    : ClusterClock.DescribeLeap(reading with { Leap = leap, Wait = wait })
            );
        }

        return wait == TimeSpan.Zero
            ? new TimeReading(TimeState.Agreed, agreed)
            : new TimeReading(TimeState.Agreed, reading.Kept, isNew ? leap : reading.Leap, wait);
    }
}
