using System.CommandLine;
using Spectre.Console;
using Storage.Block;
using Storage.Cli.Backups;
using Storage.Cli.Commands;
using Storage.Contracts;
using Storage.Services;

namespace Storage.Cli.Volumes;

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
            NativeCommand.IsRunning ? null : RollBack(),
            NativeCommand.IsRunning ? null : BackupJobCommands.OfGroup(Name()),
            NativeCommand.IsRunning ? null : RestoreCommands.OfGroup()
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

    private static Verb Create()
    {
        var verb = new Verb("create", "Makes a group.", "storage volume group create db db-data db-log");
        var name = verb.Takes(Name());
        var volumes = verb.Takes(Volumes(ArgumentArity.ZeroOrMore, "Its volumes; they may be in several pools."));
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new CreateGroupRequest { Group = run.Get(name), Volumes = { run.Get(volumes) } };
                Print(
                    run,
                    await run.CallAsync(
                        (services, caller) => services.Groups.CreateAsync(request, caller, cancellation),
                        cancellation
                    )
                );
            }
        );
    }

    private static Verb Add()
    {
        var verb = new Verb("add", "Takes volumes into a group.", "storage volume group add db db-index");
        var name = verb.Takes(Name());
        var volumes = verb.Takes(Volumes(ArgumentArity.OneOrMore, "Volumes that are to belong to it as well."));
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new AddGroupVolumesRequest { Group = run.Get(name), Volumes = { run.Get(volumes) } };
                Print(
                    run,
                    await run.CallAsync(
                        (services, caller) => services.Groups.AddVolumesAsync(request, caller, cancellation),
                        cancellation
                    )
                );
            }
        );
    }

    private static Verb Remove()
    {
        var verb = new Verb(
            "rm",
            "Takes volumes out of a group, or removes the group. Volumes and snapshots stay.",
            "storage volume group rm db db-index",
            "storage volume group rm db"
        );
        var name = verb.Takes(Name());
        var volumes = verb.Takes(
            Volumes(
                ArgumentArity.ZeroOrMore,
                "Volumes that are not to belong to it any more. None: the group itself goes."
            )
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                if (run.Get(volumes).Length > 0)
                {
                    var leaving = new RemoveGroupVolumesRequest
                    {
                        Group = run.Get(name),
                        Volumes = { run.Get(volumes) },
                        MustExist = true,
                    };
                    Print(
                        run,
                        await run.CallAsync(
                            (services, caller) => services.Groups.RemoveVolumesAsync(leaving, caller, cancellation),
                            cancellation
                        )
                    );
                    return;
                }

                var request = new RemoveGroupRequest { Group = run.Get(name), MustExist = true };
                await run.CallAsync(
                    (services, caller) => services.Groups.RemoveAsync(request, caller, cancellation),
                    cancellation
                );
                if (!run.Json)
                {
                    run.Out.WriteLine($"group {VolumeName.Parse(request.Group)} removed; its volumes are as before");
                }
            }
        );
    }

    private static Verb List()
    {
        var verb = new Verb("ls", "The groups of a pool, with their volumes and snapshots.", "storage volume group ls");
        var pool = verb.Argument<string>("POOL", "The pool, or POOL/NAMESPACE.", byDefault: _ =>
            VolumeName.DefaultPool
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                string[] place = run.Get(pool).Split('/', 2);
                List<Group> all = await run.ListAllAsync(
                    (services, caller, token) =>
                        services.Groups.ListAsync(
                            new()
                            {
                                Pool = place[0],
                                Namespace = place.Length > 1 ? place[1] : "",
                                PageSize = Pages.Largest,
                                PageToken = token,
                            },
                            caller,
                            cancellation
                        ),
                    page => page.Groups,
                    page => page.NextPageToken,
                    cancellation
                );
                run.Print(all, console => console.Write(TableOf(all)));
            }
        );
    }

    private static Verb TakeSnapshot()
    {
        var verb = new Verb(
            "snapshot",
            "Takes a snapshot of each of a group's volumes, all at one instant. Guests wait for a moment when they "
                + "write.",
            "storage volume group snapshot db@monday",
            "storage volume group snapshot db@monday --remove"
        );
        var name = verb.Takes(SnapshotName());
        var remove = verb.Option<bool>("--remove", "Remove that snapshot of all volumes instead.");
        return verb.WithFreeze()
            .Does(
                async (run, cancellation) =>
                {
                    var wanted = VolumeName.Parse(run.Get(name));
                    (bool freeze, bool require) = FreezeFlags.Read(run);
                    if (run.Get(remove) && (freeze || require))
                    {
                        throw new OperatorException("--remove freezes no guest: leave the freeze out.");
                    }

                    IEnumerable<GroupSnapshotMember> members = [];
                    Group group = await run.CallAsync(
                        async (services, caller) =>
                        {
                            if (run.Get(remove))
                            {
                                var request = new RemoveGroupSnapshotRequest
                                {
                                    Snapshot = run.Get(name),
                                    MustExist = true,
                                };
                                await services.Groups.RemoveSnapshotAsync(request, caller, cancellation);
                            }
                            else
                            {
                                var request = new CreateGroupSnapshotRequest
                                {
                                    Snapshot = run.Get(name),
                                    Exclusive = true,
                                };
                                (request.Freeze, request.RequireFreeze) = (freeze, require);
                                members = (
                                    await services.Groups.CreateSnapshotAsync(request, caller, cancellation)
                                ).Members;
                            }

                            return await services.Groups.GetAsync(
                                new() { Group = run.Get(name) },
                                caller,
                                cancellation
                            );
                        },
                        cancellation
                    );
                    run.Print(
                        group,
                        $"snapshot {wanted} {(run.Get(remove) ? "removed" : "taken")}"
                            + string.Concat(members.Select(one => FreezeFlags.Note(one.Freeze)).Distinct())
                    );
                }
            );
    }

    private static Verb RollBack()
    {
        var verb = new Verb(
            "rollback",
            "Makes the volumes what they were at a snapshot of their group; what was written since is lost. Detach "
                + "them first.",
            "storage volume group rollback db@monday"
        );
        var name = verb.Takes(SnapshotName());
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new RollBackGroupRequest { Snapshot = run.Get(name) };
                Group group = await run.CallAsync(
                    "rolling back",
                    (services, caller) => services.Groups.RollBackAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(
                    group,
                    $"{group.Volumes.Count} volumes are what they were at {VolumeName.Parse(request.Snapshot)}"
                );
            }
        );
    }

    private static void Print(Invocation run, Group group) =>
        run.Print(group, $"group {group.FullName} has {string.Join(", ", group.Volumes.DefaultIfEmpty("no volumes"))}");

    private static Table TableOf(List<Group> groups)
    {
        Table table = Terminal.Table("NAME", "VOLUMES", "SNAPSHOTS");
        foreach (Group group in groups)
        {
            table.Row(
                group.FullName,
                string.Join(", ", group.Volumes),
                string.Join(", ", group.Snapshots.Select(one => one.Name + (one.Whole ? "" : " (not finished)")))
            );
        }

        return table;
    }
}
