using System.Buffers.Binary;
using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Text;

namespace Storage.Wire;

/// <summary>
/// Reads the project's little-endian formats. Every length is checked against what is left before anything is
/// allocated, so hostile input costs no more than its own size.
/// </summary>
public ref struct WireReader
{
    private readonly ReadOnlySpan<byte> _data;
    private int _position;

    /// <summary>Reads from the start of <paramref name="data"/>.</summary>
    /// <param name="data">The bytes.</param>
    public WireReader(ReadOnlySpan<byte> data) => _data = data;

    /// <summary>Offset of the next byte.</summary>
    public readonly int Position => _position;

    /// <summary>Bytes left.</summary>
    public readonly int Remaining => _data.Length - _position;

    /// <summary>Reads one byte.</summary>
    /// <returns>The value.</returns>
    /// <exception cref="MalformedDataException">Fewer bytes are left than asked for (as for every method
    /// here).</exception>
    public byte ReadByte() => ReadRaw(1)[0];

    /// <summary>Reads a byte that must be 0 or 1.</summary>
    /// <returns>The value.</returns>
    public bool ReadBoolean()
    {
        byte value = ReadByte();
        if (value > 1)
        {
            throw WrongBoolean(value, _position - 1);
        }

        return value == 1;
    }

    /// <summary>Reads two bytes.</summary>
    /// <returns>The value.</returns>
    public ushort ReadUInt16() => BinaryPrimitives.ReadUInt16LittleEndian(ReadRaw(2));

    /// <summary>Reads four bytes.</summary>
    /// <returns>The value.</returns>
    public uint ReadUInt32() => BinaryPrimitives.ReadUInt32LittleEndian(ReadRaw(4));

    /// <summary>Reads four bytes.</summary>
    /// <returns>The value.</returns>
    public int ReadInt32() => BinaryPrimitives.ReadInt32LittleEndian(ReadRaw(4));

    /// <summary>Reads eight bytes.</summary>
    /// <returns>The value.</returns>
    public ulong ReadUInt64() => BinaryPrimitives.ReadUInt64LittleEndian(ReadRaw(8));

    /// <summary>Reads eight bytes.</summary>
    /// <returns>The value.</returns>
    public long ReadInt64() => BinaryPrimitives.ReadInt64LittleEndian(ReadRaw(8));

    /// <summary>Reads bytes without a length before them; no copy.</summary>
    /// <param name="count">How many bytes.</param>
    /// <returns>A view of the input.</returns>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public ReadOnlySpan<byte> ReadRaw(int count)
    {
        int start = _position;
        if ((uint)count > (uint)(_data.Length - start))
        {
            ThrowTooShort(count, start, _data.Length - start);
        }

        // The range was checked above; Slice would do that again for each field of each message.
        _position = start + count;
        return MemoryMarshal.CreateReadOnlySpan(ref Unsafe.Add(ref MemoryMarshal.GetReference(_data), start), count);
    }

    /// <summary>Reads a 32-bit length and that many bytes; no copy.</summary>
    /// <returns>A view of the input.</returns>
    public ReadOnlySpan<byte> ReadBytes() => ReadRaw(ReadInt32());

    /// <summary>Reads a 32-bit byte length and text in UTF-8.</summary>
    /// <returns>The text.</returns>
    public string ReadString() => Encoding.UTF8.GetString(ReadBytes());

    /// <summary>Reads a 32-bit count of elements that follow, each of at least <paramref name="minimumSize"/>
    /// bytes.</summary>
    /// <param name="minimumSize">The least an element can take, in bytes; at least 1.</param>
    /// <returns>The count, which the rest of the input can hold.</returns>
    public int ReadCount(int minimumSize)
    {
        int count = ReadInt32();
        if (count < 0 || (long)count * minimumSize > Remaining)
        {
            throw WrongCount(count, _position - 4, Remaining / minimumSize);
        }

        return count;
    }

    /// <summary>Reads a version byte and refuses one that this build does not know.</summary>
    /// <param name="newest">The newest version understood.</param>
    /// <param name="what">What is being read, for the message.</param>
    /// <returns>The version, from 1 to <paramref name="newest"/>.</returns>
    public byte ReadVersion(byte newest, string what)
    {
        byte version = ReadByte();
        if (version == 0 || version > newest)
        {
            throw WrongVersion(version, newest, what);
        }

        return version;
    }

    /// <summary>Checks that nothing is left.</summary>
    public readonly void ExpectEnd()
    {
        if (Remaining != 0)
        {
            throw TooLong(_position, Remaining);
        }
    }

    // The texts are made out of line, and get no reference to the reader, which can so stay in registers.
    private static MalformedDataException TooShort(int count, int position, int left) =>
        new($"{count} bytes wanted at offset {position}, {left} left");

    private static MalformedDataException TooLong(int position, int left) =>
        new($"{left} bytes too many at offset {position}");

    private static MalformedDataException WrongBoolean(byte value, int position) =>
        new($"byte {position} is {value} where a boolean (0 or 1) belongs");

    private static MalformedDataException WrongCount(int count, int position, int room) =>
        new($"{count} elements announced at offset {position}, room for {room}");

    private static MalformedDataException WrongVersion(byte version, byte newest, string what) =>
        new($"{what} has format version {version}; this build knows 1 to {newest}");

    [DoesNotReturn]
    private static void ThrowTooShort(int count, int position, int left) => throw TooShort(count, position, left);
}

/// <summary>Bytes from the wire or a disk are not of the form they should have. The sender or the file is at
/// fault.</summary>
public sealed class MalformedDataException : Exception
{
    /// <summary>Creates the exception.</summary>
    public MalformedDataException()
        : this("malformed data") { }

    /// <summary>Creates the exception.</summary>
    /// <param name="message">What was found, where, and what belongs there.</param>
    public MalformedDataException(string message)
        : base(message) { }

    /// <summary>Creates the exception.</summary>
    /// <param name="message">What was found, where, and what belongs there.</param>
    /// <param name="inner">The cause.</param>
    public MalformedDataException(string message, Exception inner)
        : base(message, inner) { }
}
