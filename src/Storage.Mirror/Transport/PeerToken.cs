using System.Buffers.Text;
using System.Security.Cryptography;
using System.Text;
using Storage.Coding;
using Storage.Mirror;
using Storage.Wire;

namespace Storage.MirrorTransport;

/// <summary>The token that makes two clusters peers. It holds how to reach the cluster that made it, a secret, and a
/// CRC-32C.</summary>
public static class PeerToken
{
    /// <summary>How every token's text begins; the digit is the version of its format.</summary>
    public const string Prefix = "mirror1.";

    private const int Longest = 16_000;

    internal static string NewSecret() => RandomNumberGenerator.GetHexString(64);

    internal static string HashOf(string secret) =>
        Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(secret)));

    internal static string Write(MirrorPeer maker)
    {
        var writer = new WireWriter();
        byte[] content = MirrorJson.Encode(maker);
        writer.WriteUInt32(Crc32C.Compute(content));
        writer.WriteRaw(content);
        return Prefix + Base64Url.EncodeToString(writer.WrittenSpan);
    }

    /// <summary>White space, as from a mail that broke it into lines, does not count.</summary>
    /// <exception cref="FormatException">It is none.</exception>
    public static MirrorPeer Parse(string text)
    {
        string word = string.Concat(text.Take(Longest).Where(c => !char.IsWhiteSpace(c)));
        byte[] bytes =
            word.StartsWith(Prefix, StringComparison.Ordinal) && Base64Url.IsValid(word.AsSpan(Prefix.Length))
                ? Base64Url.DecodeFromChars(word.AsSpan(Prefix.Length))
                : [];
        return
            bytes.Length > sizeof(uint)
            && new WireReader(bytes).ReadUInt32() == Crc32C.Compute(bytes.AsSpan(sizeof(uint)))
            ? MirrorJson.Decode<MirrorPeer>(bytes.AsSpan(sizeof(uint)))
            : throw new FormatException("this is no token of 'storage mirror peer create', or not all of one");
    }
}
