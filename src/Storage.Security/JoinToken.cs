using System.Buffers.Text;
using System.Security.Cryptography;
using Storage.Cluster;
using Storage.Coding;
using Storage.Wire;

namespace Storage.Security;

/// <summary>All that a machine needs to join, as one word. It holds the authority's certificate, so its secret is told
/// to nobody but the cluster's monitors.</summary>
/// <param name="Secret">What proves the right to join.</param>
/// <param name="Root">The certificates of the trusted authorities, as in <see cref="Trust.Roots"/>.</param>
/// <param name="Monitors">HOST:PORT of monitors' admin APIs.</param>
public sealed record JoinToken(byte[] Secret, byte[] Root, IReadOnlyList<string> Monitors)
{
    private const string Prefix = "storage1.";
    private const int Longest = 8000;

    /// <summary>Reads a token; spaces and line breaks within it do not count.</summary>
    /// <param name="text">As <see cref="ToString"/> wrote it.</param>
    /// <returns>The token.</returns>
    /// <exception cref="FormatException">It is none, or not all of one.</exception>
    public static JoinToken Parse(string text)
    {
        const string Wrong =
            "this is no token, or not all of one: copy it again, or make one with 'storage token create'";
        string word = string.Concat(text.Take(Longest).Where(c => !char.IsWhiteSpace(c)));
        try
        {
            byte[] bytes = word.StartsWith(Prefix, StringComparison.Ordinal)
                ? Base64Url.DecodeFromChars(word.AsSpan(Prefix.Length))
                : [];
            var reader = new WireReader(bytes);
            var token = new JoinToken(
                reader.ReadBytes().ToArray(),
                reader.ReadBytes().ToArray(),
                reader.ReadString().Split(' ')
            );
            bool isWhole =
                Crc32C.Compute(bytes.AsSpan(0, reader.Position)) == reader.ReadUInt32() && reader.Remaining == 0;
            if (isWhole && token.Monitors.All(monitor => NodeAddress.TryParse(monitor, out _)))
            {
                _ = Authority.ClusterOf(token.Root);
                return token;
            }
        }
        catch (Exception e) when (e is FormatException or MalformedDataException or CryptographicException)
        {
            throw new FormatException(Wrong, e);
        }

        throw new FormatException(Wrong);
    }

    /// <summary>The word: a prefix, then secret, certificate, addresses and a CRC-32C in base64url.</summary>
    /// <returns>About 650 characters.</returns>
    public override string ToString()
    {
        var writer = new WireWriter();
        writer.WriteBytes(Secret);
        writer.WriteBytes(Root);
        writer.WriteString(string.Join(' ', Monitors));
        writer.WriteUInt32(Crc32C.Compute(writer.WrittenSpan));
        return Prefix + Base64Url.EncodeToString(writer.WrittenSpan);
    }
}
