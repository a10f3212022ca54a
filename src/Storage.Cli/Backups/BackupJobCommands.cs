using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Cli.Jobs;
using Storage.Cli.Volumes;
using Storage.Contracts;
using Storage.Services;
using Progress = Storage.Cli.Commands.Progress;

namespace Storage.Cli.Backups;

/// <summary>The commands that make and restore backups, whose work is a job.</summary>
internal static class BackupJobCommands
{
    /// <summary><c>volume backup create</c>.</summary>
    public static Verb Create()
    {
        var names = new Argument<string[]>("VOLUME")
        {
            Description =
                "Volumes: NAME, or POOL/NAME for another pool than 'volumes'. VOLUME@SNAPSHOT backs that one up.",
            DefaultValueFactory = _ => [],
        };
        var all = new Option<string?>("--all")
        {
            Description = "All volumes of a pool, or of a POOL/NAMESPACE.",
            HelpName = "POOL",
        };
        var verb = new Verb(
            "create",
            "Backs volumes up, while guests go on. If it is interrupted, repeat it: it sends only what is missing.",
            "storage volume backup create vm1 --bucket backups",
            "storage volume backup create --all volumes --keep-daily 7 --keep-weekly 5"
        )
        {
            names,
            all,
            JobCalls.Detach,
        };
        return verb.WithBucket()
            .WithRetention()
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
            "Backs a group's volumes up as they are at one instant. Restore each of them to the time that it prints.",
            "storage volume group backup db --bucket backups --keep-daily 7"
        )
        {
            name,
            JobCalls.Detach,
        };
        return verb.WithBucket()
            .WithRetention()
            .Does((run, cancellation) => BackUpAsync(run, new() { Group = run.Get(name) }, cancellation));
    }

    /// <summary><c>volume restore</c>.</summary>
    public static Verb Restore()
    {
        Argument<string> backup = new("VOLUME[@TIME]")
        {
            Description =
                "The volume's newest backup, or the newest one not after a time (UTC unless it says otherwise).",
        };
        Argument<string> name = new("NEW")
        {
            Description = "The volume to make; NAME, or POOL/NAME for another pool than 'volumes'.",
        };
        var verb = new Verb(
            "restore",
            "Makes a volume of a backup. Nobody can open it before it is whole.",
            "storage volume restore vm1 vm1-new",
            "storage volume restore vm1@2026-12-24 vm1-old"
        )
        {
            backup,
            name,
            JobCalls.Detach,
        };
        return verb.WithBucket().Does(RunAsync);

        async Task RunAsync(Invocation run, CancellationToken cancellation)
        {
            DirectBucket? bucket = Bucket(run);
            string wanted = VolumeOutput.Shown(run.Get(name));
            string from = run.Get(backup);
            var request = new RestoreBackupRequest
            {
                Target = BackupOptions.Target(run),
                Backup = from,
                Volume = run.Get(name),
                Exclusive = true,
            };
            Job? job = await run.RunJobAsync(
                $"restoring {wanted}",
                services => new RestoreJob(services.Context) { Bucket = bucket, Found = exact => from = exact },
                request,
                cancellation
            );
            if (job is not null)
            {
                run.Print(job.Volume, $"volume {wanted} is what {from} was");
            }
        }
    }

    private static DirectBucket? Bucket(Invocation run) =>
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
                );
            }
        }
    }
}
