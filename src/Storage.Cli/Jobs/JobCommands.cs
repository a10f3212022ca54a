using System.CommandLine;
using System.Globalization;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Contracts;
using Storage.Services;

namespace Storage.Cli.Jobs;

/// <summary><c>job</c>: the cluster's long work.</summary>
internal static class JobCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "job",
            "Long work on volumes, which goes on at a gateway when its command or its gateway dies.",
            List(),
            Info(),
            Watch(),
            NativeCommand.IsRunning ? null : Cancel() // it may run the rest of the job itself
        );

    /// <summary>The option that narrows a list to a pool or a namespace.</summary>
    public static Option<string?> Place() =>
        new("--pool") { Description = "Only those of POOL, or of POOL/NAMESPACE.", HelpName = "POOL" };

    /// <summary>Splits what was given for <see cref="Place"/>.</summary>
    public static (string Pool, string Namespace) SplitPlace(string? text) =>
        text?.Split('/', 2) switch
        {
            [string pool, string inside] => (pool, inside),
            _ => (text ?? "", ""),
        };

    private static Argument<string> Id() => new("JOB") { Description = "The job's id, as 'storage job ls' shows it." };

    private static Verb List()
    {
        var verb = new Verb("ls", "The jobs, oldest first.", "storage job ls", "storage job ls --active --json");
        var place = verb.Takes(Place());
        var active = verb.Option<bool>("--active", "Only the jobs that have not ended.");
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new ListJobsRequest { Active = run.Get(active), PageSize = Pages.Largest };
                (request.Pool, request.Namespace) = SplitPlace(run.Get(place));
                List<Job> listed = await run.ListAllAsync(
                    (services, caller, token) =>
                        services.Jobs.ListAsync(new(request) { PageToken = token }, caller, cancellation),
                    page => page.Jobs,
                    page => page.NextPageToken,
                    cancellation
                );
                Job[] jobs = [.. listed.OrderBy(job => job.Created, StringComparer.Ordinal)];
                Table table = Terminal.Table("JOB", "KIND", "WHAT", "STATE", ">DONE", ">LEFT", "CREATED", "RUNNER");
                foreach (Job job in jobs)
                {
                    table.Row(
                        job.Id,
                        job.Kind,
                        job.Description,
                        job.State + (job is { Done: false, Error: not null } ? ", retrying" : ""),
                        Share(job),
                        Left(job),
                        job.Created,
                        job.Runner
                    );
                }

                run.Print(jobs, console => console.Write(table));
                foreach (Job job in jobs)
                {
                    if (JobStates.ObstacleOf(job) is { } obstacle)
                    {
                        ServiceCalls.Warn($"job {job.Id}: {obstacle}");
                    }
                }
            }
        );
    }

    private static Verb Info()
    {
        var verb = new Verb("info", "Describes a job, with its error and its warnings.", "storage job info JOB");
        var id = verb.Takes(Id());
        return verb.Does(
            async (run, cancellation) =>
                Print(
                    run,
                    await run.CallAsync(
                        (services, caller) => services.Jobs.GetAsync(new() { Id = run.Get(id) }, caller, cancellation),
                        cancellation
                    )
                )
        );
    }

    private static Verb Watch()
    {
        var verb = new Verb(
            "watch",
            "Shows a job's progress until it ends, and fails if the job does. Ctrl-C leaves the job alone.",
            "storage job watch JOB"
        );
        var id = verb.Takes(Id());
        return verb.Does(
            async (run, cancellation) =>
            {
                Job ended = await run.CallAsync(
                    async (services, caller) =>
                    {
                        (Job? last, string shown) = (null, "");
                        await foreach (
                            Job job in services.Jobs.WatchAsync(new() { Id = run.Get(id) }, caller, cancellation)
                        )
                        {
                            last = job;
                            string line =
                                $"{job.State}, {Share(job)}"
                                + (job.Runner.Length > 0 ? $", at {job.Runner}" : "")
                                + (JobStates.ObstacleOf(job) is { } obstacle ? $"; {obstacle}" : "");
                            if (!job.Done && line != shown)
                            {
                                shown = line;
                                Console.Error.WriteLine(line + (job.HasSecondsLeft ? $"; {Left(job)} left" : ""));
                            }
                        }

                        return last!;
                    },
                    cancellation
                );
                run.Print(ended, $"job {ended.Id} ({ended.Kind} {ended.Description}): {ended.State}");
                ended.ThrowUnlessSucceeded();
            }
        );
    }

    private static Verb Cancel()
    {
        var verb = new Verb(
            "cancel",
            "Stops a job, and waits until it has ended. For a job that has failed, it ends the health warning.",
            "storage job cancel JOB"
        );
        var id = verb.Takes(Id());
        return verb.Does(
            async (run, cancellation) =>
                Print(
                    run,
                    await run.CallAsync(
                        (services, caller) =>
                            services.Jobs.CancelAsync(new() { Id = run.Get(id) }, caller, cancellation),
                        cancellation
                    )
                )
        );
    }

    private static void Print(Invocation run, Job job)
    {
        (string Name, string? Value)[] lines =
        [
            ("job", $"{job.Id}: {job.Kind} {job.Description}"),
            ("state", $"{job.State}, {Share(job)}" + (job.HasSecondsLeft ? $", {Left(job)} left" : "")),
            ("submitter", job.Submitter),
            ("runner", job.Runner + (job.Attempts > 1 ? $" (attempt {job.Attempts})" : "")),
            ("created", job.Created),
            ("ended", job.Ended),
            ("error", job.Error?.Message),
            .. job.Warnings.Select(warning => ("warning", (string?)warning)),
        ];
        run.Print(
            job,
            string.Join(
                '\n',
                lines.Where(line => !string.IsNullOrEmpty(line.Value)).Select(line => $"{line.Name, -10} {line.Value}")
            )
        );
    }

    private static string Share(Job job) =>
        string.Create(CultureInfo.InvariantCulture, $"{(int)(job.Progress * 100)} %");

    private static string Left(Job job) =>
        job.SecondsLeft switch
        {
            _ when !job.HasSecondsLeft => "",
            < 120 and long seconds => $"{seconds} s",
            < 7200 and long seconds => $"{seconds / 60} min",
            long seconds => $"{seconds / 3600} h",
        };
}
