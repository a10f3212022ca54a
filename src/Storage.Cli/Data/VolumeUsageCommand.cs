using System.CommandLine;
using System.Text.Json;
using Storage.Block;
using Storage.Cli.Commands;
using Storage.Volumes;

namespace Storage.Cli.Data;

/// <summary><c>volume du</c>: what volumes take.</summary>
internal static class VolumeUsageCommand
{
    private const string IncompleteNote =
        "note: these figures are incomplete, because OSDs are still recovering objects. Repeat the command when "
        + "'storage status' shows no recovery.";

    public static Verb Build()
    {
        var names = new Argument<string[]>("VOLUME")
        {
            Description =
                "NAME, or POOL/NAME for another pool than 'volumes'; several may be given. None: all volumes of "
                + "the pool.",
            Arity = ArgumentArity.ZeroOrMore,
            DefaultValueFactory = _ => [],
        };
        var pool = new Option<string>("--pool")
        {
            Description =
                "The pool of volumes that are named without one, or whose volumes are measured if none is named.",
            DefaultValueFactory = _ => VolumeName.DefaultPool,
        };
        return new Verb(
            "du",
            "What volumes take, and their snapshots. Holes take nothing; each copy takes as much.",
            "storage volume du",
            "storage volume du vm1 fast/db --json"
        )
        {
            names,
            pool,
        }.Does((run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async volumes =>
                {
                    VolumeName[] wanted =
                    [
                        .. run.Get(names)
                            .Select(text =>
                                text.Contains('/', StringComparison.Ordinal)
                                    ? VolumeName.Parse(text)
                                    : VolumeName.Parse($"{run.Get(pool)}/{text}")
                            ),
                    ];
                    if (wanted.FirstOrDefault(name => name.Snapshot is not null) is { } snapshot)
                    {
                        throw new OperatorException(
                            $"{snapshot} names a snapshot: 'storage volume du {snapshot with { Snapshot = null }}' "
                                + "shows what each snapshot of the volume takes."
                        );
                    }

                    var usages = new List<VolumeUsage>();
                    if (wanted.Length == 0)
                    {
                        usages.AddRange(
                            await volumes.Usage.MeasureAsync(run.Get(pool)!, null, cancellation).ConfigureAwait(false)
                        );
                    }

                    foreach (IGrouping<string, VolumeName> group in wanted.Distinct().GroupBy(name => name.Pool))
                    {
                        usages.AddRange(
                            await volumes.Usage.MeasureAsync(group.Key, [.. group], cancellation).ConfigureAwait(false)
                        );
                    }

                    if (run.Json)
                    {
                        Console.Out.WriteLine(MessageJson.Write(writer => Write(writer, usages)));
                    }
                    else
                    {
                        Show(usages, withSnapshots: wanted.Length > 0).Print(run.Out);
                    }

                    if (usages.Exists(usage => usage.IsIncomplete))
                    {
                        await Console.Error.WriteLineAsync(IncompleteNote).ConfigureAwait(false);
                    }
                }));
    }

    private static LongTable Show(List<VolumeUsage> usages, bool withSnapshots)
    {
        var table = new LongTable("NAME", ">SIZE", ">DATA", ">SNAPSHOTS", ">TOTAL");
        foreach (VolumeUsage usage in usages)
        {
            table.Row(
                usage.Volume is { } volume
                    ? volume.Name.ToString() + (volume.IsRemoving ? " (being removed)" : "")
                    : $"(no volume, id {usage.Id})",
                usage.Volume is { } sized ? Amount.Bytes(sized.Size) : "",
                Amount.Bytes(usage.Bytes),
                Amount.Bytes(usage.TotalBytes - usage.Bytes),
                Amount.Bytes(usage.TotalBytes)
            );
            foreach (SnapshotUsage snapshot in withSnapshots ? usage.Snapshots : [])
            {
                table.Row(
                    $"  @{snapshot.Snapshot.Name}{VolumeCommands.Describe(snapshot.Snapshot.State)}",
                    Amount.Bytes(snapshot.Snapshot.Size),
                    "",
                    Amount.Bytes(snapshot.Bytes),
                    ""
                );
            }

            if (withSnapshots && usage.RemovedBytes > 0)
            {
                table.Row("  (removed snapshots, being freed)", "", "", Amount.Bytes(usage.RemovedBytes), "");
            }
        }

        if (usages.Count > 1)
        {
            long data = usages.Sum(usage => usage.Bytes),
                total = usages.Sum(usage => usage.TotalBytes);
            table.Row("total", "", Amount.Bytes(data), Amount.Bytes(total - data), Amount.Bytes(total));
        }

        return table;
    }

    private static void Write(Utf8JsonWriter writer, List<VolumeUsage> usages)
    {
        writer.WriteStartArray();
        foreach (VolumeUsage usage in usages)
        {
            writer.WriteStartObject();
            if (usage.Volume is { } volume)
            {
                VolumeCommands.WriteName(writer, volume.Name);
                writer.WriteNumber("size", volume.Size);
            }

            writer.WriteString("id", usage.Id);
            writer.WriteNumber("objects", usage.Objects);
            writer.WriteNumber("data", usage.Bytes);
            writer.WriteStartArray("snapshots");
            foreach (SnapshotUsage snapshot in usage.Snapshots)
            {
                writer.WriteStartObject();
                writer.WriteString("name", snapshot.Snapshot.Name);
                writer.WriteNumber("id", snapshot.Snapshot.Id);
                writer.WriteNumber("data", snapshot.Bytes);
                writer.WriteEndObject();
            }

            writer.WriteEndArray();
            writer.WriteNumber("removed_snapshots", usage.RemovedBytes);
            writer.WriteNumber("total", usage.TotalBytes);
            writer.WriteBoolean("incomplete", usage.IsIncomplete);
            writer.WriteEndObject();
        }

        writer.WriteEndArray();
    }
}
