using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Contracts;
using Storage.Services;
using VolumeName = Storage.Block.VolumeName;

namespace Storage.Cli.Volumes;

/// <summary><c>volume trash</c>: removed volumes, until they are purged.</summary>
internal static class VolumeTrashCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "trash",
            "Removed volumes. They take their space until they are purged.",
            List(),
            Restore(),
            Purge()
        );

    private static Argument<string> Name() =>
        new("VOLUME")
        {
            Description = "The name that it had, or its id; POOL/NAME or POOL/ID outside of the pool 'volumes'.",
        };

    private static Option<string> Pool() =>
        new("--pool") { Description = "The pool.", DefaultValueFactory = _ => VolumeName.DefaultPool };

    private static Verb List()
    {
        var verb = new Verb("ls", "What is in the trash.", "storage volume trash ls");
        var pool = verb.Takes(Pool());
        return verb.Does(
            async (run, cancellation) =>
            {
                List<TrashEntry> listed = await run.ListAllAsync(
                    (services, caller, token) =>
                        services.Trash.ListAsync(
                            new ListTrashRequest
                            {
                                Pool = run.Get(pool)!,
                                PageSize = Pages.Largest,
                                PageToken = token,
                            },
                            caller,
                            cancellation
                        ),
                    page => page.Volumes,
                    page => page.NextPageToken,
                    cancellation
                );
                TrashEntry[] all = [.. listed.OrderByDescending(one => one.RemovedUnixMs)];
                var table = new LongTable("NAME", "ID", "REMOVED", "EXPIRES");
                Array.ForEach(all, volume => table.Row(volume.FullName, volume.Id, volume.Removed, volume.Expires));
                run.Print(all, table.Print);
            }
        );
    }

    private static Verb Restore()
    {
        var verb = new Verb(
            "restore",
            "Brings a removed volume back.",
            "storage volume trash restore vm1",
            "storage volume trash restore vm1 --as vm1-old"
        );
        var name = verb.Takes(Name());
        var target = verb.Option<string?>("--as", "Another name for it, if its own is taken.");
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new RestoreFromTrashRequest
                {
                    Volume = run.Get(name),
                    NewName = run.Get(target) ?? "",
                    MustExist = true,
                };
                Volume volume = await run.CallAsync(
                    (services, caller) => services.Trash.RestoreAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(volume, $"volume {volume.FullName} is back");
            }
        );
    }

    private static Verb Purge()
    {
        var verb = new Verb(
            "purge",
            "Removes volumes for good and frees their space.",
            "storage volume trash purge",
            "storage volume trash purge vm1"
        );
        var name = verb.Argument<string?>(
            "VOLUME",
            "One volume, whether it has expired or not. None: all that have expired.",
            ArgumentArity.ZeroOrOne
        );
        var pool = verb.Option<string?>(
            "--pool",
            "The pool. Default: 'volumes' for a named volume, else all pools of volumes."
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                string? wanted = run.Get(name) switch
                {
                    null => null,
                    string text when CallerRights.IsIdentifier(text) => text,
                    string text => InPool(text, run.Get(pool)).ToString(),
                };
                PurgeResult result = await run.CallAsync(
                    $"removing {wanted ?? "what has expired"}",
                    (services, caller) =>
                        wanted is null
                            ? services.Trash.PurgeExpiredAsync(
                                new PurgeExpiredTrashRequest { Pool = run.Get(pool) ?? "" },
                                caller,
                                cancellation
                            )
                            : services.Trash.PurgeAsync(
                                new PurgeFromTrashRequest { Volume = wanted, MustExist = true },
                                caller,
                                cancellation
                            ),
                    cancellation
                );
                VolumeOutput.Say(
                    run,
                    result.Purged is [var only]
                        ? $"volume {only.FullName} is gone"
                        : $"{result.Purged.Count} volumes are gone"
                );
                VolumeOutput.ThrowIfAny(result.Failures);
            }
        );
    }

    /// <summary>Reads a volume's name, whose pool may be given by an option.</summary>
    /// <exception cref="OperatorException">The name says one pool, and the option another.</exception>
    internal static VolumeName InPool(string text, string? pool)
    {
        bool hasPool = text.Contains('/', StringComparison.Ordinal);
        var name = VolumeName.Parse(pool is null || hasPool ? text : $"{pool}/{text}");
        return pool is null || name.Pool == pool
            ? name
            : throw new OperatorException($"'{text}' is in pool {name.Pool}, but --pool says {pool}: leave one out.");
    }
}
