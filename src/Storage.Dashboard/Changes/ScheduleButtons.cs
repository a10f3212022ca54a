using Storage.Coding;
using Storage.Contracts;
using Storage.Services;

namespace Storage.Dashboard;

/// <summary>The buttons for schedules. Each calls one method of the service, in the user's name.</summary>
internal static class ScheduleButtons
{
    public static IReadOnlyList<Button> All { get; } =
    [
        new(
            "schedule create",
            Privilege.Volumes,
            "{name} --volume={volume}? --group={group}? --pool={pool}? --namespace={namespace}? "
                + "--target={target}? --every={every} --at={at}? "
                + "--time-zone={zone}? --keep-last={last}? --keep-daily={daily}? --keep-weekly={weekly}? "
                + "--freeze? --require-freeze?",
            CreateAsync
        ),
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
            Daily = form.FindCount("keep-daily", "days") ?? 0,
            Weekly = form.FindCount("keep-weekly", "weeks") ?? 0,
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
        Schedule made = await run.CallAsync(all => all.Schedules.CreateAsync(request, run.Caller, default));
        return $"schedule {made.Name} takes its next {made.Kind} at {made.NextRun}";
    }
}
