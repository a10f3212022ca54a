using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Text;
using Storage.Wire;
using ZstdNet;

namespace Storage.Backup;

/// <summary>
/// Packs what goes into the bucket, and unpacks what comes from there. An object is: version u8, compression u8 (0
/// none, 1 Zstandard), nonce (12 bytes), content encrypted with AES-256-GCM, tag (16 bytes). The tag also covers the
/// first two bytes and the object's name, so nobody can change objects, or put one in the place of another. For any
/// thread.
/// </summary>
public sealed class Vault : IDisposable
{
    internal const int KeyLength = 32;

    private const byte FormatVersion = 1;
    private const int HeadLength = 2;
    private const int NonceLength = 12;
    private const int TagLength = 16;
    private const int Overhead = HeadLength + NonceLength + TagLength;
    private const byte Zstandard = 1;

    private readonly byte[] _contentKey;
    private readonly byte[] _idKey;
    private readonly ConcurrentBag<Compressor> _compressors = [];
    private readonly ConcurrentBag<Decompressor> _decompressors = [];

    /// <param name="key">The repository's, of <see cref="KeyLength"/> bytes.</param>
    public Vault(ReadOnlySpan<byte> key)
    {
        _contentKey = new byte[KeyLength];
        _idKey = new byte[KeyLength];
        HKDF.Expand(HashAlgorithmName.SHA256, key, _contentKey, "content"u8);
        HKDF.Expand(HashAlgorithmName.SHA256, key, _idKey, "ids"u8);
    }

    /// <summary>Names content, so that the same is stored once.</summary>
    internal ChunkId Identify(ReadOnlySpan<byte> content)
    {
        Span<byte> id = stackalloc byte[ChunkId.Length];
        HMACSHA256.HashData(_idKey, content, id);
        return ChunkId.Read(id);
    }

    /// <summary>Packs an object.</summary>
    /// <param name="name">Its name in the bucket.</param>
    /// <param name="content">Its content.</param>
    internal byte[] Seal(string name, ReadOnlySpan<byte> content)
    {
        if (!_compressors.TryTake(out Compressor? compressor))
        {
            compressor = new Compressor(new CompressionOptions(CompressionOptions.DefaultCompressionLevel));
        }

        byte[] packed = compressor.Wrap(content);
        _compressors.Add(compressor);
        return packed.Length < content.Length
            ? Seal(_contentKey, name, packed, Zstandard)
            : Seal(_contentKey, name, content, 0);
    }

    /// <summary>Unpacks an object.</summary>
    /// <param name="name">Its name in the bucket.</param>
    /// <param name="bytes">What the bucket has under this name.</param>
    /// <param name="longest">The most content that there may be.</param>
    /// <exception cref="MalformedDataException">It is damaged, or not of this repository.</exception>
    internal byte[] Open(string name, ReadOnlySpan<byte> bytes, int longest)
    {
        byte[] content = Open(_contentKey, name, bytes, out byte compression);
        if (compression == 0)
        {
            return content.Length <= longest ? content : throw TooLong(name);
        }

        if (!_decompressors.TryTake(out Decompressor? decompressor))
        {
            decompressor = new Decompressor();
        }

        try
        {
            ulong length = Decompressor.GetDecompressedSize(content);
            return length <= (ulong)longest ? decompressor.Unwrap(content, longest) : throw TooLong(name);
        }
        catch (ZstdException e)
        {
            throw new MalformedDataException($"{name} in the backup's bucket cannot be decompressed: {e.Message}");
        }
        finally
        {
            _decompressors.Add(decompressor);
        }
    }

    /// <summary>Encrypts with a key of the caller's, without compression.</summary>
    internal static byte[] Seal(ReadOnlySpan<byte> key, string name, ReadOnlySpan<byte> content, byte compression = 0)
    {
        var bytes = new byte[Overhead + content.Length];
        (bytes[0], bytes[1]) = (FormatVersion, compression);
        Span<byte> nonce = bytes.AsSpan(HeadLength, NonceLength);
        RandomNumberGenerator.Fill(nonce);
        using var cipher = new AesGcm(key, TagLength);
        cipher.Encrypt(
            nonce,
            content,
            bytes.AsSpan(HeadLength + NonceLength, content.Length),
            bytes.AsSpan(bytes.Length - TagLength),
            [.. bytes.AsSpan(0, HeadLength), .. Encoding.UTF8.GetBytes(name)]
        );
        return bytes;
    }

    /// <summary>Undoes <see cref="Seal(ReadOnlySpan{byte}, string, ReadOnlySpan{byte}, byte)"/>.</summary>
    /// <exception cref="MalformedDataException">The key is wrong, or the bytes are damaged.</exception>
    internal static byte[] Open(ReadOnlySpan<byte> key, string name, ReadOnlySpan<byte> bytes, out byte compression)
    {
        if (bytes.Length < Overhead || bytes[0] != FormatVersion || bytes[1] > Zstandard)
        {
            throw new MalformedDataException(
                bytes.Length > 0 && bytes[0] > FormatVersion
                    ? $"{name} in the backup's bucket has version {bytes[0]}; this build knows {FormatVersion}"
                    : $"{name} in the backup's bucket is no part of a backup"
            );
        }

        compression = bytes[1];
        var content = new byte[bytes.Length - Overhead];
        using var cipher = new AesGcm(key, TagLength);
        try
        {
            cipher.Decrypt(
                bytes.Slice(HeadLength, NonceLength),
                bytes[(HeadLength + NonceLength)..^TagLength],
                bytes[^TagLength..],
                content,
                [.. bytes[..HeadLength], .. Encoding.UTF8.GetBytes(name)]
            );
        }
        catch (AuthenticationTagMismatchException)
        {
            throw new MalformedDataException($"{name} in the backup's bucket is damaged, or was changed");
        }

        return content;
    }

    /// <summary>Wipes the keys from memory.</summary>
    public void Dispose()
    {
        CryptographicOperations.ZeroMemory(_contentKey);
        CryptographicOperations.ZeroMemory(_idKey);
        while (_compressors.TryTake(out Compressor? compressor))
        {
            compressor.Dispose();
        }

        while (_decompressors.TryTake(out Decompressor? decompressor))
        {
            decompressor.Dispose();
        }
    }

    private static MalformedDataException TooLong(string name) =>
        new($"{name} in the backup's bucket is longer than it may be");
}
