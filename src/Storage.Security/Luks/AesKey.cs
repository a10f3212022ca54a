using System.Runtime.Intrinsics;

namespace Storage.Luks;

/// <summary>The keys of AES's rounds (FIPS 197), for processors with instructions for AES.</summary>
internal static class AesKey
{
    private const int Word = 4;

    /// <summary>Makes the rounds' keys.</summary>
    /// <param name="key">16 or 32 bytes.</param>
    /// <returns>11 or 15 keys.</returns>
    public static Vector128<byte>[] Expand(ReadOnlySpan<byte> key)
    {
        int words = key.Length / Word;
        var keys = new Vector128<byte>[words + 7];
        Span<uint> all = stackalloc uint[keys.Length * 4];
        for (int i = 0; i < words; i++)
        {
            all[i] = BitConverter.ToUInt32(key[(i * Word)..]);
        }

        uint round = 1;
        for (int i = words; i < all.Length; i++)
        {
            uint word = all[i - 1];
            if (i % words == 0)
            {
                word = uint.RotateRight(Substitute(word), 8) ^ round;
                round = (round << 1) ^ (0x11b & (0 - (round >> 7)));
            }
            else if (words > 6 && i % words == 4)
            {
                word = Substitute(word);
            }

            all[i] = all[i - words] ^ word;
        }

        for (int i = 0; i < keys.Length; i++)
        {
            keys[i] = Vector128.Create<uint>(all[(i * 4)..]).AsByte();
        }

        all.Clear();
        return keys;
    }

    /// <summary>The keys in the order and form in which decryption takes them.</summary>
    public static Vector128<byte>[] Invert(Vector128<byte>[] keys)
    {
        Vector128<byte>[] inverse = [.. keys.Reverse()];
        for (int i = 1; i < inverse.Length - 1; i++)
        {
            inverse[i] = AesRound.InverseMixColumns(inverse[i]);
        }

        return inverse;
    }

    public static Vector128<byte> Encrypt(ReadOnlySpan<Vector128<byte>> keys, Vector128<byte> block)
    {
        block ^= keys[0];
        foreach (Vector128<byte> key in keys[1..^1])
        {
            block = AesRound.Encrypt(block, key);
        }

        return AesRound.EncryptLast(block, keys[^1]);
    }

    public static Vector128<byte> Decrypt(ReadOnlySpan<Vector128<byte>> keys, Vector128<byte> block)
    {
        block ^= keys[0];
        foreach (Vector128<byte> key in keys[1..^1])
        {
            block = AesRound.Decrypt(block, key);
        }

        return AesRound.DecryptLast(block, keys[^1]);
    }

    // SubWord: among four equal columns, shifting the rows changes nothing.
    private static uint Substitute(uint word) =>
        AesRound.EncryptLast(Vector128.Create(word).AsByte(), default).AsUInt32()[0];
}
