using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Cli.Jobs;
using Storage.Cli.Volumes;
using Storage.Contracts;
using Storage.Services;
using Progress = Storage.Cli.Commands.Progress;

namespace Storage.Cli.Backups;

/// <summary>The commands that make backups, whose work is a job.</summary>
internal static class BackupJobCommands
{
    /// <summary><c>volume backup create</c>.</summary>
    public static Verb Create()
    {
        var verb = new Verb(
            "create",
            "Backs volumes up, while guests go on. If it is interrupted, repeat it: it sends only what is missing.",
            "storage volume backup create vm1 --bucket backups",
            "storage volume backup create --all volumes --keep-daily 7 --keep-weekly 5"
        );
        var names = verb.Argument<string[]>(
            "VOLUME",
            "Volumes: NAME, or POOL/NAME for another pool than 'volumes'. VOLUME@SNAPSHOT backs that one up.",
            byDefault: _ => []
        );
        var all = verb.Option<string?>("--all", "All volumes of a pool, or of a POOL/NAMESPACE.", "POOL");
        verb.Add(JobCalls.Detach);
        return verb.WithBucket()
            .WithRetention()
            .WithFreeze()
            .Does(
                (run, cancellation) =>
                    BackUpAsync(run, new() { Volumes = { run.Get(names) }, All = run.Get(all) ?? "" }, cancellation)
            );
    }

    /// <summary><c>volume group backup</c>.</summary>
    public static Verb OfGroup(Argument<string> name)
    {
        var verb = new Verb(
            "backup",
            "Backs a group's volumes up as they are at one instant. 'volume group restore' brings them back.",
            "storage volume group backup db --bucket backups --keep-daily 7"
        )
        {
            name,
            JobCalls.Detach,
        };
        return verb.WithBucket()
            .WithRetention()
            .WithFreeze()
            .Does((run, cancellation) => BackUpAsync(run, new() { Group = run.Get(name) }, cancellation));
    }

    /// <summary>The bucket that a command names in place of a target; null if it names a target.</summary>
    public static DirectBucket? Bucket(Invocation run) =>
        run.Get(JobCalls.Detach) && BackupOptions.Target(run).Length == 0
            ? throw new OperatorException(
                "--detach needs --target, because gateways have only the keys of targets: see 'storage volume backup "
                    + "target add'."
            )
            : BackupOptions.Bucket(run);

    private static async Task BackUpAsync(Invocation run, CreateBackupRequest request, CancellationToken cancellation)
    {
        DirectBucket? bucket = Bucket(run);
        (request.Target, request.Keep) = (BackupOptions.Target(run), BackupOptions.Retention(run));
        (request.Freeze, request.RequireFreeze) = FreezeFlags.Read(run);
        var made = new List<Contracts.Backup>();
        Job? job = null;
        try
        {
            job = await run.RunJobAsync(
                "backing up",
                services => new BackupJob(services.Context) { Bucket = bucket, Made = Show },
                request,
                cancellation
            );

            // Another process may have run the job.
            foreach (Contracts.Backup backup in job?.Backup.Backups.Except(made).ToArray() ?? [])
            {
                Show(backup);
            }
        }
        finally
        {
            // The backups that were made are shown even if others have failed.
            if (run.Json && (job is not null || made.Count > 0))
            {
                run.Print(made, static _ => { });
            }
        }

        void Show(Contracts.Backup backup)
        {
            made.Add(backup);
            if (!run.Json)
            {
                Progress.ClearLine();
                run.Out.WriteLine(
                    $"{backup.Name}: {Amount.Bytes(backup.ReadBytes)} read, {Amount.Bytes(backup.AddedBytes)} added"
                        + FreezeFlags.Note(backup.Freeze)
                );
            }
        }
    }
}
