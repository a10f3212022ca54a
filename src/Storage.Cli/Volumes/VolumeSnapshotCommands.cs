using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Cli.Jobs;
using Storage.Contracts;
using Storage.Services;

namespace Storage.Cli.Volumes;

/// <summary><c>volume snapshot</c>: what volumes were at points in time.</summary>
internal static class VolumeSnapshotCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "snapshot",
            "Snapshots of volumes, written VOLUME@SNAPSHOT; the NBD gateway exports them read-only.",
            Create(),
            List(),
            Remove(),
            NativeCommand.IsRunning ? null : VolumeJobCommands.RollBack()
        );

    private static Argument<string> Name() =>
        new("VOLUME@SNAPSHOT")
        {
            Description = "NAME@SNAPSHOT, or POOL/NAME@SNAPSHOT for another pool than 'volumes'.",
        };

    private static Verb Create()
    {
        var verb = new Verb(
            "create",
            "Takes a snapshot. What was written before is in it, what is written after is not; nobody has to stop "
                + "writing.",
            "storage volume snapshot create vm1@monday",
            "storage volume snapshot create vm1@monday --freeze"
        );
        var name = verb.Takes(Name());
        return verb.WithFreeze()
            .Does(
                async (run, cancellation) =>
                {
                    var request = new CreateSnapshotRequest { Snapshot = run.Get(name), Exclusive = true };
                    (request.Freeze, request.RequireFreeze) = FreezeFlags.Read(run);
                    Volume snapshot = await run.CallAsync(
                        (services, caller) => services.Snapshots.CreateAsync(request, caller, cancellation),
                        cancellation
                    );
                    FreezeResult? freeze = snapshot
                        .Snapshots.FirstOrDefault(one => one.Id == snapshot.SnapshotId)
                        ?.Freeze;
                    run.Print(snapshot, $"snapshot {run.Get(name)} taken{FreezeFlags.Note(freeze)}");
                }
            );
    }

    private static Verb List()
    {
        var verb = new Verb("ls", "The snapshots of a volume.", "storage volume snapshot ls vm1");
        var name = verb.Argument<string>("VOLUME", "The volume.");
        return verb.Does(
            async (run, cancellation) =>
            {
                List<Snapshot> snapshots = await run.ListAllAsync(
                    (services, caller, token) =>
                        services.Snapshots.ListAsync(
                            new ListSnapshotsRequest
                            {
                                Volume = run.Get(name),
                                PageSize = Pages.Largest,
                                PageToken = token,
                            },
                            caller,
                            cancellation
                        ),
                    page => page.Snapshots,
                    page => page.NextPageToken,
                    cancellation
                );
                string[] columns = ["NAME", ">SIZE", "TAKEN", ">ID", "FROZEN"];
                int count = snapshots.Exists(snapshot => snapshot.Freeze is not null) ? columns.Length : 4;
                Table table = Terminal.Table(columns[..count]);
                foreach (Snapshot snapshot in snapshots)
                {
                    object[] cells =
                    [
                        snapshot.Name + VolumeOutput.SnapshotNote(snapshot.State),
                        Amount.Bytes(snapshot.Size),
                        snapshot.Created,
                        snapshot.Id,
                        FreezeResults.InWords(snapshot.Freeze),
                    ];
                    table.Row(cells[..count]);
                }

                run.Print(snapshots, console => console.Write(table));
            }
        );
    }

    private static Verb Remove()
    {
        var verb = new Verb(
            "rm",
            "Removes a snapshot; its space comes back in the background.",
            "storage volume snapshot rm vm1@monday"
        );
        var name = verb.Takes(Name());
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new RemoveSnapshotRequest { Snapshot = run.Get(name), MustExist = true };
                await run.CallAsync(
                    (services, caller) => services.Snapshots.RemoveAsync(request, caller, cancellation),
                    cancellation
                );
                VolumeOutput.Say(run, $"snapshot {run.Get(name)} removed");
            }
        );
    }
}
