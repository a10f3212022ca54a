using System.CommandLine;
using Spectre.Console;
using Storage.Block;
using Storage.Cli.Commands;

namespace Storage.Cli.Data;

/// <summary><c>volume meta</c>: what users note about their volumes.</summary>
internal static class VolumeMetadataCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "meta",
            "Notes about a volume: keys and values of your own, such as its owner.",
            Set(),
            Remove(),
            List()
        );

    private static Argument<string> Key() => new("KEY") { Description = "Up to 128 bytes." };

    private static Verb Set()
    {
        Argument<string> name = VolumeCommands.Name();
        Argument<string> key = Key();
        var value = new Argument<string>("VALUE") { Description = "Up to 4096 bytes." };
        return new Verb("set", "Notes something.", "storage volume meta set vm1 owner alice") { name, key, value }.Does(
            (run, cancellation) =>
                VolumeCommands.RunAsync(run, cancellation, volumes =>
                    volumes
                        .Metadata.SetMetadataAsync(
                            VolumeName.Parse(run.Get(name)),
                            run.Get(key),
                            run.Get(value),
                            cancellation
                        )
                        .AsTask()
                )
        );
    }

    private static Verb Remove()
    {
        Argument<string> name = VolumeCommands.Name();
        Argument<string> key = Key();
        return new Verb("rm", "Forgets something; no error if it was not noted.", "storage volume meta rm vm1 owner")
        {
            name,
            key,
        }.Does(
            (run, cancellation) =>
                VolumeCommands.RunAsync(run, cancellation, volumes =>
                    volumes
                        .Metadata.SetMetadataAsync(VolumeName.Parse(run.Get(name)), run.Get(key), null, cancellation)
                        .AsTask()
                )
        );
    }

    private static Verb List()
    {
        Argument<string> name = VolumeCommands.Name();
        return new Verb("ls", "All that is noted.", "storage volume meta ls vm1") { name }.Does(
            (run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async volumes =>
                {
                    IReadOnlyList<KeyValuePair<string, string>> all = await volumes
                        .Metadata.ListMetadataAsync(VolumeName.Parse(run.Get(name)), cancellation)
                        .ConfigureAwait(false);
                    if (run.Json)
                    {
                        Console.Out.WriteLine(
                            MessageJson.Write(writer =>
                            {
                                writer.WriteStartObject();
                                foreach ((string key, string value) in all)
                                {
                                    writer.WriteString(key, value);
                                }

                                writer.WriteEndObject();
                            })
                        );
                        return;
                    }

                    Table table = Terminal.Table("KEY", "VALUE");
                    foreach ((string key, string value) in all)
                    {
                        table.Row(key, value);
                    }

                    run.Out.Write(table);
                })
        );
    }
}
