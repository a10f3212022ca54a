using System.CommandLine;
using Google.Protobuf;
using Storage.Block;
using Storage.Cli.Commands;

namespace Storage.Cli.Volumes;

/// <summary>The options by which commands get passphrases.</summary>
internal static class PassphraseOptions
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

    public static Option<bool> Sparse { get; } =
        new("--sparse")
        {
            Description =
                "With --encrypt: zeroes of a plain volume take no space in the copy. Gateways read them as zeroes, but "
                + "cryptsetup reads noise there in an export.",
        };

    /// <summary>Reads the passphrase for a new volume; null if the volume is not to be encrypted.</summary>
    public static ByteString? ForNewVolume(Invocation run, VolumeName name) =>
        run.Get(Encrypt) ? Read(run.Get(KeyFile), $"passphrase for volume {name}", twice: true)
        : run.Has(KeyFile)
            ? throw new OperatorException("--key-file alone would leave the volume unencrypted: add --encrypt.")
        : null;

    /// <summary>Reads a passphrase from a file, or asks for it at the terminal if the file is null.</summary>
    /// <exception cref="OperatorException">It is empty, or there is no terminal.</exception>
    public static ByteString Read(string? file, string prompt, bool twice = false)
    {
        if (file is not null)
        {
            return UserText.ReadFileOrInput(file, LongestPassphrase) is { Length: > 0 } content
                ? ByteString.CopyFrom(content)
                : throw new OperatorException($"the passphrase in {file} is empty.");
        }

        if (Console.IsInputRedirected)
        {
            throw new OperatorException("name a file with the passphrase (--key-file FILE, or - for standard input).");
        }

        string typed = Ask(prompt);
        return !twice || Ask("once more") == typed
            ? ByteString.CopyFromUtf8(typed)
            : throw new OperatorException("the two differ; nothing was done.");
    }

    private static string Ask(string prompt) =>
        Terminal.Ask($"{prompt}: ", echoes: false) is { Length: > 0 } typed
            ? typed
            : throw new OperatorException("an empty passphrase protects nothing.");
}
