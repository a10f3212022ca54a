using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Cli.Jobs;
using Storage.Cli.Volumes;
using Storage.Contracts;
using Storage.Services;

namespace Storage.Cli.Backups;

/// <summary>The commands that restore backups, whose work is a job.</summary>
internal static class RestoreCommands
{
    /// <summary><c>volume restore</c>.</summary>
    public static Verb OfVolume()
    {
        var verb = new Verb(
            "restore",
            "Makes a volume of a backup, or writes a backup over its volume. Nobody can open it before it is whole.",
            "storage volume restore vm1 vm1-new",
            "storage volume restore vm1@2026-12-24 vm1-old",
            "storage volume restore vm1@2026-12-24 --in-place"
        );
        var backup = verb.Argument<string>(
            "VOLUME[@TIME]",
            "The volume's newest backup, or the newest one not after a time (UTC unless it says otherwise)."
        );
        var name = verb.Argument<string>(
            "NEW",
            "The volume to make; NAME, or POOL/NAME for another pool than 'volumes'. With --in-place, the volume "
                + "to write over, if it has another name than the backup.",
            byDefault: _ => ""
        );
        var inPlace = verb.Takes(InPlace());
        var serial = verb.Takes(VolumeSetCommand.Serial());
        var identifiers = verb.Option<string?>(
            "--identifiers",
            "Whether the volume gets the original's UUID, serial number and WWN. By default it does under the "
                + "original's name, unless the original still exists outside the trash.",
            "keep|new|UUID"
        );
        verb.Add(JobCalls.Detach);
        return verb.WithBucket()
            .Does(
                (run, cancellation) =>
                {
                    var request = new RestoreBackupRequest
                    {
                        Target = BackupOptions.Target(run),
                        Backup = run.Get(backup),
                        Volume = run.Get(name),
                        Exclusive = true,
                        InPlace = run.Get(inPlace),
                        Serial = run.Get(serial) ?? "",
                        Identifiers = run.Get(identifiers) ?? "",
                    };
                    return request.InPlace ? OverwriteAsync(run, request, cancellation)
                        : request.Volume.Length > 0 ? MakeAsync(run, request, cancellation)
                        : throw new OperatorException(
                            "name the new volume too, or add --in-place to write over the one that exists."
                        );
                }
            );
    }

    /// <summary><c>volume group restore</c>.</summary>
    public static Verb OfGroup()
    {
        var verb = new Verb(
            "restore",
            "Writes one backup of a group over all of its volumes. None can be opened before all are whole.",
            "storage volume group restore db --in-place --bucket backups"
        );
        var backup = verb.Argument<string>(
            "GROUP[@TIME]",
            "The group's newest backup, or the newest one not after a time (UTC unless it says otherwise)."
        );
        var inPlace = verb.Takes(InPlace());
        verb.Add(JobCalls.Detach);
        inPlace.Required = true;
        return verb.WithBucket()
            .Does(
                (run, cancellation) =>
                {
                    var request = new RestoreBackupRequest
                    {
                        Target = BackupOptions.Target(run),
                        Backup = run.Get(backup),
                        InPlace = run.Get(inPlace),
                        Group = true,
                    };
                    return request.InPlace
                        ? OverwriteAsync(run, request, cancellation)
                        : throw new OperatorException("a group is restored only with --in-place.");
                }
            );
    }

    private static Option<bool> InPlace() =>
        new("--in-place")
        {
            Description = "Write over the volume that exists, after a snapshot of it. Stop its guest first.",
        };

    private static async Task MakeAsync(Invocation run, RestoreBackupRequest request, CancellationToken cancellation)
    {
        DirectBucket? bucket = BackupJobCommands.Bucket(run);
        string wanted = VolumeOutput.Shown(request.Volume);
        string from = request.Backup;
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

    private static async Task OverwriteAsync(
        Invocation run,
        RestoreBackupRequest request,
        CancellationToken cancellation
    )
    {
        DirectBucket? bucket = BackupJobCommands.Bucket(run);
        Job? job = await run.RunJobAsync(
            "restoring",
            services => new InPlaceRestoreJob(services.Context) { Bucket = bucket },
            request,
            cancellation
        );
        if (job is not null)
        {
            // The record of a job that another process has run lacks a result that is very large.
            RestoredVolumes result = job.Restored ?? new();
            run.Print(result, console =>
            {
                foreach (RestoredVolume one in result.Volumes)
                {
                    console.WriteLine($"volume {one.Volume} is what {one.Backup} was");
                    console.WriteLine($"  snapshot {one.Snapshot} has what it held before");
                }
            });
        }
    }
}
