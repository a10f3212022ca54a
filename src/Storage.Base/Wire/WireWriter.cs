using System.Buffers.Binary;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Runtime.Intrinsics;
using System.Text;
using Storage.Invariants;

namespace Storage.Wire;

/// <summary>
/// Writes the project's little-endian formats into a buffer that grows and is used again. Not thread-safe.
/// </summary>
public sealed class WireWriter
{
    private byte[] _buffer;
    private int _length;

    /// <summary>Creates a writer.</summary>
    /// <param name="capacity">Initial capacity in bytes.</param>
    public WireWriter(int capacity = 256) => _buffer = new byte[capacity];

    /// <summary>Bytes written so far.</summary>
    public int Length => _length;

    /// <summary>What was written; valid until the next write or <see cref="Clear"/>.</summary>
    public ReadOnlySpan<byte> WrittenSpan => _buffer.AsSpan(0, _length);

    /// <summary>What was written; valid until the next write or <see cref="Clear"/>.</summary>
    public ReadOnlyMemory<byte> WrittenMemory => _buffer.AsMemory(0, _length);

    /// <summary>Forgets what was written and keeps the memory.</summary>
    public void Clear() => _length = 0;

    /// <summary>Forgets what was written last.</summary>
    /// <param name="length">Bytes that stay; at most <see cref="Length"/>.</param>
    public void CutTo(int length)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan((uint)length, (uint)_length, nameof(length));
        _length = length;
    }

    /// <summary>Copies what was written.</summary>
    /// <returns>A new array.</returns>
    public byte[] ToArray() => WrittenSpan.ToArray();

    /// <summary>Writes one byte.</summary>
    /// <param name="value">The value.</param>
    public void WriteByte(byte value) => Reserve(1)[0] = value;

    /// <summary>Writes a byte, 1 for true and 0 for false.</summary>
    /// <param name="value">The value.</param>
    public void WriteBoolean(bool value) => Reserve(1)[0] = value ? (byte)1 : (byte)0;

    /// <summary>Writes two bytes.</summary>
    /// <param name="value">The value.</param>
    public void WriteUInt16(ushort value) => BinaryPrimitives.WriteUInt16LittleEndian(Reserve(2), value);

    /// <summary>Writes four bytes.</summary>
    /// <param name="value">The value.</param>
    public void WriteUInt32(uint value) => BinaryPrimitives.WriteUInt32LittleEndian(Reserve(4), value);

    /// <summary>Writes four bytes.</summary>
    /// <param name="value">The value.</param>
    public void WriteInt32(int value) => BinaryPrimitives.WriteInt32LittleEndian(Reserve(4), value);

    /// <summary>Writes eight bytes.</summary>
    /// <param name="value">The value.</param>
    public void WriteUInt64(ulong value) => BinaryPrimitives.WriteUInt64LittleEndian(Reserve(8), value);

    /// <summary>Writes eight bytes.</summary>
    /// <param name="value">The value.</param>
    public void WriteInt64(long value) => BinaryPrimitives.WriteInt64LittleEndian(Reserve(8), value);

    /// <summary>Writes the bytes as they are, without a length.</summary>
    /// <param name="value">The bytes.</param>
    public void WriteRaw(ReadOnlySpan<byte> value) => value.CopyTo(Reserve(value.Length));

    /// <summary>Writes a 32-bit length and the bytes.</summary>
    /// <param name="value">The bytes.</param>
    public void WriteBytes(ReadOnlySpan<byte> value)
    {
        Span<byte> room = Reserve(sizeof(int) + value.Length);
        BinaryPrimitives.WriteInt32LittleEndian(room, value.Length);
        value.CopyTo(room[sizeof(int)..]);
    }

    /// <summary>Writes a 32-bit byte length and the text in UTF-8.</summary>
    /// <param name="value">The text.</param>
    public void WriteString(string value)
    {
        // Nearly every text is ASCII, whose length need not be counted in a pass of its own.
        Span<byte> room = Reserve(sizeof(int) + value.Length);
        BinaryPrimitives.WriteInt32LittleEndian(room, value.Length);
        if (!TryNarrow(value, room[sizeof(int)..]))
        {
            _length -= room.Length;
            WriteUtf8(value);
        }
    }

    /// <summary>Reserves bytes to be filled in by the caller.</summary>
    /// <param name="count">How many bytes.</param>
    /// <returns>The reserved span; valid until the next write.</returns>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public Span<byte> Reserve(int count)
    {
        int start = _length;
        if ((uint)count > (uint)(_buffer.Length - start))
        {
            Grow(count);
        }

        // The range was checked above; AsSpan would do that again for each field of each message.
        _length = start + count;
        return MemoryMarshal.CreateSpan(ref Unsafe.Add(ref MemoryMarshal.GetArrayDataReference(_buffer), start), count);
    }

    /// <summary>Overwrites a byte written before.</summary>
    /// <param name="position">Its offset.</param>
    /// <param name="value">The value.</param>
    public void PatchByte(int position, byte value)
    {
        Invariant.Holds(position >= 0 && position < _length);
        _buffer[position] = value;
    }

    /// <summary>Overwrites four bytes written before, such as a length known only afterwards.</summary>
    /// <param name="position">Offset of the first byte.</param>
    /// <param name="value">The value.</param>
    public void PatchInt32(int position, int value)
    {
        Invariant.Holds(position >= 0 && position + 4 <= _length);
        BinaryPrimitives.WriteInt32LittleEndian(_buffer.AsSpan(position, 4), value);
    }

    // For names as short as ours, Ascii.FromUtf16 spends most of its time on choosing a way.
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static bool TryNarrow(ReadOnlySpan<char> text, Span<byte> ascii)
    {
        const int Step = 16;
        if (text.Length < Step)
        {
            int bits = 0;
            for (int i = 0; i < text.Length; i++)
            {
                bits |= text[i];
                ascii[i] = (byte)text[i];
            }

            return bits < 0x80;
        }

        // The last step ends where the text ends, and may repeat some characters.
        ref ushort source = ref Unsafe.As<char, ushort>(ref MemoryMarshal.GetReference(text));
        Vector128<ushort> all = default;
        for (nuint at = 0, last = (nuint)(text.Length - Step); ; at = Math.Min(at + Step, last))
        {
            Vector128<ushort> front = Vector128.LoadUnsafe(ref source, at);
            Vector128<ushort> back = Vector128.LoadUnsafe(ref source, at + (Step / 2));
            Vector128.Narrow(front, back).StoreUnsafe(ref MemoryMarshal.GetReference(ascii), at);
            all |= front | back;
            if (at == last)
            {
                return (all & Vector128.Create((ushort)0xFF80)) == default;
            }
        }
    }

    [MethodImpl(MethodImplOptions.NoInlining)]
    private void WriteUtf8(string value)
    {
        int bytes = Encoding.UTF8.GetByteCount(value);
        WriteInt32(bytes);
        Encoding.UTF8.GetBytes(value, Reserve(bytes));
    }

    [MethodImpl(MethodImplOptions.NoInlining)]
    private void Grow(int count)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(count);
        Array.Resize(ref _buffer, Math.Max(_buffer.Length * 2, checked(_length + count)));
    }
}
