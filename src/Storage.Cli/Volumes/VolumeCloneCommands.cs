using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Contracts;
using Storage.Services;
using VolumeName = Storage.Block.VolumeName;

namespace Storage.Cli.Volumes;

/// <summary><c>volume clone</c> and what follows from it.</summary>
internal static class VolumeCloneCommands
{
    private const int ClonesUnderWay = 16;

    public static Verb Clone()
    {
        var verb = new Verb(
            "clone",
            "Makes volumes that begin as a snapshot. They take space only for what is written to them.",
            "storage volume clone golden@v1 vm1",
            "storage volume clone golden@v1 vm{001..100}"
        );
        var parent = verb.Argument<string>(
            "VOLUME@SNAPSHOT",
            "What the clones begin as: NAME@SNAPSHOT, or POOL/NAME@SNAPSHOT for another pool than " + "'volumes'."
        );
        var names = verb.Argument<string[]>(
            "NEW",
            "The clones' names; POOL/NAME for another pool than 'volumes'.",
            ArgumentArity.OneOrMore
        );
        var serial = verb.Takes(VolumeSetCommand.Serial("For clones of a template that mounts its disks by it."));
        return verb.Does(
            async (run, cancellation) =>
            {
                string origin = run.Get(parent);
                string[] wanted = [.. run.Get(names).Select(text => VolumeName.Parse(text).ToString())];
                Volume[] made = await run.CallAsync(
                    (services, caller) =>
                        CloneAsync(services, caller, origin, wanted, run.Get(serial) ?? "", cancellation),
                    cancellation
                );
                run.Print(made, console =>
                    console.WriteLine(
                        made.Length == 1
                            ? $"volume {wanted[0]} is a clone of {made[0].Parent}"
                            : $"{made.Length} clones of {made[0].Parent}: {wanted[0]} to {wanted[^1]}"
                    )
                );
            }
        );
    }

    public static Verb Children()
    {
        var verb = new Verb(
            "children",
            "The clones that were made of a volume's snapshots and still need them.",
            "storage volume children golden",
            "storage volume children golden@v1 --json"
        );
        var name = verb.Argument<string>("VOLUME", "The volume, or one of its snapshots.");
        return verb.Does(
            async (run, cancellation) =>
            {
                List<CloneEntry> clones = await run.ListAllAsync(
                    (services, caller, token) =>
                        services.Clones.ListAsync(
                            new ListClonesRequest
                            {
                                Volume = run.Get(name),
                                PageSize = Pages.Largest,
                                PageToken = token,
                            },
                            caller,
                            cancellation
                        ),
                    page => page.Clones,
                    page => page.NextPageToken,
                    cancellation
                );
                Table table = Terminal.Table("CLONE", "SNAPSHOT");
                foreach (CloneEntry clone in clones)
                {
                    table.Row(
                        clone.HasFullName ? clone.FullName : "(not finished)",
                        clone.Snapshot + (clone.SnapshotRemoved ? " (removed; kept for clones)" : "")
                    );
                }

                run.Print(clones, console => console.Write(table));
            }
        );
    }

    // Several requests are under way at a time, all on the client's loop. A failure does not stop the others.
    private static async Task<Volume[]> CloneAsync(
        ClusterServices services,
        Caller caller,
        string parent,
        string[] names,
        string serial,
        CancellationToken cancellation
    )
    {
        var made = new Volume[names.Length];
        var failures = new List<string>();
        int next = 0;

        // A missing parent is reported once, not for each clone.
        await services.Volumes.GetAsync(new GetVolumeRequest { Volume = parent }, caller, cancellation);
        await Task.WhenAll(Enumerable.Range(0, ClonesUnderWay).Select(_ => CloneNextAsync()));
        if (failures.Count > 0 && names.Length > 1)
        {
            failures.Add($"{names.Length - failures.Count} of {names.Length} clones were made");
        }

        VolumeOutput.ThrowIfAny(failures);
        return made;

        async Task CloneNextAsync()
        {
            while (next < names.Length)
            {
                int index = next++;
                var request = new CloneVolumeRequest
                {
                    Snapshot = parent,
                    Volume = names[index],
                    Serial = serial,
                    Exclusive = true,
                };
                try
                {
                    made[index] = await services.Clones.CreateAsync(request, caller, cancellation);
                }
                catch (Exception e) when (ServiceException.CodeOf(e) is not (ErrorCode.Cancelled or ErrorCode.Internal))
                {
                    failures.Add($"clone {names[index]} was not made: {e.Message}");
                }
            }
        }
    }
}
