using Storage.Coding;
using Storage.Contracts;
using Storage.Services;

namespace Storage.Dashboard;

/// <summary>The buttons for schedules. Each calls one method of the service, in the user's name.</summary>
internal static class ScheduleButtons
{
    private const string Rules =
        "--keep-last={last}? --keep-hourly={hourly}? --keep-daily={daily}? --keep-weekly={weekly}? "
        + "--keep-monthly={monthly}?";

    public static IReadOnlyList<Button> All { get; } =
    [
        new(
            "schedule create",
            Privilege.Volumes,
            "{name} --volume={volume}? --group={group}? --pool={pool}? --namespace={namespace}? "
                + "--target={target}? --every={every} --at={at}? "
                + "--time-zone={zone}? "
                + Rules
                + " --freeze? --require-freeze?",
            CreateAsync
        ),
        new(
            "schedule set",
            Privilege.Volumes,
            "{schedule} --every={every} --at={at|none} --time-zone={zone|UTC} "
                + Rules
                + " --freeze={freeze}? --require-freeze={require}?",
            SetAsync
        ),
        new("schedule pause", Privilege.Volumes, "{schedule}", async run =>
        {
            Schedule paused = await UpdateAsync(run, new() { Paused = true });
            return $"schedule {paused.Name} takes and removes nothing until you resume it";
        }),
        new("schedule resume", Privilege.Volumes, "{schedule}", async run =>
            Next(await UpdateAsync(run, new() { Paused = false }))
        ),
        new("schedule run", Privilege.Volumes, "{schedule}", async run =>
        {
            var request = new RunScheduleRequest { Schedule = run.Subject };
            Schedule due = await run.CallAsync(all => all.Schedules.RunAsync(request, run.Caller, default));
            return ScheduleText.AfterAsking(due);
        }),
        new("schedule rm", Privilege.Volumes, "!{schedule}", async run =>
        {
            var request = new RemoveScheduleRequest { Schedule = run.Subject, MustExist = true };
            await run.CallAsync(all => all.Schedules.RemoveAsync(request, run.Caller, default));
            return $"schedule {run.Subject} removed; its snapshots and backups stay";
        }),
    ];

    private static async Task<string> CreateAsync(ChangeRun run)
    {
        Change form = run.Change;
        string every = form.Option("every");
        bool isCron = CronLines.LooksLikeOne(every);
        var keep = new BackupRetention
        {
            Last = form.FindCount("keep-last", "runs") ?? 0,
            Hourly = form.FindCount("keep-hourly", "hours") ?? 0,
            Daily = form.FindCount("keep-daily", "days") ?? 0,
            Weekly = form.FindCount("keep-weekly", "weeks") ?? 0,
            Monthly = form.FindCount("keep-monthly", "months") ?? 0,
        };
        var request = new CreateScheduleRequest
        {
            Schedule = run.Subject,
            Volume = form.FindOption("volume") ?? "",
            Group = form.FindOption("group") ?? "",
            All = ScheduleService.PlaceOf(form.FindOption("pool"), form.FindOption("namespace")),
            Target = form.FindOption("target") ?? "",
            Cron = isCron ? every : "",
            EverySeconds = isCron ? 0 : (long)Durations.Parse(every, warn: run.Caller.Warn).TotalSeconds,
            At = form.FindOption("at") ?? "",
            TimeZone = form.FindOption("time-zone") ?? "",
            Keep = keep,
            Freeze = form.Has("freeze"),
            RequireFreeze = form.Has("require-freeze"),
        };
        return Next(await run.CallAsync(all => all.Schedules.CreateAsync(request, run.Caller, default)));
    }

    private static async Task<string> SetAsync(ChangeRun run)
    {
        Change form = run.Change;
        var request = new UpdateScheduleRequest
        {
            At = form.Option("at") is var at && at != "none" ? at : "",
            TimeZone = form.Option("time-zone"),
        };
        ScheduleText.SetEvery(request, form.Option("every"), run.Caller.Warn);
        Count("keep-last", "runs", count => request.KeepLast = count);
        Count("keep-hourly", "hours", count => request.KeepHourly = count);
        Count("keep-daily", "days", count => request.KeepDaily = count);
        Count("keep-weekly", "weeks", count => request.KeepWeekly = count);
        Count("keep-monthly", "months", count => request.KeepMonthly = count);
        if (form.FindOption("freeze") is { } freeze)
        {
            request.Freeze = freeze == "true";
        }

        if (form.FindOption("require-freeze") is { } require)
        {
            request.RequireFreeze = require == "true";
        }

        Schedule now = await UpdateAsync(run, request);
        return $"{Next(now)}, and keeps {ScheduleText.Keeps(now)}";

        void Count(string option, string units, Action<int> set)
        {
            if (form.FindCount(option, units) is { } count)
            {
                set(count);
            }
        }
    }

    private static Task<Schedule> UpdateAsync(ChangeRun run, UpdateScheduleRequest request) =>
        run.CallAsync(all => all.Schedules.UpdateAsync(new(request) { Schedule = run.Subject }, run.Caller, default));

    private static string Next(Schedule schedule) =>
        schedule.HasPausedSince
            ? $"schedule {schedule.Name} stays paused"
            : $"schedule {schedule.Name} takes its next {schedule.Kind} at {schedule.NextRun}";
}
