using System.CommandLine;
using System.Security.Cryptography;
using System.Text.Json.Nodes;
using Storage.Block;
using Storage.Cli.Commands;
using Storage.Cli.Volumes;
using Storage.Luks;
using Storage.Volumes;

namespace Storage.Cli.Data;

/// <summary><c>volume key</c>: passphrases of encrypted volumes.</summary>
internal static class VolumeKeyCommands
{
    public static Option<bool> Encrypt => PassphraseOptions.Encrypt;

    public static Option<string?> KeyFile => PassphraseOptions.KeyFile;

    public static Option<string?> NewKeyFile => PassphraseOptions.NewKeyFile;

    public static Option<bool> Sparse => PassphraseOptions.Sparse;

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

    /// <summary>Copies a snapshot into a volume whose data has a new key. On the client's loop.</summary>
    public static async Task<VolumeInfo> CopyAsync(
        Invocation run,
        VolumeStore volumes,
        VolumeName from,
        VolumeName to,
        Action<double> progress,
        CancellationToken cancellation
    )
    {
        Volume source = await volumes.OpenAsync(from, null, cancellation).ConfigureAwait(true);
        using EncryptedVolume? unlocked = source.Info.DataOffset > 0 ? await UnlockAsync().ConfigureAwait(true) : null;
        byte[] key = RandomNumberGenerator.GetBytes(LuksHeader.KeyLength);
        LuksChange container = await Task.Run(() =>
                LuksHeader.Create(key, ReadPassphrase(run.Get(NewKeyFile), $"passphrase for volume {to}", twice: true))
            )
            .ConfigureAwait(true);
        return await EncryptedCopy
            .MakeAsync(
                volumes,
                (IVolume?)unlocked ?? source,
                to,
                container,
                key,
                progress,
                cancellation,
                run.Get(Sparse)
            )
            .ConfigureAwait(true);

        async Task<EncryptedVolume> UnlockAsync()
        {
            byte[] area = await LuksContainers.ReadContainerAsync(source, cancellation).ConfigureAwait(true);
            var slots = new KeySlots(source.Info, area);
            byte[] old = await Task.Run(() =>
                    slots.Unlock(ReadPassphrase(run.Get(KeyFile), $"passphrase of volume {from}"))
                )
                .ConfigureAwait(true);
            return new EncryptedVolume(source, slots.Header, old);
        }
    }

    private static Verb List()
    {
        Argument<string> name = VolumeCommands.Name();
        return new Verb("ls", "The key slots in use.", "storage volume key ls vm1") { name }.Does(
            async (run, cancellation) =>
            {
                VolumeName wanted = VolumeName.Parse(run.Get(name));
                KeySlots read = await VolumeCommands
                    .RunOnLoopAsync(run, cancellation, volumes =>
                        volumes.Passphrases.ReadAsync(wanted, null, cancellation).AsTask()
                    )
                    .ConfigureAwait(false);
                IReadOnlyList<int> slots = read.Header.Slots;
                run.Print(Numbers(slots), $"volume {wanted}: key slots {string.Join(", ", slots)}");
            }
        );
    }

    private static Verb Add(string verb, string description, bool replaces)
    {
        Argument<string> name = VolumeCommands.Name();
        return new Verb(verb, description, $"storage volume key {verb} vm1 --key-file old --new-key-file new")
        {
            name,
            KeyFile,
            NewKeyFile,
        }.Does(
            (run, cancellation) =>
                ChangeAsync(
                    run,
                    name,
                    slots =>
                        slots.PrepareAddition(
                            ReadPassphrase(run.Get(KeyFile), $"passphrase of volume {run.Get(name)}"),
                            () => ReadPassphrase(run.Get(NewKeyFile), "new passphrase", twice: true),
                            replaces
                        ),
                    cancellation
                )
        );
    }

    private static Verb Remove()
    {
        Argument<string> name = VolumeCommands.Name();
        var slot = new Option<int?>("--slot") { Description = "The slot, 0 to 31, if its passphrase is not known." };
        return new Verb(
            "rm",
            "Removes a passphrase. Snapshots and copies of the volume that were made before still open with it.",
            "storage volume key rm vm1 --key-file old",
            "storage volume key rm vm1 --slot 0"
        )
        {
            name,
            KeyFile,
            slot,
        }.Does(
            (run, cancellation) =>
                ChangeAsync(
                    run,
                    name,
                    slots =>
                        run.Get(slot) is { } number
                            ? slots.PrepareRemoval(number)
                            : slots.PrepareRemoval(
                                ReadPassphrase(run.Get(KeyFile), "passphrase that is to open it no longer")
                            ),
                    cancellation
                )
        );
    }

    private static Verb Adopt()
    {
        Argument<string> name = VolumeCommands.Name();
        return new Verb(
            "adopt",
            "Says that a volume holds a LUKS2 container, as cryptsetup makes them, which was copied there. Clients "
                + "then see what is in it.",
            "storage volume key adopt vm1"
        )
        {
            name,
        }.Does(
            async (run, cancellation) =>
            {
                VolumeName wanted = VolumeName.Parse(run.Get(name));
                VolumeInfo info = await VolumeCommands
                    .RunOnLoopAsync(run, cancellation, volumes =>
                        volumes.Containers.AdoptContainerAsync(wanted, cancellation).AsTask()
                    )
                    .ConfigureAwait(false);
                VolumeCommands.Print(
                    run,
                    info,
                    $"volume {info.Name} is encrypted and has {Amount.Bytes(info.UsableSize)} for data"
                );
            }
        );
    }

    private static async Task ChangeAsync(
        Invocation run,
        Argument<string> name,
        Func<KeySlots, KeySlotChange> prepare,
        CancellationToken cancellation
    )
    {
        VolumeName wanted = VolumeName.Parse(run.Get(name));
        (int? added, IReadOnlyList<int> removed) = await VolumeCommands
            .RunOnLoopAsync(run, cancellation, async volumes =>
            {
                KeySlots slots = await volumes.Passphrases.ReadAsync(wanted, null, cancellation).ConfigureAwait(true);

                // Prompts and Argon2 would stop the client's loop.
                KeySlotChange change = await Task.Run(() => prepare(slots), cancellation).ConfigureAwait(true);
                return await volumes.Passphrases.ApplyAsync(change, cancellation).ConfigureAwait(true);
            })
            .ConfigureAwait(false);
        run.Print(
            new JsonObject
            {
                ["volume"] = wanted.ToString(),
                ["added_slot"] = added,
                ["removed_slots"] = Numbers(removed),
            },
            added is not null ? $"volume {wanted}: the new passphrase has slot {added}"
                : removed.Count == 1 ? $"volume {wanted}: slot {removed[0]} is empty"
                : $"volume {wanted}: slots {string.Join(", ", removed)} are empty"
        );
    }

    private static JsonArray Numbers(IEnumerable<int> slots) => [.. slots.Select(slot => (JsonNode)slot)];

    internal static byte[] ReadPassphrase(string? file, string prompt, bool twice = false) =>
        PassphraseOptions.Read(file, prompt, twice).ToByteArray();
}
