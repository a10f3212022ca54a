using System.Buffers.Binary;

namespace Storage.Coding;

/// <summary>
/// A reflected CRC of up to 64 bits that begins and ends with all bits inverted, by eight tables at once. Checksums of
/// two runs of bytes can be joined without looking at the bytes, which is what makes a multipart object's whole
/// checksum cheap.
/// </summary>
public sealed class ReflectedCrc
{
    /// <summary>CRC-32 of ISO-HDLC, as in zlib.</summary>
    public static readonly ReflectedCrc Crc32 = new(0xEDB88320, 32);

    /// <summary>CRC-32C (Castagnoli), for joining; <see cref="Storage.Coding.Crc32C"/> computes it faster.</summary>
    public static readonly ReflectedCrc Crc32C = new(0x82F63B78, 32);

    /// <summary>CRC-64/NVME of the NVM Express command set specification.</summary>
    public static readonly ReflectedCrc Crc64Nvme = new(0x9A6C9329AC4BC9B5, 64);

    private readonly ulong _polynomial;
    private readonly ulong _ones;
    private readonly ulong _one;
    private readonly ulong[] _tables = new ulong[8 * 256];

    private ReflectedCrc(ulong polynomial, int bits)
    {
        _polynomial = polynomial;
        _ones = ulong.MaxValue >> (64 - bits);
        _one = 1UL << (bits - 1);
        Bytes = bits / 8;
        for (uint value = 0; value < 256; value++)
        {
            ulong crc = value;
            for (int bit = 0; bit < 8; bit++)
            {
                crc = TimesX(crc);
            }

            _tables[value] = crc;
        }

        for (int i = 256; i < _tables.Length; i++)
        {
            ulong before = _tables[i - 256];
            _tables[i] = _tables[(byte)before] ^ (before >> 8);
        }
    }

    /// <summary>Length of a checksum.</summary>
    public int Bytes { get; }

    /// <summary>Computes the checksum of data.</summary>
    /// <param name="data">Any length.</param>
    /// <param name="seed">The checksum of the bytes before, to continue it; 0 to begin.</param>
    public ulong Compute(ReadOnlySpan<byte> data, ulong seed = 0)
    {
        ulong crc = seed ^ _ones;
        ReadOnlySpan<ulong> tables = _tables;
        while (data.Length >= 8)
        {
            ulong next = BinaryPrimitives.ReadUInt64LittleEndian(data) ^ crc;
            crc =
                tables[(7 * 256) + (byte)next]
                ^ tables[(6 * 256) + (byte)(next >> 8)]
                ^ tables[(5 * 256) + (byte)(next >> 16)]
                ^ tables[(4 * 256) + (byte)(next >> 24)]
                ^ tables[(3 * 256) + (byte)(next >> 32)]
                ^ tables[(2 * 256) + (byte)(next >> 40)]
                ^ tables[(1 * 256) + (byte)(next >> 48)]
                ^ tables[(byte)(next >> 56)];
            data = data[8..];
        }

        foreach (byte b in data)
        {
            crc = tables[(byte)(crc ^ b)] ^ (crc >> 8);
        }

        return crc ^ _ones;
    }

    /// <summary>The checksum of two runs of bytes, one behind the other, from their checksums.</summary>
    /// <param name="first">Checksum of the first run.</param>
    /// <param name="second">Checksum of the second run.</param>
    /// <param name="secondLength">Bytes of the second run.</param>
    public ulong Join(ulong first, ulong second, long secondLength)
    {
        // Bytes behind a run multiply its remainder by x^8 each.
        ulong power = _one;
        ulong square = _one >> 1;
        for (ulong exponent = (ulong)secondLength * 8; exponent > 0; exponent >>= 1)
        {
            power = (exponent & 1) != 0 ? Multiply(power, square) : power;
            square = Multiply(square, square);
        }

        return Multiply(power, first) ^ second;
    }

    // Modulo the polynomial; the highest bit is the coefficient of x^0.
    private ulong Multiply(ulong left, ulong right)
    {
        ulong product = 0;
        for (ulong bit = _one; bit != 0; bit >>= 1)
        {
            product ^= (left & bit) != 0 ? right : 0;
            right = TimesX(right);
        }

        return product;
    }

    private ulong TimesX(ulong value) => (value >> 1) ^ ((value & 1) * _polynomial);
}
