using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Contracts;
using Storage.Services;

namespace Storage.Cli.Volumes;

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
        var verb = new Verb("set", "Notes something.", "storage volume meta set vm1 owner alice");
        var name = verb.Takes(VolumeOutput.Name());
        var key = verb.Takes(Key());
        var value = verb.Argument<string>("VALUE", "Up to 4096 bytes.");
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new ChangeVolumeMetadataRequest
                {
                    Volume = run.Get(name),
                    Set = { [run.Get(key)] = run.Get(value) },
                };
                await run.CallAsync(
                    (services, caller) => services.VolumeMetadata.ChangeAsync(request, caller, cancellation),
                    cancellation
                );
            }
        );
    }

    private static Verb Remove()
    {
        var verb = new Verb(
            "rm",
            "Forgets something; no error if it was not noted.",
            "storage volume meta rm vm1 owner"
        );
        var name = verb.Takes(VolumeOutput.Name());
        var key = verb.Takes(Key());
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new ChangeVolumeMetadataRequest { Volume = run.Get(name), Remove = { run.Get(key) } };
                await run.CallAsync(
                    (services, caller) => services.VolumeMetadata.ChangeAsync(request, caller, cancellation),
                    cancellation
                );
            }
        );
    }

    private static Verb List()
    {
        var verb = new Verb("ls", "All that is noted.", "storage volume meta ls vm1");
        var name = verb.Takes(VolumeOutput.Name());
        return verb.Does(
            async (run, cancellation) =>
            {
                List<KeyValuePair<string, string>> notes = await run.ListAllAsync(
                    (services, caller, token) =>
                        services.VolumeMetadata.ListAsync(
                            new ListVolumeMetadataRequest
                            {
                                Volume = run.Get(name),
                                PageSize = Pages.Largest,
                                PageToken = token,
                            },
                            caller,
                            cancellation
                        ),
                    page => page.Metadata,
                    page => page.NextPageToken,
                    cancellation
                );
                Table table = Terminal.Table("KEY", "VALUE");
                notes.ForEach(note => table.Row(note.Key, note.Value));
                run.Print(notes, console => console.Write(table));
            }
        );
    }
}
