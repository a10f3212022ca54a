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
        run.Get(Encrypt) ? ReadNew(run.Get(KeyFile), $"passphrase for volume {name}")
        : run.Has(KeyFile)
            ? throw new OperatorException("--key-file alone would leave the volume unencrypted: add --encrypt.")
        : null;

    /// <summary>Reads a passphrase from a file, or asks for it at the terminal if the file is null.</summary>
    /// <exception cref="OperatorException">It is empty, or there is no terminal.</exception>
    public static ByteString Read(string? file, string prompt) =>
        file is not null
            ? UserText.ReadFileOrInput(file, LongestPassphrase) is { Length: > 0 } content
                ? ByteString.CopyFrom(content)
                : throw new OperatorException($"the passphrase in {file} is empty.")
            : Console.IsInputRedirected
                ? throw new OperatorException(
                    "name a file with the passphrase (--key-file FILE, or - for standard input)."
                )
                : ByteString.CopyFromUtf8(Ask(prompt));

    /// <summary>Reads a passphrase that is to lock something, and warns of what an editor has added to it.</summary>
    /// <param name="file">The file; null to ask twice at the terminal.</param>
    /// <param name="prompt">What to ask for.</param>
    /// <param name="isLuks">Other programs open it too, and for those a mere line end matters.</param>
    /// <exception cref="OperatorException">It is empty, or there is no terminal, or it was typed in two ways.
    /// </exception>
    public static ByteString ReadNew(string? file, string prompt, bool isLuks = true)
    {
        ByteString passphrase = Read(file, prompt);
        if (PassphraseForms.IsBlank(passphrase.Span))
        {
            throw new OperatorException(
                $"the new passphrase is empty but for {PassphraseForms.AdditionOf(passphrase.Span)}."
            );
        }

        if (file is null && ByteString.CopyFromUtf8(Ask("once more")) != passphrase)
        {
            throw new OperatorException("the two differ; nothing was done.");
        }

        WarnOfAddition(passphrase, isLuks);
        return passphrase;
    }

    /// <summary>Reads the passphrase of a bucket's backups, which locks them if they are the first.</summary>
    /// <exception cref="OperatorException">It is empty.</exception>
    public static ByteString ReadOfBackups(string file)
    {
        ByteString passphrase = Read(file, "");
        WarnOfAddition(passphrase, isLuks: false);
        return passphrase;
    }

    private static void WarnOfAddition(ByteString passphrase, bool isLuks)
    {
        bool opensByWord = PassphraseForms.OpensByWord(passphrase.Span);
        if ((isLuks || !opensByWord) && PassphraseForms.AdditionOf(passphrase.Span) is { } addition)
        {
            ServiceCalls.Warn(
                $"the passphrase has {addition}, which becomes a part of what it locks. "
                    + (
                        opensByWord
                            ? "'storage' takes the word without it too, but other programs, such as cryptsetup, do not"
                            : "Keep this very file, because the word alone will not open that"
                    )
            );
        }
    }

    private static string Ask(string prompt) =>
        Terminal.Ask($"{prompt}: ", echoes: false) is { Length: > 0 } typed
            ? typed
            : throw new OperatorException("an empty passphrase protects nothing.");
}
