using System.Globalization;
using System.Security.Cryptography;
using System.Text.Json.Nodes;

namespace Storage.Luks;

/// <summary>The content of a key slot: the data's key, spread over many stripes and encrypted with a key that is
/// derived from a passphrase. Making it is slow on purpose, and does not depend on where the slot will lie.</summary>
public sealed class LuksSealedKey
{
    private const int Unit = 512; // in which slots are encrypted
    private const int Stripes = 4000;

    private readonly LuksKeyCost _cost;
    private readonly int _keyLength;

    private LuksSealedKey(byte[] content, LuksKeyCost cost, int keyLength)
    {
        Content = content;
        _cost = cost;
        _keyLength = keyLength;
    }

    /// <summary>What is written to the slot's area.</summary>
    internal byte[] Content { get; }

    /// <summary>Seals a key.</summary>
    /// <param name="key">The data's key, of 32 or 64 bytes.</param>
    /// <param name="passphrase">Opens the slot.</param>
    /// <param name="cost">What each guess is to cost; null for the default.</param>
    /// <returns>The slot's content.</returns>
    public static LuksSealedKey Seal(ReadOnlySpan<byte> key, ReadOnlySpan<byte> passphrase, LuksKeyCost? cost = null)
    {
        cost = (cost ?? LuksKeyCost.Default).Renewed();
        byte[] parts = AntiForensic.Split(key, Stripes, HashAlgorithmName.SHA256);
        var slotKey = new byte[LuksHeader.KeyLength];
        cost.Derive(passphrase, slotKey);
        using (var cipher = new XtsCipher(slotKey))
        {
            for (int at = 0; at < parts.Length; at += Unit)
            {
                cipher.Encrypt((ulong)(at / Unit), parts.AsSpan(at, Unit), parts.AsSpan(at, Unit));
            }
        }

        CryptographicOperations.ZeroMemory(slotKey);
        return new LuksSealedKey(parts, cost, key.Length);
    }

    /// <summary>Decrypts a slot.</summary>
    /// <param name="slot">Its entry in the header's JSON.</param>
    /// <param name="passphrase">Any passphrase.</param>
    /// <param name="container">The container's first bytes.</param>
    /// <returns>The key, or noise if the passphrase is not the slot's.</returns>
    /// <exception cref="LuksException">The slot is damaged or not supported.</exception>
    internal static byte[] Open(JsonNode slot, ReadOnlySpan<byte> passphrase, ReadOnlySpan<byte> container)
    {
        JsonNode area = LuksJson.Part(slot, "area"),
            spread = LuksJson.Part(slot, "af");
        int keyLength = XtsKeyLength(slot),
            stripes = LuksJson.Number(spread, "stripes", 1, Stripes);
        long offset = LuksJson.Long(area, "offset");
        int length = ((keyLength * stripes) + Unit - 1) / Unit * Unit;
        string cipher = LuksJson.Text(area, "encryption");
        if (cipher != LuksHeader.Cipher || offset > container.Length - length)
        {
            throw new LuksException($"a key slot at {offset}, encrypted with '{cipher}', is not supported");
        }

        var slotKey = new byte[XtsKeyLength(area)];
        LuksKeyCost.Read(LuksJson.Part(slot, "kdf")).Derive(passphrase, slotKey);
        byte[] parts = container.Slice((int)offset, length).ToArray();
        using (var slotCipher = new XtsCipher(slotKey))
        {
            for (int at = 0; at < parts.Length; at += Unit)
            {
                slotCipher.Decrypt((ulong)(at / Unit), parts.AsSpan(at, Unit), parts.AsSpan(at, Unit));
            }
        }

        byte[] key = AntiForensic.Merge(parts.AsSpan(0, keyLength * stripes), stripes, LuksJson.Hash(spread, "hash"));
        CryptographicOperations.ZeroMemory(slotKey);
        CryptographicOperations.ZeroMemory(parts);
        return key;
    }

    /// <summary>The slot's entry in the header's JSON.</summary>
    /// <param name="offset">Where its area begins in the container.</param>
    /// <param name="length">Bytes of its area.</param>
    /// <returns>The entry.</returns>
    internal JsonObject Describe(long offset, long length) =>
        new()
        {
            ["type"] = "luks2",
            ["key_size"] = _keyLength,
            ["af"] = new JsonObject
            {
                ["type"] = "luks1",
                ["stripes"] = Stripes,
                ["hash"] = "sha256",
            },
            ["area"] = new JsonObject
            {
                ["type"] = "raw",
                ["offset"] = offset.ToString(CultureInfo.InvariantCulture),
                ["size"] = length.ToString(CultureInfo.InvariantCulture),
                ["encryption"] = LuksHeader.Cipher,
                ["key_size"] = LuksHeader.KeyLength,
            },
            ["kdf"] = _cost.Write(),
        };

    private static int XtsKeyLength(JsonNode node) =>
        LuksJson.Number(node, "key_size", 32, LuksHeader.KeyLength) is (32 or 64) and int length
            ? length
            : throw new LuksException("only keys of 256 or 512 bits are supported");
}
