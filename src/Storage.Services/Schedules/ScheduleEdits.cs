using Storage.Contracts;
using Storage.Contracts.Records;

namespace Storage.Services;

/// <summary>What a user's change makes of a schedule's record. Times are milliseconds since 1970.</summary>
internal static class ScheduleEdits
{
    /// <summary>Whether a request does more than pause or resume.</summary>
    public static bool ChangesRules(UpdateScheduleRequest request)
    {
        var rest = new UpdateScheduleRequest(request) { Schedule = "" };
        rest.ClearPaused();
        return rest.CalculateSize() > 0;
    }

    /// <summary>The request that would create a schedule as it is now.</summary>
    public static CreateScheduleRequest RequestOf(StoredSchedule stored, string pool)
    {
        (ScheduleRecord record, Schedule schedule) = (stored.Record, stored.Record.Schedule);
        return new CreateScheduleRequest
        {
            Volume = record.Volume is null ? "" : $"id:{record.VolumeUuid}",
            Group = record.Group.Length == 0 ? "" : StoredSchedule.SubjectOf(record, pool).ToString(),
            All = record.HasAllIn ? stored.NameIn(pool).Tenant : "",
            Target = schedule.Target,
            EverySeconds = schedule.HasCron ? 0 : schedule.EverySeconds,
            At = schedule.At,
            Cron = schedule.Cron,
            TimeZone = schedule.HasTimeZone ? schedule.TimeZone : "UTC",
            Keep = schedule.Keep?.Clone() ?? new(),
            Freeze = schedule.Freeze,
            RequireFreeze = schedule.RequireFreeze,
        };
    }

    /// <summary>Writes the fields that a change has into a result of <see cref="RequestOf"/>.</summary>
    public static CreateScheduleRequest Apply(UpdateScheduleRequest change, CreateScheduleRequest whole)
    {
        // A cron line and an interval replace each other. Both at once are refused, as for a new schedule.
        if (change.HasCron || change.HasEverySeconds)
        {
            (whole.Cron, whole.EverySeconds) = (change.Cron, change.EverySeconds);
        }

        whole.At = change.HasAt || change.Cron.Length > 0 ? change.At : whole.At;
        BackupRetention keep = whole.Keep;
        if (change.HasTimeZone)
        {
            whole.TimeZone = change.TimeZone.Length > 0 ? change.TimeZone : "UTC";
            keep.ClearTimeZone();
        }

        keep.Last = change.HasKeepLast ? change.KeepLast : keep.Last;
        keep.Hourly = change.HasKeepHourly ? change.KeepHourly : keep.Hourly;
        keep.Daily = change.HasKeepDaily ? change.KeepDaily : keep.Daily;
        keep.Weekly = change.HasKeepWeekly ? change.KeepWeekly : keep.Weekly;
        keep.Monthly = change.HasKeepMonthly ? change.KeepMonthly : keep.Monthly;
        whole.Freeze = change.HasFreeze ? change.Freeze : whole.Freeze;
        whole.RequireFreeze = change.HasRequireFreeze ? change.RequireFreeze : whole.RequireFreeze && whole.Freeze;
        return whole;
    }

    /// <summary>Gives a record the times and rules of a newly planned one. Its next run stays if the times do.
    /// </summary>
    public static void TakeRules(ScheduleRecord record, ScheduleRecord planned)
    {
        (Schedule schedule, Schedule rules) = (record.Schedule, planned.Schedule.Clone());
        if (ScheduleTiming.AreSame(schedule, rules))
        {
            rules.EverySeconds = schedule.EverySeconds; // that of a cron line depends on when it was read
        }
        else
        {
            (record.Due, record.ActAt, record.Lead) = (planned.Due, planned.ActAt, planned.Lead);
            (record.Job, record.RegularDue) = ("", 0);
            ForgetTries(record);
        }

        // The volume may have gone where the schedule's readers may not know of.
        rules.ClearVolume();
        schedule.ClearAt();
        schedule.ClearCron();
        schedule.ClearTimeZone();
        (schedule.Keep, schedule.Freeze, schedule.RequireFreeze) = (null, false, false);
        schedule.MergeFrom(rules);
        if (!schedule.Freeze)
        {
            schedule.ClearNotFrozen();
        }
    }

    /// <summary>Pauses or resumes. The due times go on either way, so the next regular one follows a pause. Pausing
    /// also withdraws a run that was asked for, unless its job has begun.</summary>
    public static void SetPaused(ScheduleRecord record, bool isPaused, long now)
    {
        if (!isPaused)
        {
            record.Schedule.ClearPausedSince();
            return;
        }

        record.Schedule.PausedSince = record.Schedule.HasPausedSince ? record.Schedule.PausedSince : Times.Text(now);
        if (record.RegularDue != 0 && record.Job.Length == 0)
        {
            ScheduleTiming.Plan(record, now, record.RegularDue);
            record.RegularDue = 0;
        }

        ForgetTries(record);
    }

    /// <summary>Makes a run due, unless one is under way. One that fails is tried again at once.</summary>
    public static void AskForRun(ScheduleRecord record, long now)
    {
        bool rests = record is { Schedule.HasPausedSince: true, RegularDue: 0 };
        if (StoredSchedule.IsRunning(record, now))
        {
            return;
        }

        // A snapshot is named by the second of its due time, and has all that was written before that.
        long soon = now - (now % 1000) + 1000;
        if (record.Due > soon)
        {
            (record.RegularDue, record.Due) = (Math.Max(record.RegularDue, record.Due), soon);
        }
        else if (rests)
        {
            record.RegularDue = new ScheduleTiming(record.Schedule).After(record.Due);
        }

        record.ActAt = Math.Min(record.ActAt, Math.Max(record.Due, now));
    }

    private static void ForgetTries(ScheduleRecord record)
    {
        (record.Sweep, record.MissedFrom, record.FailedRounds) = (null, 0, 0);
        record.Schedule.ClearError();
    }
}
