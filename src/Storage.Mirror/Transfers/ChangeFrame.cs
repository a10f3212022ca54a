using Storage.Coding;
using Storage.Wire;

namespace Storage.Mirror;

/// <summary>Bytes at an offset, and the number of zeroes behind them.</summary>
internal readonly record struct ChangedRange(long Offset, ReadOnlyMemory<byte> Data, int Zeroes);

/// <summary>All changes between two offsets of a volume: from i64; for each range offset i64, zeroes i32, length i32,
/// data; to i64; CRC-32C of all that.</summary>
public sealed class ChangeFrame
{
    /// <summary>Bytes.</summary>
    public const int Longest = 4 << 20;

    private const int TailLength = sizeof(long) + sizeof(uint);

    private readonly WireWriter _writer = new();

    /// <summary>Its bytes so far.</summary>
    public int Length => _writer.Length;

    /// <summary>Checks all of a frame before any of it is used.</summary>
    /// <exception cref="MalformedDataException">It is damaged, begins elsewhere, or reaches beyond the
    /// size.</exception>
    internal static (List<ChangedRange> Ranges, long To) Decode(ReadOnlyMemory<byte> frame, long from, long size)
    {
        var tail = new WireReader(frame.Span[Math.Max(0, frame.Length - TailLength)..]);
        long to = tail.ReadInt64();
        Expect(tail.ReadUInt32() == Crc32C.Compute(frame.Span[..^sizeof(uint)]), "their checksum is wrong");
        var reader = new WireReader(frame.Span[..^TailLength]);
        Expect(reader.ReadInt64() == from && from <= to && to <= size, "they are not the next ones");
        var ranges = new List<ChangedRange>();
        while (reader.Remaining > 0)
        {
            (long offset, int zeroes, int length) = (reader.ReadInt64(), reader.ReadInt32(), reader.ReadBytes().Length);
            Expect(zeroes >= 0 && offset >= from && offset <= to - length - zeroes, "a range is out of place");
            ranges.Add(new ChangedRange(offset, frame.Slice(reader.Position - length, length), zeroes));
            from = offset + length + zeroes;
        }

        return (ranges, to);
    }

    internal void Begin(long from)
    {
        _writer.Clear();
        _writer.WriteInt64(from);
    }

    /// <summary>Adds data, or a run of so many zero bytes, at an offset of the volume.</summary>
    public void Add(long offset, ReadOnlySpan<byte> data, int zeroes)
    {
        _writer.WriteInt64(offset);
        _writer.WriteInt32(zeroes);
        _writer.WriteBytes(data);
    }

    /// <summary>Good until the next one begins.</summary>
    internal ReadOnlyMemory<byte> End(long to)
    {
        _writer.WriteInt64(to);
        _writer.WriteUInt32(Crc32C.Compute(_writer.WrittenSpan));
        return _writer.WrittenMemory;
    }

    private static void Expect(bool holds, string otherwise)
    {
        if (!holds)
        {
            throw new MalformedDataException($"the peer's changes are not taken: {otherwise}");
        }
    }
}
