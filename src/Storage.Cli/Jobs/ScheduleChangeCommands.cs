using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Cli.Volumes;
using Storage.Contracts;
using Storage.Services;

namespace Storage.Cli.Jobs;

/// <summary>The commands that change a schedule that exists.</summary>
internal static class ScheduleChangeCommands
{
    public static Verb Set()
    {
        var verb = new Verb(
            "set",
            "Changes a schedule's times or rules. What you do not name stays as it is.",
            "storage schedule set vm1-hourly --every 30m --keep-last 48",
            "storage schedule set nightly --at 03:15 --time-zone Europe/Berlin --freeze false"
        );
        var name = verb.Takes(Name());
        List<Action<Invocation, UpdateScheduleRequest>> readers = [];
        Add<string>("--every", "TIME", "The time between two runs, such as 15m, 6h or 1d.", (to, every) =>
            ScheduleText.SetEvery(to, every, ServiceCalls.Warn)
        );
        Add<string>("--cron", "LINE", "In place of --every: a cron line.", (to, line) => to.Cron = line);
        Add<string>("--at", "HH:MM", "Count the runs from this time of day, or with 'none' from now.", (to, at) =>
            to.At = at == "none" ? "" : at
        );
        Add<string>("--time-zone", "ZONE", "The zone of its times and days.", (to, zone) => to.TimeZone = zone);
        Add<int>("--keep-last", "N", "Keep so many of the newest; 0 ends a rule.", (to, n) => to.KeepLast = n);
        Add<int>("--keep-hourly", "N", "Keep the newest of each of so many hours.", (to, n) => to.KeepHourly = n);
        Add<int>("--keep-daily", "N", "Keep the newest of each of so many days.", (to, n) => to.KeepDaily = n);
        Add<int>("--keep-weekly", "N", "Keep the newest of each of so many weeks.", (to, n) => to.KeepWeekly = n);
        Add<int>("--keep-monthly", "N", "Keep the newest of each of so many months.", (to, n) => to.KeepMonthly = n);
        Add<bool>("--freeze", null, "Freeze guests; 'false' ends that.", (to, isOn) => to.Freeze = isOn);
        Add<bool>("--require-freeze", null, "Fail if a guest was not frozen; 'false' ends that.", (to, isOn) =>
            to.RequireFreeze = isOn
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new UpdateScheduleRequest { Schedule = run.Get(name) };
                readers.ForEach(read => read(run, request));
                Schedule now = await UpdateAsync(run, request, cancellation);
                run.Print(now, $"{ScheduleCommands.Sentence(now)}; it keeps {ScheduleText.Keeps(now)}");
            }
        );

        void Add<T>(string flag, string? value, string help, Action<UpdateScheduleRequest, T> write)
        {
            var option = verb.Option<T>(flag, help, value);
            readers.Add(
                (run, request) =>
                {
                    if (run.Has(option))
                    {
                        write(request, run.Get(option)!);
                    }
                }
            );
        }
    }

    public static Verb Pause() =>
        Switch("pause", "Lets a schedule's due times pass without a run. Nothing is removed meanwhile.", true);

    public static Verb Resume() => Switch("resume", "Lets a paused schedule run again at its next due time.", false);

    public static Verb Run()
    {
        var verb = new Verb(
            "run",
            "Has a gateway run a schedule now, even a paused one. Its regular times stay.",
            "storage schedule run nightly"
        );
        var name = verb.Takes(Name());
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new RunScheduleRequest { Schedule = run.Get(name) };
                Schedule now = await run.CallAsync(
                    (services, caller) => services.Schedules.RunAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(now, $"{ScheduleText.AfterAsking(now)}; 'storage schedule ls' shows how it goes");
            }
        );
    }

    private static Argument<string> Name() =>
        new("SCHEDULE") { Description = "The schedule, as 'storage schedule ls' names it." };

    private static Verb Switch(string word, string help, bool pauses)
    {
        var verb = new Verb(word, help, $"storage schedule {word} nightly");
        var name = verb.Takes(Name());
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new UpdateScheduleRequest { Schedule = run.Get(name), Paused = pauses };
                Schedule now = await UpdateAsync(run, request, cancellation);
                run.Print(now, ScheduleCommands.Sentence(now));
            }
        );
    }

    private static Task<Schedule> UpdateAsync(
        Invocation run,
        UpdateScheduleRequest request,
        CancellationToken cancellation
    ) =>
        run.CallAsync(
            (services, caller) => services.Schedules.UpdateAsync(request, caller, cancellation),
            cancellation
        );
}
