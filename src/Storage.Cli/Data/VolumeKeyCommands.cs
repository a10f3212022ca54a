using System.CommandLine;
using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using Storage.Block;
using Storage.Cli.Commands;
using Storage.Luks;

namespace Storage.Cli.Data;

/// <summary><c>volume key</c>: passphrases of encrypted volumes.</summary>
internal static class VolumeKeyCommands
{
    private const int LongestPassphrase = 8 << 20; // as of cryptsetup

    public static Option<bool> Encrypt { get; } =
        new("--encrypt") { Description = "Encrypt it (LUKS2, AES-256-XTS); gateways then need its key." };

    public static Option<string?> KeyFile { get; } =
        new("--key-file")
        {
            Description = "File whose content is the passphrase, every byte of it; '-' reads standard input.",
            HelpName = "FILE",
        };

    public static Option<string?> NewKeyFile { get; } =
        new("--new-key-file") { Description = "As --key-file, for the new passphrase.", HelpName = "FILE" };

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

    /// <summary>Creates an encrypted volume with the passphrase that the command line names.</summary>
    public static async Task<VolumeInfo> CreateAsync(
        Invocation run,
        VolumeStore volumes,
        VolumeName name,
        long size,
        int order,
        CancellationToken cancellation
    )
    {
        byte[] passphrase = ReadPassphrase(run.Get(KeyFile), $"passphrase for volume {name}", twice: true);
        byte[] key = RandomNumberGenerator.GetBytes(LuksHeader.KeyLength);
        return await volumes
            .Containers.CreateEncryptedAsync(name, size, order, LuksHeader.Create(key, passphrase), cancellation)
            .ConfigureAwait(false);
    }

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
            .MakeAsync(volumes, (IVolume?)unlocked ?? source, to, container, key, progress, cancellation)
            .ConfigureAwait(true);

