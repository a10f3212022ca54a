using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Contracts;
using Storage.Services;
using Progress = Storage.Cli.Commands.Progress;

namespace Storage.Cli.Backups;

/// <summary><c>volume backup</c>: the backups in a bucket of any S3 store.</summary>
internal static class VolumeBackupCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "backup",
            "Backups of volumes in a bucket of any S3 store: only what has changed, each content once.",
            BackupJobCommands.Create(),
            List(),
            Verify(),
            Remove(),
            Prune(),
            BackupTargetCommands.Build()
        );

    private static Verb List()
    {
        var verb = new Verb(
            "ls",
            "The backups in a bucket.",
            "storage volume backup ls",
            "storage volume backup ls vm1"
        );
        var volume = verb.Argument<string?>("VOLUME", "Only this volume's.", byDefault: _ => null);
        return verb.WithBucket().Does(RunAsync);

        async Task<int> RunAsync(Invocation run, CancellationToken cancellation)
        {
            var request = new ListBackupsRequest
            {
                Target = BackupOptions.Target(run),
                Volume = run.Get(volume) ?? "",
                PageSize = 1000,
            };
            ListBackupsReply all = await CallAsync(run, null, ListAllAsync, cancellation);
            foreach (BackupCheck damaged in all.Damaged)
            {
                ServiceCalls.Warn($"{damaged.Volume}@{damaged.Time} is damaged: {damaged.Problem}");
            }

            Contracts.Backup[] backups = [.. all.Backups.OrderBy(backup => backup.Time, StringComparer.Ordinal)];
            run.Print(backups, console => console.Write(Table(backups)));
            return all.Damaged.Count == 0 ? 0 : Verb.Failure;

            async Task<ListBackupsReply> ListAllAsync(BackupService service, Caller caller)
            {
                var pages = new ListBackupsReply();
                do
                {
                    ListBackupsReply page = await service.ListAsync(request, caller, cancellation);
                    pages.MergeFrom(page);
                    request.PageToken = page.NextPageToken;
                } while (request.PageToken.Length > 0);
                return pages;
            }
        }
    }

    private static Table Table(Contracts.Backup[] backups)
    {
        string[] columns = ["BACKUP", ">SIZE", ">READ", ">ADDED", "CLAIM", "FILE SYSTEM"];
        int count = backups.Any(backup => InheritedNotes.UseOf(backup.Notes) != ("", "")) ? columns.Length : 4;
        Table table = Terminal.Table([.. columns[..count], "FROZEN"]);
        foreach (Contracts.Backup backup in backups)
        {
            (string claim, string fileSystem) = InheritedNotes.UseOf(backup.Notes);
            object[] cells =
            [
                backup.Name,
                Amount.Bytes(backup.Size),
                Amount.Bytes(backup.ReadBytes),
                Amount.Bytes(backup.AddedBytes),
                claim,
                fileSystem,
            ];
            table.Row([.. cells[..count], FreezeResults.InWords(backup.Freeze)]);
        }

        return table;
    }

    private static Verb Verify()
    {
        var verb = new Verb(
            "verify",
            "Reads backups back and compares their content with what it was.",
            "storage volume backup verify",
            "storage volume backup verify vm1"
        );
        var names = verb.Argument<string[]>(
            "BACKUP",
            "VOLUME for its newest backup, or VOLUME@TIME; all backups without.",
            byDefault: _ => []
        );
        return verb.WithBucket().Does(RunAsync);

        async Task<int> RunAsync(Invocation run, CancellationToken cancellation)
        {
            var request = new VerifyBackupsRequest { Target = BackupOptions.Target(run), Backups = { run.Get(names) } };
            VerifyBackupsReply reply = await CallAsync(
                run,
                "verifying backups",
                (service, caller) => service.VerifyAsync(request, caller, cancellation),
                cancellation
            );
            BackupCheck[] damaged = [.. reply.Checks.Where(check => !check.Whole)];
            run.Print(reply.Checks, console =>
            {
                foreach (BackupCheck check in damaged)
                {
                    console.WriteLine($"{check.Volume}@{check.Time} is damaged: {check.Problem}");
                }

                console.WriteLine(
                    $"{reply.Checks.Count - damaged.Length} of {reply.Checks.Count} backups are whole; "
                        + $"{Amount.Bytes(reply.ComparedBytes)} compared"
                );
            });
            if (damaged.Length == 0)
            {
                return 0;
            }

            ServiceCalls.Warn(
                reply.HasNotNoted
                    ? "the next backups cannot heal this, because it cannot be noted in the bucket "
                        + $"({reply.NotNoted}): verify again with keys that may write"
                    : "back the volumes up again: that writes the damaged parts anew, as far as the volumes still "
                        + "have them"
            );
            return Verb.Failure;
        }
    }

    private static Verb Remove()
    {
        var verb = new Verb(
            "rm",
            "Removes backups, and frees what only they need.",
            "storage volume backup rm vm1@2026-12-24T20:50:00Z"
        );
        var names = verb.Argument<string[]>(
            "VOLUME@TIME",
            "Backups, as 'volume backup ls' shows them.",
            ArgumentArity.OneOrMore
        );
        return verb.WithBucket().Does(RunAsync);

        Task RunAsync(Invocation run, CancellationToken cancellation)
        {
            var request = new RemoveBackupsRequest
            {
                Target = BackupOptions.Target(run),
                Backups = { run.Get(names) },
                MustExist = true,
            };
            return CallAsync(
                run,
                null,
                (service, caller) => service.RemoveAsync(request, caller, cancellation),
                cancellation
            );
        }
    }

    private static Verb Prune()
    {
        return new Verb(
            "prune",
            "Removes backups that no rule keeps, and frees what only they need. Of each volume the newest backup "
                + "always stays.",
            "storage volume backup prune --keep-daily 7 --keep-weekly 5 --keep-monthly 12"
        )
            .WithBucket()
            .WithRetention()
            .Does(RunAsync);

        static Task RunAsync(Invocation run, CancellationToken cancellation)
        {
            var request = new PruneBackupsRequest
            {
                Target = BackupOptions.Target(run),
                Keep = BackupOptions.Retention(run),
            };
            return CallAsync(
                run,
                null,
                (service, caller) => service.PruneAsync(request, caller, cancellation),
                cancellation
            );
        }
    }

    // With a bucket of its own, a command works without a cluster.
    private static async Task<T> CallAsync<T>(
        Invocation run,
        string? label,
        Func<BackupService, Caller, Task<T>> call,
        CancellationToken cancellation
    )
    {
        if (BackupOptions.Bucket(run) is not { } bucket)
        {
            return await run.CallAsync(label, (services, caller) => call(services.Backups, caller), cancellation);
        }

        using Progress? progress = label is null ? null : new Progress(label);
        return await call(
            new BackupService(bucket),
            Caller.Self with
            {
                Warn = ServiceCalls.Warn,
                Progress = done => progress?.Report(done),
            }
        );
    }
}
