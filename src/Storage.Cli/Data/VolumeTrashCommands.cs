using System.CommandLine;
using Spectre.Console;
using Storage.Block;
using Storage.Cli.Commands;
using Storage.Volumes;

namespace Storage.Cli.Data;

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
        new("VOLUME") { Description = "The name that it had, or its id; POOL/NAME for another pool than 'volumes'." };

    private static Option<string> Pool() =>
        new("--pool") { Description = "The pool.", DefaultValueFactory = _ => VolumeName.DefaultPool };

    private static Verb List()
    {
        Option<string> pool = Pool();
        return new Verb("ls", "What is in the trash.", "storage volume trash ls") { pool }.Does(
            (run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async volumes =>
                {
                    IReadOnlyList<TrashedVolume> all = await volumes
                        .Trash.ListTrashAsync(run.Get(pool)!, cancellation)
                        .ConfigureAwait(false);
                    if (run.Json)
                    {
                        Console.Out.WriteLine(
                            MessageJson.Write(writer =>
                            {
                                writer.WriteStartArray();
                                foreach (TrashedVolume volume in all)
                                {
                                    writer.WriteStartObject();
                                    VolumeCommands.WriteName(writer, volume.Name);
                                    writer.WriteString("id", volume.Id);
                                    writer.WriteString("removed", Time(volume.Removed));
                                    writer.WriteString("expires", Time(volume.Expires));
                                    writer.WriteEndObject();
                                }

                                writer.WriteEndArray();
                            })
                        );
                        return;
                    }

                    var table = new LongTable("NAME", "ID", "REMOVED", "EXPIRES");
                    foreach (TrashedVolume volume in all)
                    {
                        table.Row(volume.Name.ToString(), volume.Id, Time(volume.Removed), Time(volume.Expires));
                    }

                    table.Print(run.Out);
                })
        );
    }

    private static Verb Restore()
    {
        Argument<string> name = Name();
        var target = new Option<string?>("--as") { Description = "Another name for it, if its own is taken." };
        return new Verb(
            "restore",
            "Brings a removed volume back.",
            "storage volume trash restore vm1",
            "storage volume trash restore vm1 --as vm1-old"
        )
        {
            name,
            target,
        }.Does((run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async volumes =>
                {
                    VolumeName wanted = VolumeName.Parse(run.Get(name));
                    TrashedVolume found = await FindAsync(volumes, wanted, cancellation).ConfigureAwait(false);
                    VolumeName? other = run.Get(target) is { } text ? found.Name.ParseBeside(text) : null;
                    VolumeInfo info = await volumes
                        .Trash.RestoreAsync(found, other, cancellation)
                        .ConfigureAwait(false);
                    VolumeCommands.Print(run, info, $"volume {info.Name} is back");
                }));
    }

    private static Verb Purge()
    {
        var name = new Argument<string?>("VOLUME")
        {
            Description = "One volume, whether it has expired or not. None: all that have expired.",
            Arity = ArgumentArity.ZeroOrOne,
        };
        var pool = new Option<string?>("--pool")
        {
            Description = "The pool. Default: 'volumes' for a named volume, else all pools of volumes.",
        };
        return new Verb(
            "purge",
            "Removes volumes for good and frees their space.",
            "storage volume trash purge",
            "storage volume trash purge vm1"
        )
        {
            name,
            pool,
        }.Does((run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async volumes =>
                {
                    IReadOnlyList<TrashedVolume> gone;
                    var failures = new List<string>();
                    if (run.Get(name) is { } text)
                    {
                        VolumeName wanted = InPool(text, run.Get(pool));
                        gone = [await FindAsync(volumes, wanted, cancellation).ConfigureAwait(false)];
                        using var progress = new Progress($"removing {gone[0].Name}");
                        await volumes.Trash.PurgeAsync(gone[0], progress.Report, cancellation).ConfigureAwait(false);
                    }
                    else
                    {
                        using var progress = new Progress("removing what has expired");
                        gone = await volumes
                            .Trash.PurgeExpiredAsync(failures.Add, run.Get(pool), progress.Report, cancellation)
                            .ConfigureAwait(false);
                    }

                    if (!run.Json)
                    {
                        run.Out.WriteLine(
                            gone.Count == 1 ? $"volume {gone[0].Name} is gone" : $"{gone.Count} volumes are gone"
                        );
                    }

                    if (failures.Count > 0)
                    {
                        throw new OperatorException(string.Join("\nstorage: ", failures));
                    }
                }));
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

    private static async Task<TrashedVolume> FindAsync(
        VolumeStore volumes,
        VolumeName wanted,
        CancellationToken cancellation
    )
    {
        TrashedVolume[] found =
        [
            .. (await volumes.Trash.ListTrashAsync(wanted.Pool, cancellation).ConfigureAwait(false)).Where(volume =>
                volume.Id == wanted.Name || volume.Name == wanted
            ),
        ];
        return found.Length switch
        {
            1 => found[0],
            0 => throw new OperatorException($"no volume {wanted} in the trash; 'storage volume trash ls' shows it."),
            _ => throw new OperatorException(
                $"{found.Length} removed volumes were called {wanted}: name the one by its id "
                    + $"({string.Join(", ", found.Select(volume => volume.Id))})."
            ),
        };
    }

    private static string Time(DateTimeOffset time) => VolumeCommands.Time(time.ToUnixTimeMilliseconds());
}
