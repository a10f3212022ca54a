using Storage.Cli.Volumes;

namespace Storage.Cli.Data;

/// <summary>Passphrases for the commands that back up volumes.</summary>
internal static class VolumeKeyCommands
{
    internal static byte[] ReadPassphrase(string? file, string prompt, bool twice = false) =>
        PassphraseOptions.Read(file, prompt, twice).ToByteArray();
}
