using System.CommandLine;
using Google.Protobuf;
using Spectre.Console;
using Storage.Block;
using Storage.Cli.Commands;
using Storage.Contracts;

namespace Storage.Cli.Volumes;

/// <summary><c>volume key</c>: passphrases of encrypted volumes.</summary>
internal static class VolumeKeyCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "key",
            "Passphrases of encrypted volumes. Each opens a slot of its own; the data's key stays the same.",
            List(),
            Add("add", "Adds a passphrase.", replaces: false),
            Add("rotate", "Replaces a passphrase. Give gateways the new one before guests next start.", replaces: true),
            Remove(),
            Adopt()
        );

    private static Verb List()
    {
        var verb = new Verb("ls", "The key slots in use.", "storage volume key ls vm1");
        var name = verb.Takes(VolumeOutput.Name());
        return verb.Does(
            async (run, cancellation) =>
            {
                ListKeySlotsReply reply = await ListAsync(run, run.Get(name), cancellation);
                if (run.Json)
                {
                    Console.Out.WriteLine(MessageJson.Write(reply.Slots));
                }
                else
                {
                    run.Out.WriteLine(
                        $"volume {VolumeName.Parse(run.Get(name))}: key slots {string.Join(", ", reply.Slots)}"
                    );
                }
            }
        );
    }

    private static Verb Add(string verb, string description, bool replaces)
    {
        Argument<string> name = VolumeOutput.Name();
        return new Verb(verb, description, $"storage volume key {verb} vm1 --key-file old --new-key-file new")
        {
            name,
            PassphraseOptions.KeyFile,
            PassphraseOptions.NewKeyFile,
        }.Does(
            async (run, cancellation) =>
            {
                var request = new AddKeyRequest
                {
                    Volume = run.Get(name),
                    Passphrase = await ReadKnownAsync(
                        run,
                        run.Get(name),
                        $"passphrase of volume {run.Get(name)}",
                        cancellation
                    ),
                    NewPassphrase = PassphraseOptions.ReadNew(run.Get(PassphraseOptions.NewKeyFile), "new passphrase"),
                    Replace = replaces,
                    Duplicate = true,
                };
                Print(
                    run,
                    await run.CallAsync(
                        (services, caller) => services.Keys.AddAsync(request, caller, cancellation),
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
            "Removes a passphrase. Snapshots and copies of the volume that were made before still open with it.",
            "storage volume key rm vm1 --key-file old",
            "storage volume key rm vm1 --slot 0"
        );
        var name = verb.Takes(VolumeOutput.Name());
        verb.Add(PassphraseOptions.KeyFile);
        var slot = verb.Option<int?>("--slot", "The slot, 0 to 31, if its passphrase is not known.");
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new RemoveKeyRequest { Volume = run.Get(name), MustExist = true };
                if (run.Get(slot) is { } number)
                {
                    request.Slot = number;
                }
                else
                {
                    request.Passphrase = await ReadKnownAsync(
                        run,
                        request.Volume,
                        "passphrase that is to open it no longer",
                        cancellation
                    );
                }

                Print(
                    run,
                    await run.CallAsync(
                        (services, caller) => services.Keys.RemoveAsync(request, caller, cancellation),
                        cancellation
                    )
                );
            }
        );
    }

    private static Verb Adopt()
    {
        var verb = new Verb(
            "adopt",
            "Says that a volume holds a LUKS2 container, as cryptsetup makes them, which was copied there. Clients "
                + "then see what is in it.",
            "storage volume key adopt vm1"
        );
        var name = verb.Takes(VolumeOutput.Name());
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new AdoptContainerRequest { Volume = run.Get(name), Exclusive = true };
                Contracts.Volume volume = await run.CallAsync(
                    (services, caller) => services.Keys.AdoptAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(
                    volume,
                    $"volume {volume.FullName} is encrypted and has {Amount.Bytes(volume.Size)} for data"
                );
            }
        );
    }

    private static Task<ListKeySlotsReply> ListAsync(Invocation run, string volume, CancellationToken cancellation) =>
        run.CallAsync(
            (services, caller) => services.Keys.ListAsync(new() { Volume = volume }, caller, cancellation),
            cancellation
        );

    private static async Task<ByteString> ReadKnownAsync(
        Invocation run,
        string volume,
        string prompt,
        CancellationToken cancellation
    )
    {
        string? file = run.Get(PassphraseOptions.KeyFile);
        if (file is null)
        {
            await ListAsync(run, volume, cancellation); // nobody should type a passphrase for a volume that has none
        }

        return PassphraseOptions.Read(file, prompt);
    }

    private static void Print(Invocation run, KeyChange change) =>
        run.Print(
            change,
            change.AddedSlot is { } added ? $"volume {change.Volume}: the new passphrase has slot {added}"
                : change.RemovedSlots is [int only] ? $"volume {change.Volume}: slot {only} is empty"
                : $"volume {change.Volume}: slots {string.Join(", ", change.RemovedSlots)} are empty"
        );
}
