using System.CommandLine;
using System.Text.Json;
using Spectre.Console;
using Storage.Block;
using Storage.Cli.Commands;
using Storage.Cli.Sites;
using Storage.Volumes;

namespace Storage.Cli.Data;

/// <summary><c>volume group</c>: volumes whose snapshots show one instant.</summary>
internal static class VolumeGroupCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "group",
            "Groups of volumes, such as the disks of one guest: a snapshot shows all of them at one instant.",
            Create(),
            Add(),
            Remove(),
            List(),
            TakeSnapshot(),
            RollBack(),
            VolumeBackupCommands.OfGroup(Name())
        );

    private static Argument<string> Name() =>
        new("GROUP") { Description = "NAME, or POOL/NAME for another pool than 'volumes'." };

    private static Argument<string> SnapshotName() =>
        new("GROUP@SNAPSHOT") { Description = "NAME@SNAPSHOT, or POOL/NAME@SNAPSHOT." };

    private static Argument<string[]> Volumes(ArgumentArity arity, string description) =>
        new("VOLUME")
        {
            Description = description,
            Arity = arity,
            DefaultValueFactory = arity.MinimumNumberOfValues == 0 ? _ => [] : null,
        };

    private static VolumeName[] Parse(Invocation run, Argument<string[]> volumes) =>
        [.. run.Get(volumes).Select(VolumeName.Parse)];

    private static Verb Create()
    {
        Argument<string> name = Name();
        Argument<string[]> volumes = Volumes(ArgumentArity.ZeroOrMore, "Its volumes; they may be in several pools.");
        return new Verb("create", "Makes a group.", "storage volume group create db db-data db-log")
        {
            name,
            volumes,
        }.Does((run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async store =>
                {
                    VolumeGroup group = await store
                        .Groups.CreateGroupAsync(VolumeName.Parse(run.Get(name)), Parse(run, volumes), cancellation)
                        .ConfigureAwait(false);
                    await PrintAsync(run, store, group, cancellation).ConfigureAwait(false);
                }));
    }

    private static Verb Add()
    {
        Argument<string> name = Name();
        Argument<string[]> volumes = Volumes(ArgumentArity.OneOrMore, "Volumes that are to belong to it as well.");
        return new Verb("add", "Takes volumes into a group.", "storage volume group add db db-index")
        {
            name,
            volumes,
        }.Does((run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async store =>
                {
                    VolumeGroup group = await store
                        .Groups.ChangeGroupAsync(VolumeName.Parse(run.Get(name)), Parse(run, volumes), [], cancellation)
                        .ConfigureAwait(false);
                    await PrintAsync(run, store, group, cancellation).ConfigureAwait(false);
                }));
    }

    private static Verb Remove()
    {
        Argument<string> name = Name();
        Argument<string[]> volumes = Volumes(
            ArgumentArity.ZeroOrMore,
            "Volumes that are not to belong to it any more. None: the group itself goes."
        );
        return new Verb(
            "rm",
            "Takes volumes out of a group, or removes the group. Volumes and snapshots stay.",
            "storage volume group rm db db-index",
            "storage volume group rm db"
        )
        {
            name,
            volumes,
        }.Does((run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async store =>
                {
                    VolumeName group = VolumeName.Parse(run.Get(name));
                    VolumeName[] doomed = Parse(run, volumes);
                    await MirrorSession
                        .RefuseLeavingAsync(store.Client, group, doomed, cancellation)
                        .ConfigureAwait(false);
                    if (doomed.Length > 0)
                    {
                        VolumeGroup left = await store
                            .Groups.ChangeGroupAsync(group, [], doomed, cancellation)
                            .ConfigureAwait(false);
                        await PrintAsync(run, store, left, cancellation).ConfigureAwait(false);
                        return;
                    }

                    await store.Groups.RemoveGroupAsync(group, cancellation).ConfigureAwait(false);
                    if (!run.Json)
                    {
                        run.Out.WriteLine($"group {group} removed; its volumes are as before");
                    }
                }));
    }

    private static Verb List()
    {
        var pool = new Argument<string>("POOL")
        {
            Description = "The pool.",
            DefaultValueFactory = _ => VolumeName.DefaultPool,
        };
        return new Verb("ls", "The groups of a pool, with their volumes and snapshots.", "storage volume group ls")
        {
            pool,
        }.Does((run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async store =>
                {
                    var groups = new List<(VolumeGroup Group, IReadOnlyList<VolumeInfo> Volumes)>();
                    foreach (
                        VolumeGroup group in await store
                            .Groups.ListGroupsAsync(run.Get(pool), cancellation)
                            .ConfigureAwait(false)
                    )
                    {
                        groups.Add(
                            (group, await store.Groups.ReadGroupAsync(group, cancellation).ConfigureAwait(false))
                        );
                    }

                    if (run.Json)
                    {
                        Console.Out.WriteLine(
                            MessageJson.Write(writer =>
                            {
                                writer.WriteStartArray();
                                groups.ForEach(entry => Write(writer, entry.Group, entry.Volumes));
                                writer.WriteEndArray();
                            })
                        );
                        return;
                    }

                    Table table = Terminal.Table("NAME", "VOLUMES", "SNAPSHOTS");
                    foreach ((VolumeGroup group, IReadOnlyList<VolumeInfo> volumes) in groups)
                    {
                        table.Row(
                            group.Name.ToString(),
                            string.Join(", ", volumes.Select(volume => volume.Name)),
                            string.Join(
                                ", ",
                                group.Snapshots.Select(one => one.Name + (one.IsWhole ? "" : " (not finished)"))
                            )
                        );
                    }

                    run.Out.Write(table);
                }));
    }

    private static Verb TakeSnapshot()
    {
        Argument<string> name = SnapshotName();
        var remove = new Option<bool>("--remove") { Description = "Remove that snapshot of all volumes instead." };
        return new Verb(
            "snapshot",
            "Takes a snapshot of each of a group's volumes, all at one instant. Guests wait for a moment when they "
                + "write.",
            "storage volume group snapshot db@monday",
            "storage volume group snapshot db@monday --remove"
        )
        {
            name,
            remove,
        }.Does((run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async store =>
                {
                    VolumeName wanted = VolumeName.Parse(run.Get(name));
                    if (run.Get(remove))
                    {
                        await store.Groups.RemoveGroupSnapshotAsync(wanted, cancellation).ConfigureAwait(false);
                    }
                    else
                    {
                        await store.Groups.CreateGroupSnapshotAsync(wanted, cancellation).ConfigureAwait(false);
                    }

                    VolumeGroup group = await store.Groups.GetGroupAsync(wanted, cancellation).ConfigureAwait(false);
                    if (run.Json)
                    {
                        await PrintAsync(run, store, group, cancellation).ConfigureAwait(false);
                    }
                    else
                    {
                        run.Out.WriteLine($"snapshot {wanted} {(run.Get(remove) ? "removed" : "taken")}");
                    }
                }));
    }

    private static Verb RollBack()
    {
        Argument<string> name = SnapshotName();
        return new Verb(
            "rollback",
            "Makes the volumes what they were at a snapshot of their group; what was written since is lost. Detach "
                + "them first.",
            "storage volume group rollback db@monday"
        )
        {
            name,
        }.Does((run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async store =>
                {
                    VolumeName wanted = VolumeName.Parse(run.Get(name));
                    IReadOnlyList<VolumeInfo> volumes;
                    using (var progress = new Progress("rolling back"))
                    {
                        volumes = await store
                            .Groups.RollBackGroupAsync(wanted, progress.Report, cancellation)
                            .ConfigureAwait(false);
                    }

                    if (run.Json)
                    {
                        VolumeGroup group = await store
                            .Groups.GetGroupAsync(wanted, cancellation)
                            .ConfigureAwait(false);
                        await PrintAsync(run, store, group, cancellation).ConfigureAwait(false);
                    }
                    else
                    {
                        run.Out.WriteLine($"{volumes.Count} volumes are what they were at {wanted}");
                    }
                }));
    }

    private static async Task PrintAsync(
        Invocation run,
        VolumeStore store,
        VolumeGroup group,
        CancellationToken cancellation
    )
    {
        IReadOnlyList<VolumeInfo> volumes = await store
            .Groups.ReadGroupAsync(group, cancellation)
            .ConfigureAwait(false);
        if (run.Json)
        {
            Console.Out.WriteLine(MessageJson.Write(writer => Write(writer, group, volumes)));
        }
        else
        {
            run.Out.WriteLine(
                volumes.Count == 0
                    ? $"group {group.Name} has no volumes"
                    : $"group {group.Name} has {string.Join(", ", volumes.Select(one => one.Name))}"
            );
        }
    }

    private static void Write(Utf8JsonWriter writer, VolumeGroup group, IReadOnlyList<VolumeInfo> volumes)
    {
        writer.WriteStartObject();
        writer.WriteString("name", group.Name.Name);
        writer.WriteString("pool", group.Name.Pool);
        writer.WriteStartArray("volumes");
        foreach (VolumeInfo volume in volumes)
        {
            writer.WriteStringValue(volume.Name.ToString());
        }

        writer.WriteEndArray();
        writer.WriteStartArray("snapshots");
        foreach (VolumeGroupSnapshot snapshot in group.Snapshots)
        {
            writer.WriteStartObject();
            writer.WriteString("name", snapshot.Name);
            writer.WriteString("created", VolumeCommands.Time(snapshot.CreatedUnixMilliseconds));
            writer.WriteBoolean("whole", snapshot.IsWhole);
            writer.WriteEndObject();
        }

        writer.WriteEndArray();
        writer.WriteEndObject();
    }
}
