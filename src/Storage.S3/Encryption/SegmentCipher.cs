using System.Buffers.Binary;
using System.Security.Cryptography;
using Storage.S3.Backend;
using Storage.Wire;

namespace Storage.S3.Encryption;

/// <summary>
/// Encrypts the data of one segment with AES-256-GCM in blocks of 4 KiB, so that any range can be read. Each segment
/// has a key of its own, which encrypts each of its blocks once: the block's number is the nonce. A chunk holds its
/// blocks as they are and their tags behind them. The key itself is kept with the segment, encrypted with a key that
/// comes of the secret (the customer's, or the cluster's) and a random salt.
/// </summary>
internal sealed class SegmentCipher
{
    internal const int BlockBytes = 4096;
    internal const int TagBytes = 16;
    private const int KeyBytes = 32;
    private const int SaltBytes = 16;
    private readonly byte[] _key;

    private SegmentCipher(byte[] key) => _key = key;

    /// <summary>Makes a new data key, encrypted.</summary>
    /// <param name="secret">What it can be decrypted with.</param>
    internal static string NewKey(byte[] secret)
    {
        var sealedKey = new byte[SaltBytes + KeyBytes + TagBytes];
        RandomNumberGenerator.Fill(sealedKey.AsSpan(0, SaltBytes));
        Span<byte> key = stackalloc byte[KeyBytes];
        RandomNumberGenerator.Fill(key);
        using AesGcm wrap = WrapOf(secret, sealedKey.AsSpan(0, SaltBytes));
        wrap.Encrypt(
            new byte[AesGcm.NonceByteSizes.MaxSize],
            key,
            sealedKey.AsSpan(SaltBytes, KeyBytes),
            sealedKey.AsSpan(SaltBytes + KeyBytes)
        );
        return Convert.ToBase64String(sealedKey);
    }

    /// <summary>The cipher of a segment, or null if it is not encrypted.</summary>
    /// <param name="segment">The segment.</param>
    /// <param name="secret">What its key can be decrypted with.</param>
    /// <exception cref="MalformedDataException">The secret is another one, or the key is damaged.</exception>
    internal static SegmentCipher? Of(Segment segment, byte[]? secret)
    {
        if (segment.Key is null)
        {
            return null;
        }

        byte[] sealedKey = Convert.FromBase64String(segment.Key);
        var key = new byte[KeyBytes];
        using AesGcm wrap = WrapOf(secret ?? [], sealedKey.AsSpan(0, SaltBytes));
        try
        {
            wrap.Decrypt(
                new byte[AesGcm.NonceByteSizes.MaxSize],
                sealedKey.AsSpan(SaltBytes, KeyBytes),
                sealedKey.AsSpan(SaltBytes + KeyBytes),
                key
            );
        }
        catch (AuthenticationTagMismatchException error)
        {
            throw new MalformedDataException($"the key of the data {segment.Id} cannot be decrypted", error);
        }

        return new SegmentCipher(key);
    }

    /// <summary>Where the tag of a block stands in its chunk.</summary>
    /// <param name="chunkLength">Bytes of data in the chunk.</param>
    /// <param name="within">Where the block begins in it.</param>
    internal static long TagAt(long chunkLength, long within) => chunkLength + (within / BlockBytes * TagBytes);

    /// <summary>Bytes of the tags of so much data.</summary>
    internal static int TagsOf(int length) => (length + BlockBytes - 1) / BlockBytes * TagBytes;

    /// <summary>Encrypts data in place.</summary>
    /// <param name="offset">Where it begins in the segment; the beginning of a block.</param>
    /// <param name="data">Whole blocks, but for the segment's last one.</param>
    /// <param name="tags">Gets their tags.</param>
    internal void Encrypt(long offset, Span<byte> data, Span<byte> tags)
    {
        Span<byte> nonce = stackalloc byte[AesGcm.NonceByteSizes.MaxSize];
        using var aes = new AesGcm(_key, TagBytes);
        for (int at = 0; at < data.Length; at += BlockBytes)
        {
            Span<byte> block = data.Slice(at, Math.Min(BlockBytes, data.Length - at));
            BinaryPrimitives.WriteInt64LittleEndian(nonce, (offset + at) / BlockBytes);
            aes.Encrypt(nonce, block, block, tags.Slice(at / BlockBytes * TagBytes, TagBytes));
        }
    }

    /// <summary>Decrypts data.</summary>
    /// <param name="offset">Where it begins in the segment; the beginning of a block.</param>
    /// <param name="data">Whole blocks, but for the segment's last one.</param>
    /// <param name="tags">Their tags.</param>
    /// <param name="result">Gets as many bytes.</param>
    /// <exception cref="MalformedDataException">The data is not what was encrypted.</exception>
    internal void Decrypt(long offset, ReadOnlySpan<byte> data, ReadOnlySpan<byte> tags, Span<byte> result)
    {
        Span<byte> nonce = stackalloc byte[AesGcm.NonceByteSizes.MaxSize];
        using var aes = new AesGcm(_key, TagBytes);
        for (int at = 0; at < data.Length; at += BlockBytes)
        {
            int length = Math.Min(BlockBytes, data.Length - at);
            BinaryPrimitives.WriteInt64LittleEndian(nonce, (offset + at) / BlockBytes);
            try
            {
                aes.Decrypt(
                    nonce,
                    data.Slice(at, length),
                    tags.Slice(at / BlockBytes * TagBytes, TagBytes),
                    result.Slice(at, length)
                );
            }
            catch (AuthenticationTagMismatchException error)
            {
                throw new MalformedDataException($"the encrypted block at {offset + at} is damaged", error);
            }
        }
    }

    // A salt occurs once, so this key encrypts one thing, and any nonce will do.
    private static AesGcm WrapOf(byte[] secret, ReadOnlySpan<byte> salt)
    {
        Span<byte> key = stackalloc byte[KeyBytes];
        HKDF.DeriveKey(HashAlgorithmName.SHA256, secret, key, salt, "storage s3 data key"u8);
        return new AesGcm(key, TagBytes);
    }
}
