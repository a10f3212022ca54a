using System.CommandLine;
using System.Globalization;
using Spectre.Console;
using Storage.Cli.Backups;
using Storage.Cli.Commands;
using Storage.Cli.Volumes;
using Storage.Contracts;
using Storage.Services;

namespace Storage.Cli.Jobs;

/// <summary><c>schedule</c>: snapshots and backups at regular times.</summary>
internal static class ScheduleCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "schedule",
            "Snapshots and backups that gateways make at regular times.",
            Create(),
            List(),
            ScheduleChangeCommands.Set(),
            ScheduleChangeCommands.Pause(),
            ScheduleChangeCommands.Resume(),
            ScheduleChangeCommands.Run(),
            Remove()
        );

    /// <summary>Says what a schedule does, and when next.</summary>
    internal static string Sentence(Schedule schedule) =>
        $"schedule {schedule.Name}: a {What(schedule)} {(schedule.HasCron ? "by" : "every")} {Every(schedule)}, "
        + (
            schedule.HasPausedSince ? $"paused until 'storage schedule resume {ShellWord.Quote(schedule.Name)}'"
            : schedule.Running ? "and one is under way"
            : $"next at {schedule.NextRun}{OnItsClocks(schedule)}"
        );

    private static Verb Create()
    {
        var verb = new Verb(
            "create",
            "Creates a schedule. The options --keep-… say which of its snapshots, or which backups, stay.",
            "storage schedule create vm1-hourly --volume vm1 --every 1h --keep-last 24 --keep-daily 7",
            "storage schedule create db-nightly --group db --target offsite --every 1d --at 02:30 --keep-daily 14",
            "storage schedule create nightly --pool volumes --target offsite --every 1d --keep-daily 14 --freeze",
            "storage schedule create sundays --volume vm1 --cron '0 2 * * SUN' --time-zone Europe/Berlin --keep-last 8"
        );
        var name = verb.Argument<string>(
            "NAME",
            "The schedule's name; it lies beside its volume or group, or in its pool or namespace."
        );
        var volume = verb.Option<string?>("--volume", "The volume.", "VOLUME");
        var group = verb.Option<string?>("--group", "Or a group of volumes.", "GROUP");
        var pool = verb.Option<string?>(
            "--pool",
            "Or all volumes of a pool and of its namespaces, also future ones.",
            "POOL"
        );
        var inside = verb.Option<string?>(
            "--namespace",
            "Or all volumes of a namespace, also future ones.",
            "POOL/NAMESPACE"
        );
        var target = verb.Option<string?>(
            "--target",
            "Make backups in this backup target. Without it the schedule takes snapshots.",
            "NAME"
        );
        var every = verb.Option<string?>(
            "--every",
            "The time between two runs, such as 15m, 6h or 1d; at least a minute.",
            "TIME"
        );
        var cron = verb.Option<string?>(
            "--cron",
            "In place of --every: a cron line, such as '0 2 * * SUN' or @daily.",
            "LINE"
        );
        var at = verb.Option<string?>(
            "--at",
            "Count the runs from this time of day. Without it the first run is due at once.",
            "HH:MM"
        );
        var replace = verb.Option<bool>("--replace", "Change the schedule if it exists.");
        return verb.WithRetention()
            .WithFreeze()
            .Does(
                async (run, cancellation) =>
                {
                    var request = new CreateScheduleRequest
                    {
                        Schedule = run.Get(name),
                        Volume = run.Get(volume) ?? "",
                        Group = run.Get(group) ?? "",
                        All = ScheduleService.PlaceOf(run.Get(pool), run.Get(inside)),
                        Target = run.Get(target) ?? "",
                        Cron = run.Get(cron) ?? "",
                        TimeZone = BackupOptions.Zone(run)?.Id ?? "",
                        At = run.Get(at) ?? "",
                        Keep = BackupOptions.Retention(run),
                        Replace = run.Get(replace),
                    };
                    (request.Freeze, request.RequireFreeze) = FreezeFlags.Read(run);
                    SetInterval(request, run.Get(every));
                    Schedule made = await run.CallAsync(
                        (services, caller) => services.Schedules.CreateAsync(request, caller, cancellation),
                        cancellation
                    );
                    run.Print(made, Sentence(made));
                }
            );
    }

    private static void SetInterval(CreateScheduleRequest request, string? every)
    {
        if ((every is null) == (request.Cron.Length == 0))
        {
            throw new OperatorException("say when the runs are due, with either --every or --cron.");
        }

        if (every is not null && CronLines.LooksLikeOne(every))
        {
            request.Cron = every;
        }
        else if (every is not null)
        {
            request.EverySeconds = (long)Durations.Parse(every, warn: ServiceCalls.Warn).TotalSeconds;
        }
    }

    // The weekday and the local time show best whether a line was read as it was meant.
    private static string OnItsClocks(Schedule schedule)
    {
        if (!schedule.HasCron && !schedule.HasTimeZone)
        {
            return "";
        }

        TimeZoneInfo zone = schedule.HasTimeZone ? TimeZones.Find(schedule.TimeZone) : TimeZoneInfo.Utc;
        DateTimeOffset next = TimeZoneInfo.ConvertTime(Dates.ParseMoment(schedule.NextRun, ServiceCalls.Warn), zone);
        return string.Create(CultureInfo.InvariantCulture, $" ({next:dddd, d MMMM, HH:mm} in {zone.Id})");
    }

    private static Verb List()
    {
        var verb = new Verb("ls", "The schedules, and how their last runs went.", "storage schedule ls");
        var place = verb.Takes(JobCommands.Place());
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new ListSchedulesRequest { PageSize = Pages.Largest };
                (request.Pool, request.Namespace) = JobCommands.SplitPlace(run.Get(place));
                List<Schedule> schedules = await run.ListAllAsync(
                    (services, caller, token) =>
                        services.Schedules.ListAsync(new(request) { PageToken = token }, caller, cancellation),
                    page => page.Schedules,
                    page => page.NextPageToken,
                    cancellation
                );
                run.Print(schedules, console => console.Write(TableOf(schedules)));
            }
        );
    }

    private static Verb Remove()
    {
        var verb = new Verb(
            "rm",
            "Removes a schedule. Its snapshots and backups stay.",
            "storage schedule rm vm1-hourly"
        );
        var name = verb.Argument<string>("SCHEDULE", "The schedule, as 'storage schedule ls' names it.");
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new RemoveScheduleRequest { Schedule = run.Get(name), MustExist = true };
                await run.CallAsync(
                    (services, caller) => services.Schedules.RemoveAsync(request, caller, cancellation),
                    cancellation
                );
                VolumeOutput.Say(run, $"schedule {request.Schedule} removed");
            }
        );
    }

    private static Table TableOf(IEnumerable<Schedule> schedules)
    {
        Table table = Terminal.Table("NAME", "WHAT", ">EVERY", "KEEPS", "LAST", "NEXT", ">MISSED", "STATE");
        foreach (Schedule one in schedules)
        {
            string state =
                ScheduleText.State(one)
                + (one.HasError ? $"{(one.HasPausedSince ? "; last try" : "")}: {one.Error}" : "")
                + (one.HasNotFrozen ? $"; not frozen: {one.NotFrozen}" : "");
            table.Row(
                one.Name,
                What(one),
                Every(one),
                ScheduleText.Keeps(one),
                one.LastRun,
                one.HasPausedSince || one.Running ? "" : one.NextRun,
                one.MissedRuns,
                state
            );
        }

        return table;
    }

    private static string What(Schedule schedule) =>
        $"{(schedule.Freeze ? "frozen " : "")}{schedule.Kind} of "
        + (
            schedule.HasAll ? $"each volume in {schedule.All}"
            : schedule.HasGroup ? $"group {schedule.Group}"
            : schedule.Volume
        )
        + (schedule.HasTarget ? $" to {schedule.Target}" : "");

    private static string Every(Schedule schedule) =>
        (schedule.HasCron ? $"'{schedule.Cron}'" : ScheduleText.Interval(schedule))
        + (schedule.HasAt && schedule.HasTimeZone ? $" from {schedule.At}" : "")
        + (schedule.HasTimeZone ? $" in {schedule.TimeZone}" : "");
}
