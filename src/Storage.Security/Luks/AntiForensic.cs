using System.Buffers.Binary;
using System.Security.Cryptography;

namespace Storage.Luks;

/// <summary>Spreads a key over many times its length, so that it is gone as soon as any part of that is overwritten
/// (LUKS, "anti-forensic splitter").</summary>
internal static class AntiForensic
{
    /// <summary>Spreads a key.</summary>
    /// <param name="key">The key.</param>
    /// <param name="stripes">How many times its length is wanted.</param>
    /// <param name="hash">Mixes the parts.</param>
    /// <returns>The parts.</returns>
    public static byte[] Split(ReadOnlySpan<byte> key, int stripes, HashAlgorithmName hash)
    {
        byte[] parts = RandomNumberGenerator.GetBytes(key.Length * stripes);
        Span<byte> last = parts.AsSpan(key.Length * (stripes - 1));
        Mix(parts, key.Length, stripes, hash, last);
        Xor(last, key);
        return parts;
    }

    /// <summary>Puts a key together again.</summary>
    /// <param name="parts">The parts.</param>
    /// <param name="stripes">How many there are.</param>
    /// <param name="hash">As when it was spread.</param>
    /// <returns>The key, or something else if the parts are damaged.</returns>
    public static byte[] Merge(ReadOnlySpan<byte> parts, int stripes, HashAlgorithmName hash)
    {
        var key = new byte[parts.Length / stripes];
        Mix(parts, key.Length, stripes, hash, key);
        Xor(key, parts[^key.Length..]);
        return key;
    }

    // All parts but the last.
    private static void Mix(ReadOnlySpan<byte> parts, int length, int stripes, HashAlgorithmName hash, Span<byte> mixed)
    {
        Span<byte> sum = new byte[length];
        using IncrementalHash hasher = IncrementalHash.CreateHash(hash);
        for (int i = 0; i < stripes - 1; i++)
        {
            Xor(sum, parts.Slice(i * length, length));
            Diffuse(sum, hasher);
        }

        sum.CopyTo(mixed);
        CryptographicOperations.ZeroMemory(sum);
    }

    private static void Diffuse(Span<byte> data, IncrementalHash hash)
    {
        Span<byte> number = stackalloc byte[sizeof(int)],
            digest = stackalloc byte[hash.HashLengthInBytes];
        for (int i = 0; !data.IsEmpty; i++)
        {
            int count = Math.Min(digest.Length, data.Length);
            BinaryPrimitives.WriteInt32BigEndian(number, i);
            hash.AppendData(number);
            hash.AppendData(data[..count]);
            hash.GetHashAndReset(digest);
            digest[..count].CopyTo(data);
            data = data[count..];
        }
    }

    private static void Xor(Span<byte> one, ReadOnlySpan<byte> other)
    {
        for (int i = 0; i < one.Length; i++)
        {
            one[i] ^= other[i];
        }
    }
}
