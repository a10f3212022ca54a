using System.Text;
using Storage.Coding;

namespace Storage.Daemons.Gateways;

/// <summary>Pre-shared keys of NBD clients as QEMU and <c>psktool</c> write them: lines of <c>IDENTITY:HEX</c>. Read at
/// each handshake that names one, so that changes count at once.</summary>
/// <param name="path">The file; may be missing.</param>
/// <param name="warn">Told why a key is not taken.</param>
internal sealed class SharedKeyFile(string path, Action<string> warn)
{
    public const string Name = "keys.psk";

    /// <summary>An identity's key, of 16 to 256 bytes; null if it has none.</summary>
    public byte[]? Find(string identity)
    {
        try
        {
            string text = File.Exists(path)
                ? Encoding.UTF8.GetString(UserText.ToUtf8(UserText.ReadFile(path)).Span)
                : "";
            string[]? line = text.Split('\n')
                .Select(one => one.Split(':', 2, StringSplitOptions.TrimEntries))
                .FirstOrDefault(parts => parts.Length == 2 && parts[0] == identity);
            return line is null ? null
                : Convert.FromHexString(line[1]) is { Length: >= 16 and <= 256 } key ? key
                : throw new FormatException("a key has 16 to 256 bytes");
        }
#pragma warning disable CA1031 // told; nothing may be thrown through OpenSSL
        catch (Exception e)
#pragma warning restore CA1031
        {
            warn($"{path} gives no key: {e.Message}");
            return null;
        }
    }
}
