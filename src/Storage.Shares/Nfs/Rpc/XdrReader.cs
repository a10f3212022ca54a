using System.Buffers.Binary;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Nfs;

/// <summary>Reads XDR (RFC 4506). Each method throws <see cref="MalformedDataException"/> if the bytes end too early or
/// exceed a limit, and allocates nothing for a length that the bytes do not have.</summary>
/// <param name="bytes">What is read. The caller keeps the buffer for as long as it reads.</param>
public sealed class XdrReader(BufferSegment bytes)
{
    /// <summary>The bytes that were read.</summary>
    public int Position { get; private set; }

    /// <summary>All bytes.</summary>
    public BufferSegment Bytes => bytes;

    /// <summary>The bytes that were not read yet.</summary>
    public BufferSegment Rest => bytes.Slice(Position, bytes.Length - Position);

    /// <summary>Makes a reader that looks ahead, and leaves this one where it is.</summary>
    public XdrReader Peek() => new(Rest);

    /// <summary>Reads an unsigned int.</summary>
    public uint ReadUInt32() => BinaryPrimitives.ReadUInt32BigEndian(ReadFixed(sizeof(uint)).Span);

    /// <summary>Reads an unsigned hyper.</summary>
    public ulong ReadUInt64() => BinaryPrimitives.ReadUInt64BigEndian(ReadFixed(sizeof(ulong)).Span);

    /// <summary>Reads an offset or a length. One beyond 63 bits becomes the largest long, which no file
    /// reaches.</summary>
    public long ReadOffset() => (long)Math.Min(ReadUInt64(), long.MaxValue);

    /// <summary>Reads a bool.</summary>
    public bool ReadBoolean() => ReadAtMost(1) == 1;

    /// <summary>Reads a count, or an enum that begins at 0.</summary>
    public int ReadAtMost(int most) =>
        ReadUInt32() is var value && value <= most
            ? (int)value
            : throw new MalformedDataException($"{value} stands where at most {most} may");

    /// <summary>Reads bytes of a known length, and their padding.</summary>
    public BufferSegment ReadFixed(int length)
    {
        long padded = (length + 3L) & ~3;
        if (padded > bytes.Length - Position)
        {
            throw new MalformedDataException("the message ends too early");
        }

        Position += (int)padded;
        return bytes.Slice(Position - (int)padded, length);
    }

    /// <summary>Reads bytes that their length precedes.</summary>
    public BufferSegment ReadOpaque(int most = int.MaxValue) => ReadFixed(ReadAtMost(most));

    /// <summary>Reads a copy of bytes that their length precedes.</summary>
    public byte[] ReadBytes(int most = int.MaxValue) => ReadOpaque(most).Span.ToArray();
}
