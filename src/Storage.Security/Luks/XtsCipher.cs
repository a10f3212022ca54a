using System.Buffers.Binary;
using System.Runtime.InteropServices;
using System.Runtime.Intrinsics;
using System.Security.Cryptography;

namespace Storage.Luks;

/// <summary>
/// AES-XTS (IEEE 1619): each unit of a disk is encrypted by its number, in place as it were, so that nothing has to be
/// stored beside it. Whoever changes stored bytes changes 16 bytes of plain text to others that he cannot choose; that
/// it was done is not found out here. For any thread.
/// </summary>
public sealed class XtsCipher : IDisposable
{
    private const int Block = 16;
    private const int AtOnce = 8; // blocks that a processor works on side by side

    private readonly Vector128<byte>[] _encrypting = [];
    private readonly Vector128<byte>[] _decrypting = [];
    private readonly Vector128<byte>[] _tweaking = [];
    private readonly Aes? _data;
    private readonly Aes? _tweak;
    private readonly Lock _portable = new(); // those two are for one thread at a time

    /// <summary>Creates the cipher.</summary>
    /// <param name="key">32 bytes for AES-128, 64 for AES-256: one half for the data, one for the numbers.</param>
    /// <param name="portable">Do without the processor's instructions for AES.</param>
    /// <exception cref="ArgumentException">The key has another length.</exception>
    public XtsCipher(ReadOnlySpan<byte> key, bool portable = false)
    {
        if (key.Length is not (32 or 64))
        {
            throw new ArgumentException($"a key of {key.Length} bytes; 32 or 64 are needed", nameof(key));
        }

        ReadOnlySpan<byte> data = key[..(key.Length / 2)],
            tweak = key[(key.Length / 2)..];
        if (AesRound.IsSupported && !portable)
        {
            _encrypting = AesKey.Expand(data);
            _decrypting = AesKey.Invert(_encrypting);
            _tweaking = AesKey.Expand(tweak);
        }
        else
        {
            _data = Create(data);
            _tweak = Create(tweak);
        }

        static Aes Create(ReadOnlySpan<byte> key)
        {
            Aes aes = Aes.Create();
            aes.Key = key.ToArray();
            return aes;
        }
    }

    /// <summary>Encrypts one unit.</summary>
    /// <param name="number">Its number on the disk.</param>
    /// <param name="source">Plain text, a multiple of 16 bytes.</param>
    /// <param name="target">As long; may be the source.</param>
    public void Encrypt(ulong number, ReadOnlySpan<byte> source, Span<byte> target) =>
        Run(number, source, target, encrypts: true);

    /// <summary>Decrypts one unit.</summary>
    /// <param name="number">Its number on the disk.</param>
    /// <param name="source">What was stored, a multiple of 16 bytes.</param>
    /// <param name="target">As long; may be the source.</param>
    public void Decrypt(ulong number, ReadOnlySpan<byte> source, Span<byte> target) =>
        Run(number, source, target, encrypts: false);

    /// <inheritdoc/>
    public void Dispose()
    {
        Array.Clear(_encrypting);
        Array.Clear(_decrypting);
        Array.Clear(_tweaking);
        _data?.Dispose();
        _tweak?.Dispose();
    }

    private void Run(ulong number, ReadOnlySpan<byte> source, Span<byte> target, bool encrypts)
    {
        if (source.Length % Block != 0 || target.Length < source.Length)
        {
            throw new ArgumentException($"{source.Length} bytes into {target.Length}: not whole blocks, or no room");
        }

        Span<byte> tweak = stackalloc byte[Block];
        tweak.Clear();
        BinaryPrimitives.WriteUInt64LittleEndian(tweak, number);
        if (_data is null)
        {
            Vector128<byte> first = AesKey.Encrypt(_tweaking, Vector128.Create<byte>(tweak));
            RunWithInstructions(first, source, target, encrypts);
        }
        else
        {
            lock (_portable)
            {
                _tweak!.EncryptEcb(tweak, tweak, PaddingMode.None);
                RunPortable(Vector128.Create<byte>(tweak), source, target, encrypts);
            }
        }
    }

