using System.CommandLine;
using System.Text.Json;
using Spectre.Console;
using Storage.Block;
using Storage.Cli.Commands;
using Storage.Volumes;

namespace Storage.Cli.Data;

/// <summary><c>volume clone</c> and what follows from it.</summary>
internal static class VolumeCloneCommands
{
    private const int ClonesUnderWay = 16;

    public static Verb Clone()
    {
        var parent = new Argument<string>("VOLUME@SNAPSHOT")
        {
            Description =
                "What the clones begin as: NAME@SNAPSHOT, or POOL/NAME@SNAPSHOT for another pool than " + "'volumes'.",
        };
        var names = new Argument<string[]>("NEW")
        {
            Description = "The clones' names; POOL/NAME for another pool than 'volumes'.",
            Arity = ArgumentArity.OneOrMore,
        };
        return new Verb(
            "clone",
            "Makes volumes that begin as a snapshot. They take space only for what is written to them.",
            "storage volume clone golden@v1 vm1",
            "storage volume clone golden@v1 vm{001..100}"
        )
        {
            parent,
            names,
        }.Does(
            async (run, cancellation) =>
            {
                VolumeName origin = VolumeName.Parse(run.Get(parent));
                VolumeName[] wanted = [.. run.Get(names).Select(VolumeName.Parse)];
                VolumeInfo[] made = await VolumeCommands
                    .RunOnLoopAsync(run, cancellation, volumes => CloneAsync(volumes, origin, wanted, cancellation))
                    .ConfigureAwait(false);
                if (run.Json)
                {
                    Console.Out.WriteLine(
                        MessageJson.Write(writer =>
                        {
                            writer.WriteStartArray();
                            Array.ForEach(made, info => VolumeCommands.Write(writer, info, parent: origin));
                            writer.WriteEndArray();
                        })
                    );
                }
                else
                {
                    run.Out.WriteLine(
                        made.Length == 1
                            ? $"volume {wanted[0]} is a clone of {origin}"
                            : $"{made.Length} clones of {origin}: {wanted[0]} to {wanted[^1]}"
                    );
                }
            }
        );
    }

    public static Verb Children()
    {
        var name = new Argument<string>("VOLUME") { Description = "The volume, or one of its snapshots." };
        return new Verb(
            "children",
            "The clones that were made of a volume's snapshots and still need them.",
            "storage volume children golden",
            "storage volume children golden@v1 --json"
        )
        {
            name,
        }.Does((run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async volumes =>
                {
                    IReadOnlyList<(VolumeSnapshot Snapshot, VolumeName? Clone)> clones = await volumes
                        .Clones.ListClonesAsync(VolumeName.Parse(run.Get(name)), cancellation)
                        .ConfigureAwait(false);
                    if (run.Json)
                    {
                        Console.Out.WriteLine(MessageJson.Write(writer => Write(writer, clones)));
                        return;
                    }

                    Table table = Terminal.Table("CLONE", "SNAPSHOT");
                    foreach ((VolumeSnapshot snapshot, VolumeName? clone) in clones)
                    {
                        table.Row(
                            clone?.ToString() ?? "(not finished)",
                            snapshot.FormerName + (snapshot.IsKept ? " (removed; kept for clones)" : "")
                        );
                    }

                    run.Out.Write(table);
                }));
    }

    private static void Write(Utf8JsonWriter writer, IReadOnlyList<(VolumeSnapshot Snapshot, VolumeName? Clone)> clones)
    {
        writer.WriteStartArray();
        foreach ((VolumeSnapshot snapshot, VolumeName? clone) in clones)
        {
            writer.WriteStartObject();
            if (clone is null)
            {
                writer.WriteNull("name");
                writer.WriteNull("pool");
            }
            else
            {
                VolumeCommands.WriteName(writer, clone);
            }

            writer.WriteString("snapshot", snapshot.FormerName);
            writer.WriteBoolean("snapshot_removed", snapshot.IsKept);
            writer.WriteEndObject();
        }

        writer.WriteEndArray();
    }

    // Several at a time; the loop has one thread.
    private static async Task<VolumeInfo[]> CloneAsync(
        VolumeStore volumes,
        VolumeName parent,
        VolumeName[] names,
        CancellationToken cancellation
    )
    {
        var made = new VolumeInfo[names.Length];
        var failures = new List<string>();
        var round = new VolumeRound(failures.Add);
        int next = 0;
        await volumes.GetAsync(parent, cancellation).ConfigureAwait(true); // a missing parent is said once
        await Task.WhenAll(Enumerable.Range(0, ClonesUnderWay).Select(_ => LaneAsync())).ConfigureAwait(true);
        return failures.Count == 0
            ? made
            : throw new OperatorException(
                string.Join("\nstorage: ", failures)
                    + (
                        names.Length == 1
                            ? ""
                            : $"\nstorage: {names.Length - failures.Count} of {names.Length} clones were made"
                    )
            );

        async Task LaneAsync()
        {
            while (next < names.Length)
            {
                int index = next++;
                await round
                    .TryAsync($"clone {names[index]} was not made", async () =>
                        made[index] = await volumes
                            .Clones.CloneAsync(parent, names[index], cancellation)
                            .ConfigureAwait(true)
                    )
                    .ConfigureAwait(true);
            }
        }
    }
}
