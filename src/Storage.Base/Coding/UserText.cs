using System.Text;
using Microsoft.Win32.SafeHandles;

namespace Storage.Coding;

/// <summary>
/// The one reader of users' files and tokens. It bounds what is read whole. People write text with whatever editor they
/// have, so it may be in UTF-8 or UTF-16 (or UTF-32 with its mark), with or without a byte-order mark.
/// </summary>
public static class UserText
{
    /// <summary>The largest file that is read whole: 64 MiB.</summary>
    public const int MostBytes = 64 << 20;

    private static readonly (byte[] Mark, Encoding? Encoding)[] s_marks =
    [
        ([0xef, 0xbb, 0xbf], null),
        ([0xff, 0xfe, 0, 0], new UTF32Encoding(bigEndian: false, byteOrderMark: false)),
        ([0, 0, 0xfe, 0xff], new UTF32Encoding(bigEndian: true, byteOrderMark: false)),
        ([0xff, 0xfe], Encoding.Unicode),
        ([0xfe, 0xff], Encoding.BigEndianUnicode),
    ];

    /// <summary>Reads a whole file, which may also be a pipe or a device.</summary>
    /// <param name="path">The file.</param>
    /// <param name="mostBytes">The limit; reading stops there.</param>
    /// <exception cref="IOException">It cannot be read, or has more than the limit.</exception>
    public static byte[] ReadFile(string path, int mostBytes = MostBytes)
    {
        using FileStream stream = Open(path);
        return Read(stream, path, mostBytes);
    }

    /// <summary>Reads a whole file, or the standard input.</summary>
    /// <param name="path">The file; <c>-</c> for the standard input.</param>
    /// <param name="mostBytes">The limit; reading stops there.</param>
    /// <exception cref="IOException">It cannot be read, or has more than the limit.</exception>
    public static byte[] ReadFileOrInput(string path, int mostBytes = MostBytes)
    {
        using FileStream stream = OpenFileOrInput(path);
        return Read(stream, NameOf(path), mostBytes);
    }

    /// <summary>Reads a whole file as text, in whichever encoding it was saved.</summary>
    /// <param name="path">The file.</param>
    /// <param name="mostBytes">The limit; reading stops there.</param>
    /// <exception cref="IOException">It cannot be read, or has more than the limit.</exception>
    public static string ReadText(string path, int mostBytes = MostBytes) => Decode(ReadFile(path, mostBytes));

    /// <summary>Reads a text that has to say something, such as a policy or a certificate, without the white space
    /// around it.</summary>
    /// <param name="path">The file; <c>-</c> for the standard input.</param>
    /// <param name="mostBytes">The limit; reading stops there.</param>
    /// <exception cref="IOException">It cannot be read, has more than the limit, or is empty.</exception>
    public static string ReadDocument(string path, int mostBytes = MostBytes) =>
        Decode(ReadFileOrInput(path, mostBytes)).Trim() is [_, ..] text
            ? text
            : throw new IOException($"{NameOf(path)} is empty.");

    /// <summary>Reads a password, a token or a key that is sent to others as text: one line, without the white space
    /// around it. Passphrases are bytes, and have <see cref="PassphraseForms"/>.</summary>
    /// <param name="path">The file; <c>-</c> for the standard input.</param>
    /// <param name="mostBytes">The limit; reading stops there.</param>
    /// <exception cref="IOException">It cannot be read, has more than the limit, is empty, or is not one line of text.
    /// </exception>
    public static string ReadSecret(string path, int mostBytes)
    {
        string text = ReadDocument(path, mostBytes);
        return text.AsSpan().ContainsAny('\r', '\n')
                ? throw new IOException($"{NameOf(path)} has several lines; it has to hold only the secret.")
            : text.Any(c => c == '\uFFFD' || (char.IsControl(c) && c != '\t'))
                ? throw new IOException($"{NameOf(path)} holds no text; save the secret as UTF-8.")
            : text;
    }

