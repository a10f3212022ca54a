using System.CommandLine;
using System.Security.Cryptography;
using System.Text.Json.Nodes;
using Storage.Block;
using Storage.Cli.Commands;
using Storage.Cli.Volumes;
using Storage.Luks;
using Storage.Volumes;

namespace Storage.Cli.Data;

/// <summary>Passphrases for the commands that copy and back up volumes.</summary>
internal static class VolumeKeyCommands
{
    public static Option<bool> Encrypt => PassphraseOptions.Encrypt;

    public static Option<string?> KeyFile => PassphraseOptions.KeyFile;

    public static Option<string?> NewKeyFile => PassphraseOptions.NewKeyFile;

    public static Option<bool> Sparse => PassphraseOptions.Sparse;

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

    internal static byte[] ReadPassphrase(string? file, string prompt, bool twice = false) =>
        PassphraseOptions.Read(file, prompt, twice).ToByteArray();
}
