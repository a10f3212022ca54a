using Google.Protobuf;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Contracts.Records;

namespace Storage.Services;

/// <summary>A schedule's record as it was read. A change compares these bytes.</summary>
/// <param name="Key"><c>NAMESPACE/NAME</c>, where the namespace may be empty.</param>
/// <param name="Record">The record, which nobody changes.</param>
/// <param name="Bytes">What is stored.</param>
internal sealed record StoredSchedule(string Key, ScheduleRecord Record, byte[] Bytes)
{
    /// <summary>The record cannot be read, and <see cref="Record"/> is empty.</summary>
    public bool IsDamaged => Record.Tag.Length == 0;

    public string Tenant => Key[..Key.IndexOf('/', StringComparison.Ordinal)];

    /// <summary>A time that had come when the record was written, by the writer's clock.</summary>
    public long WrittenAfter =>
        Math.Max(
            0,
            Math.Max(Record.Due, Record.ActAt) - (Record.Lead > 0 ? Record.Lead : Record.Schedule.EverySeconds * 1000)
        );

    /// <summary>A user has paused it, and has asked for no run since.</summary>
    public bool Rests => Record is { Schedule.HasPausedSince: true, RegularDue: 0 };

    /// <summary>Whether its backup job has begun, or a gateway is making the first try at a run, at a time in
    /// milliseconds since 1970.</summary>
    public static bool IsRunning(ScheduleRecord record, long now) =>
        record.Job.Length > 0
        || (
            record is { Owner: not 0, Tries: 0 } and not { Schedule.HasPausedSince: true, RegularDue: 0 }
            && record.Due <= now
        );

    public static string KeyOf(VolumeName name) => $"{name.Namespace}/{name.ShortName}";

    /// <summary>The group of a schedule that has no volume. For a whole pool it is an empty name, and for a namespace
    /// that and a slash.</summary>
    public static VolumeName SubjectOf(ScheduleRecord record, string pool) =>
        new(pool, record.AllIn.Length > 0 ? record.AllIn + "/" : record.Group);

    public static StoredSchedule Of(string key, ScheduleRecord record) => new(key, record, record.ToByteArray());

    public static StoredSchedule Decode(string key, byte[] bytes)
    {
        try
        {
            if (
                ScheduleRecord.Parser.ParseFrom(bytes) is { Schedule.EverySeconds: > 0 and < int.MaxValue } record
                && ((long[])[record.Due, record.ActAt, record.MissedFrom, record.RegularDue]).All(time =>
                    time is >= 0 and < 1L << 47
                )
            )
            {
                return new StoredSchedule(key, record, bytes);
            }
        }
        catch (InvalidProtocolBufferException)
        {
            // Listings and health show it as damaged.
        }

        return new StoredSchedule(key, new ScheduleRecord { Schedule = new Schedule() }, bytes);
    }

    /// <summary>Whether tenants may neither remove nor replace it.</summary>
    public bool IsOperators(ClusterMap map) =>
        Record.ByOperator || Submitters.IsOperator(map, Record.Schedule.Submitter);

    /// <summary>Whether it covers a whole pool or namespace that has a volume of its own pool.</summary>
    public bool Spans(VolumeName volume) => Record.HasAllIn && (Record.AllIn == "" || Record.AllIn == volume.Namespace);

    public VolumeName NameIn(string pool) => new(pool, Key.TrimStart('/'));

    public StoredSchedule With(Action<ScheduleRecord> change)
    {
        ScheduleRecord next = Record.Clone();
        change(next);
        return Of(Key, next);
    }

    /// <summary>Whether a clock that was ahead has put the next run off.</summary>
    public bool IsAheadOf(DateTimeOffset now, TimeSpan grace) => WrittenAfter > (now + grace).ToUnixTimeMilliseconds();

    /// <summary>What callers see at a time.</summary>
    public Schedule Describe(string pool, DateTimeOffset now, TimeSpan grace)
    {
        Schedule shown = Record.Schedule.Clone();
        shown.Name = NameIn(pool).ToString();
        if (Record.HasAllIn)
        {
            shown.All = NameIn(pool).Tenant;
        }

        if (IsDamaged)
        {
            (shown.State, shown.Error) = ("damaged", "its record is damaged: remove the schedule, and create it again");
            return shown;
        }

        if (IsAheadOf(now, grace))
        {
            shown.Error =
                "a clock that was ahead has put the next run off: set the clocks right. A gateway then brings it "
                + "back, and so does 'storage schedule create' with --replace";
        }

        bool isMissed =
            IsAheadOf(now, grace)
            || Record.ActAt < (now - grace).ToUnixTimeMilliseconds()
            || (Record.MissedFrom != 0 && Record.MissedFrom < now.ToUnixTimeMilliseconds());
        shown.NextRun = Times.Text(Record.Due);
        shown.Running = IsRunning(Record, now.ToUnixTimeMilliseconds());
        shown.MissedRuns += CountOverrun(now.ToUnixTimeMilliseconds());
        shown.State =
            isMissed && !Rests ? "missed"
            : Record.IsPaused || shown.HasPausedSince ? "paused"
            : "active";
        return shown;
    }

    // The record counts the due times that a long run has cost only when that run has ended.
    private long CountOverrun(long now)
    {
        if (Record.Schedule.HasPausedSince || Record is { Job: "", Sweep: null })
        {
            return 0;
        }

        try
        {
            var timing = new ScheduleTiming(Record.Schedule);
            return timing.CatchUp(Record.RegularDue != 0 ? Record.RegularDue : timing.After(Record.Due), now).Passed;
        }
        catch (ServiceException)
        {
            return 0; // This machine lacks the time zone, and shows the stored count.
        }
    }
}