    /// <summary>Opens data of any length, such as an image, that the caller reads piece by piece.</summary>
    /// <param name="path">The file; <c>-</c> for the standard input.</param>
    /// <param name="bufferBytes">How much the stream reads ahead; 0 for nothing.</param>
    /// <exception cref="IOException">It cannot be opened.</exception>
    public static FileStream OpenFileOrInput(string path, int bufferBytes = 0) =>
        path == "-"
            ? new FileStream(new SafeFileHandle(0, ownsHandle: false), FileAccess.Read, bufferBytes)
            : Open(path, bufferBytes);

    /// <summary>Reads a stream to its end.</summary>
    /// <param name="stream">A file, a pipe, standard input.</param>
    /// <param name="name">What to call it in an error.</param>
    /// <param name="mostBytes">The limit; reading stops there.</param>
    /// <exception cref="IOException">It cannot be read, or has more than the limit.</exception>
    public static byte[] Read(Stream stream, string name, int mostBytes = MostBytes)
    {
        ArgumentNullException.ThrowIfNull(stream);
        using var all = new MemoryStream();
        byte[] buffer = new byte[1 << 16];
        for (int read = stream.Read(buffer); read > 0; read = stream.Read(buffer))
        {
            if (all.Length + read > mostBytes)
            {
                string limit = mostBytes % (1 << 20) == 0 ? $"{mostBytes >> 20} MiB" : $"{mostBytes} bytes";
                throw new IOException($"{name} has more than {limit}: it is not what belongs here.");
            }

            all.Write(buffer, 0, read);
        }

        return all.ToArray();
    }

    /// <summary>Names what an editor or <c>echo</c> may have added to a passphrase that was tried only as it is, and
    /// refused.</summary>
    /// <param name="passphrase">The content of its file.</param>
    /// <returns>A remark in parentheses, to append to the refusal.</returns>
    public static string PassphraseHint(ReadOnlySpan<byte> passphrase) =>
        PassphraseForms.AdditionOf(passphrase) is { } addition
            ? $" (every byte of a passphrase's file counts here, and this one has {addition}; 'printf' adds nothing)"
            : " (every byte counts here, also a line end or a byte-order mark in the file that has set it)";

    /// <summary>The same text in UTF-8 without a byte-order mark.</summary>
    /// <param name="bytes">A file's content. Without a mark it counts as UTF-16 where one half of its first character
    /// is zero.</param>
    /// <returns>A part of <paramref name="bytes"/> where that was UTF-8; invalid bytes stay as they are.</returns>
    public static ReadOnlyMemory<byte> ToUtf8(ReadOnlyMemory<byte> bytes)
    {
        ReadOnlySpan<byte> span = bytes.Span;
        foreach ((byte[] mark, Encoding? encoding) in s_marks)
        {
            if (span.StartsWith(mark))
            {
                return encoding is null ? bytes[mark.Length..] : Convert(encoding, span[mark.Length..]);
            }
        }

        return span.Length < 2 || (span[0] == 0) == (span[1] == 0)
            ? bytes
            : Convert(span[1] == 0 ? Encoding.Unicode : Encoding.BigEndianUnicode, span);
    }

    /// <summary>The text as a string; invalid bytes become U+FFFD.</summary>
    public static string Decode(ReadOnlyMemory<byte> bytes) => Encoding.UTF8.GetString(ToUtf8(bytes).Span);

    private static string NameOf(string path) => path == "-" ? "the standard input" : path;

    // .NET would call a folder "access denied".
    private static FileStream Open(string path, int bufferBytes = 0) =>
        Directory.Exists(path)
            ? throw new IOException($"{path} is a folder; name a file.")
            : new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite, bufferBytes);

    private static byte[] Convert(Encoding encoding, ReadOnlySpan<byte> text) =>
        Encoding.UTF8.GetBytes(encoding.GetString(text));
}
