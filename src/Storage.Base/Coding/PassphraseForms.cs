using System.Security.Cryptography;
using System.Text;

namespace Storage.Coding;

/// <summary>
/// What an editor or <c>echo</c> adds to a passphrase. A key is always made of every byte of its file, as cryptsetup
/// does it. But a passphrase that opens nothing is tried again without those additions, and with a line end.
/// </summary>
public static class PassphraseForms
{
    /// <summary>To append to the refusal of a passphrase that was tried in all its forms.</summary>
    public const string Tried =
        " (it was tried with and without a line end; if the file that has set it had a byte-order mark or a blank at "
        + "its end, that belongs to it)";

    // Anything longer was not typed by a person.
    private const int LongestText = 2048;

    /// <summary>Tries a passphrase as it is, and then up to three other forms if it is a text.</summary>
    /// <param name="passphrase">The content of its file, or what was typed.</param>
    /// <param name="open">Returns null if a form is wrong. It must not keep the form.</param>
    /// <returns>The first result that is not null; or null.</returns>
    public static T? Try<T>(byte[] passphrase, Func<byte[], T?> open)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(open);
        T? opened = open(passphrase);
        string[] others =
            opened is null && WordOf(passphrase) is [_, ..] word ? [word, word + "\n", word + "\r\n"] : [];
        foreach (byte[] form in others.Select(Encoding.UTF8.GetBytes))
        {
            opened ??= form.AsSpan().SequenceEqual(passphrase) ? null : open(form);
            CryptographicOperations.ZeroMemory(form);
        }

        return opened;
    }

    /// <summary>Whether a file holds nothing but what an editor adds.</summary>
    public static bool IsBlank(ReadOnlySpan<byte> passphrase) => WordOf(passphrase) is "";

    /// <summary>Whether the typed word opens what this passphrase has locked, with the help of <see cref="Try"/>. It is
    /// also true for a passphrase that is no text.</summary>
    public static bool OpensByWord(ReadOnlySpan<byte> passphrase) =>
        WordOf(passphrase) is not { } word
        || (
            Encoding.UTF8.GetString(passphrase) is var text
            && word.Length > 0
            && (text == word || text == word + "\n" || text == word + "\r\n")
        );

    /// <summary>Names what a passphrase has beside its word, as in <c>a line end</c>.</summary>
    /// <returns>Null if it has nothing, or is no text.</returns>
    public static string? AdditionOf(ReadOnlySpan<byte> passphrase)
    {
        string text = Encoding.UTF8.GetString(passphrase);
        return WordOf(passphrase) is not { } word || text == word ? null
            : !text.StartsWith(word, StringComparison.Ordinal) ? "a byte-order mark or the encoding UTF-16"
            : text.TrimEnd('\r', '\n') == word ? "a line end"
            : "a blank at its end";
    }

    // Null for random bytes, which no editor has touched.
    private static string? WordOf(ReadOnlySpan<byte> passphrase) =>
        passphrase.Length <= LongestText
        && UserText.Decode(passphrase.ToArray()).TrimEnd(' ', '\t', '\r', '\n') is var word
        && !word.Any(c => c == '\uFFFD' || (char.IsControl(c) && c is not ('\t' or '\r' or '\n')))
            ? word
            : null;
}