    private void RunWithInstructions(Vector128<byte> tweak, ReadOnlySpan<byte> source, Span<byte> target, bool encrypts)
    {
        ReadOnlySpan<Vector128<byte>> keys = encrypts ? _encrypting : _decrypting;
        ReadOnlySpan<Vector128<byte>> from = MemoryMarshal.Cast<byte, Vector128<byte>>(source);
        Span<Vector128<byte>> to = MemoryMarshal.Cast<byte, Vector128<byte>>(target);
        int at = 0;
        for (; at + AtOnce <= from.Length; at += AtOnce)
        {
            Vector128<byte> t0 = tweak,
                t1 = Next(t0),
                t2 = Next(t1),
                t3 = Next(t2),
                t4 = Next(t3),
                t5 = Next(t4),
                t6 = Next(t5),
                t7 = Next(t6);
            tweak = Next(t7);
            Vector128<byte> key = keys[0];
            Vector128<byte> b0 = from[at] ^ t0 ^ key,
                b1 = from[at + 1] ^ t1 ^ key,
                b2 = from[at + 2] ^ t2 ^ key,
                b3 = from[at + 3] ^ t3 ^ key,
                b4 = from[at + 4] ^ t4 ^ key,
                b5 = from[at + 5] ^ t5 ^ key,
                b6 = from[at + 6] ^ t6 ^ key,
                b7 = from[at + 7] ^ t7 ^ key;
            if (encrypts)
            {
                for (int round = 1; round < keys.Length - 1; round++)
                {
                    key = keys[round];
                    b0 = AesRound.Encrypt(b0, key);
                    b1 = AesRound.Encrypt(b1, key);
                    b2 = AesRound.Encrypt(b2, key);
                    b3 = AesRound.Encrypt(b3, key);
                    b4 = AesRound.Encrypt(b4, key);
                    b5 = AesRound.Encrypt(b5, key);
                    b6 = AesRound.Encrypt(b6, key);
                    b7 = AesRound.Encrypt(b7, key);
                }

                key = keys[^1];
                to[at] = AesRound.EncryptLast(b0, key) ^ t0;
                to[at + 1] = AesRound.EncryptLast(b1, key) ^ t1;
                to[at + 2] = AesRound.EncryptLast(b2, key) ^ t2;
                to[at + 3] = AesRound.EncryptLast(b3, key) ^ t3;
                to[at + 4] = AesRound.EncryptLast(b4, key) ^ t4;
                to[at + 5] = AesRound.EncryptLast(b5, key) ^ t5;
                to[at + 6] = AesRound.EncryptLast(b6, key) ^ t6;
                to[at + 7] = AesRound.EncryptLast(b7, key) ^ t7;
            }
            else
            {
                for (int round = 1; round < keys.Length - 1; round++)
                {
                    key = keys[round];
                    b0 = AesRound.Decrypt(b0, key);
                    b1 = AesRound.Decrypt(b1, key);
                    b2 = AesRound.Decrypt(b2, key);
                    b3 = AesRound.Decrypt(b3, key);
                    b4 = AesRound.Decrypt(b4, key);
                    b5 = AesRound.Decrypt(b5, key);
                    b6 = AesRound.Decrypt(b6, key);
                    b7 = AesRound.Decrypt(b7, key);
                }

                key = keys[^1];
                to[at] = AesRound.DecryptLast(b0, key) ^ t0;
                to[at + 1] = AesRound.DecryptLast(b1, key) ^ t1;
                to[at + 2] = AesRound.DecryptLast(b2, key) ^ t2;
                to[at + 3] = AesRound.DecryptLast(b3, key) ^ t3;
                to[at + 4] = AesRound.DecryptLast(b4, key) ^ t4;
                to[at + 5] = AesRound.DecryptLast(b5, key) ^ t5;
                to[at + 6] = AesRound.DecryptLast(b6, key) ^ t6;
                to[at + 7] = AesRound.DecryptLast(b7, key) ^ t7;
            }
        }

        for (; at < from.Length; at++)
        {
            Vector128<byte> block = from[at] ^ tweak;
            to[at] = (encrypts ? AesKey.Encrypt(keys, block) : AesKey.Decrypt(keys, block)) ^ tweak;
            tweak = Next(tweak);
        }
    }

    private void RunPortable(Vector128<byte> first, ReadOnlySpan<byte> source, Span<byte> target, bool encrypts)
    {
        target = target[..source.Length];
        Xor(first, source, target);
        if (encrypts)
        {
            _data!.EncryptEcb(target, target, PaddingMode.None);
        }
        else
        {
            _data!.DecryptEcb(target, target, PaddingMode.None);
        }

        Xor(first, target, target);

        static void Xor(Vector128<byte> tweak, ReadOnlySpan<byte> source, Span<byte> target)
        {
            for (int at = 0; at < source.Length; at += Block, tweak = Next(tweak))
            {
                (Vector128.Create<byte>(source.Slice(at, Block)) ^ tweak).CopyTo(target[at..]);
            }
        }
    }

    // Times x in the field of 2^128 elements, with x^128 = x^7 + x^2 + x + 1.
    private static Vector128<byte> Next(Vector128<byte> tweak)
    {
        Vector128<ulong> halves = tweak.AsUInt64();
        ulong low = halves[0],
            high = halves[1];
        return Vector128.Create((low << 1) ^ (0x87 & (0 - (high >> 63))), (high << 1) | (low >> 63)).AsByte();
    }
}