        async Task<EncryptedVolume> UnlockAsync()
        {
            byte[] area = await LuksContainers.ReadContainerAsync(source, cancellation).ConfigureAwait(true);
            LuksHeader header = LuksHeader.Read(area);
            byte[]? old = await Task.Run(() =>
                    header.TryUnlock(ReadPassphrase(run.Get(KeyFile), $"passphrase of volume {from}"), area)
                )
                .ConfigureAwait(true);
            return new EncryptedVolume(
                source,
                header,
                old ?? throw new OperatorException($"that is no passphrase of volume {from}.")
            );
        }
    }

    private static Verb List()
    {
        Argument<string> name = VolumeCommands.Name();
        return new Verb("ls", "The key slots in use.", "storage volume key ls vm1") { name }.Does(
            (run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async volumes =>
                {
                    (VolumeName wanted, _, byte[] area) = await OpenAsync(run, name, volumes, cancellation)
                        .ConfigureAwait(false);
                    IReadOnlyList<int> slots = LuksHeader.Read(area).Slots;
                    if (run.Json)
                    {
                        Console.Out.WriteLine(
                            MessageJson.Write(writer =>
                            {
                                writer.WriteStartArray();
                                slots.ToList().ForEach(writer.WriteNumberValue);
                                writer.WriteEndArray();
                            })
                        );
                    }
                    else
                    {
                        Console.Out.WriteLine($"volume {wanted}: key slots {string.Join(", ", slots)}");
                    }
                })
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
        }.Does((run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async volumes =>
                {
                    (VolumeName wanted, Volume volume, byte[] area) = await OpenAsync(run, name, volumes, cancellation)
                        .ConfigureAwait(false);
                    LuksHeader header = LuksHeader.Read(area);
                    byte[] known = ReadPassphrase(run.Get(KeyFile), $"passphrase of volume {wanted}");
                    byte[] key = header.TryUnlock(known, area)
                        ?? throw new OperatorException($"that is no passphrase of volume {wanted}.");
                    byte[] passphrase = ReadPassphrase(run.Get(NewKeyFile), "new passphrase", twice: true);
                    LuksChange change = header.AddSlot(key, passphrase);
                    await LuksContainers.ChangeContainerAsync(volume, change, cancellation).ConfigureAwait(false);
                    if (replaces)
                    {
                        // Only now: whenever this is interrupted, one of the two opens the volume.
                        LuksChange removal = change.Header.RemoveSlot(header.FindSlot(known, area)!.Value);
                        await LuksContainers.ChangeContainerAsync(volume, removal, cancellation).ConfigureAwait(false);
                    }

                    Console.Out.WriteLine(
                        $"volume {wanted}: the new passphrase has slot "
                            + $"{change.Header.Slots.Except(header.Slots).First()}"
                    );
                }));
    }

    private static Verb Remove()
    {
        Argument<string> name = VolumeCommands.Name();
        var slot = new Option<int?>("--slot") { Description = "The slot, if its passphrase is not known." };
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
        }.Does((run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async volumes =>
                {
                    (VolumeName wanted, Volume volume, byte[] area) = await OpenAsync(run, name, volumes, cancellation)
                        .ConfigureAwait(false);
                    LuksHeader header = LuksHeader.Read(area);
                    int removed = run.Get(slot)
                        ?? header.FindSlot(
                            ReadPassphrase(run.Get(KeyFile), "passphrase that is to open it no longer"),
                            area
                        )
                        ?? throw new OperatorException($"that is no passphrase of volume {wanted}.");
                    await LuksContainers
                        .ChangeContainerAsync(volume, header.RemoveSlot(removed), cancellation)
                        .ConfigureAwait(false);
                    Console.Out.WriteLine(
                        string.Create(CultureInfo.InvariantCulture, $"volume {wanted}: slot {removed} is empty")
                    );
                }));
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
        }.Does((run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async volumes =>
                {
                    VolumeInfo info = await volumes
                        .Containers.AdoptContainerAsync(VolumeName.Parse(run.Get(name)), cancellation)
                        .ConfigureAwait(false);
                    VolumeCommands.Print(
                        run,
                        info,
                        $"volume {info.Name} is encrypted and has {Amount.Bytes(info.UsableSize)} for data"
                    );
                }));
    }

    private static async Task<(VolumeName Name, Volume Volume, byte[] Area)> OpenAsync(
        Invocation run,
        Argument<string> name,
        VolumeStore volumes,
        CancellationToken cancellation
    )
    {
        VolumeName wanted = VolumeName.Parse(run.Get(name));
        Volume volume = await volumes.OpenAsync(wanted, null, cancellation).ConfigureAwait(false);
        return volume.Info.DataOffset > 0
            ? (wanted, volume, await LuksContainers.ReadContainerAsync(volume, cancellation).ConfigureAwait(false))
            : throw new OperatorException($"volume {wanted} is not encrypted.");
    }

    internal static byte[] ReadPassphrase(string? file, string prompt, bool twice = false)
    {
        if (file is not null)
        {
            using Stream stream = file == "-" ? Console.OpenStandardInput() : File.OpenRead(file);
            using var content = new MemoryStream();
            stream.CopyTo(content);
            return content.Length is > 0 and <= LongestPassphrase
                ? content.ToArray()
                : throw new OperatorException($"the passphrase in {file} is empty or too long.");
        }

        if (Console.IsInputRedirected)
        {
            throw new OperatorException("name a file with the passphrase (--key-file FILE, or - for standard input).");
        }

        string typed = Ask(prompt);
        return !twice || Ask("once more") == typed
            ? Encoding.UTF8.GetBytes(typed)
            : throw new OperatorException("the two differ; nothing was done.");
    }

    private static string Ask(string prompt)
    {
        Console.Error.Write($"{prompt}: ");
        var text = new StringBuilder();
        while (Console.ReadKey(intercept: true) is { Key: not ConsoleKey.Enter } key)
        {
            if (key.Key == ConsoleKey.Backspace)
            {
                text.Length = Math.Max(0, text.Length - 1);
            }
            else if (!char.IsControl(key.KeyChar))
            {
                text.Append(key.KeyChar);
            }
        }

        Console.Error.WriteLine();
        return text.Length > 0 ? text.ToString() : throw new OperatorException("an empty passphrase protects nothing.");
    }
}
