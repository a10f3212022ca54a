using System.Buffers.Binary;
using System.Text;
using Storage.Coding;

namespace Storage.Volumes;

/// <summary>
/// Writes what has changed in a volume as a stream that Ceph reads as well: <c>rbd diff v1</c>. After its banner come
/// records: 'f' and 't' with the snapshots' names (length u32, text), 's' with the size u64, then in ascending order
/// 'w' (offset u64, length u64, data) and 'z' (offset u64, length u64: zeroes), and 'e' at the end. Ceph looks no
/// further; here follow the letters <c>c32c</c> and the CRC-32C u32 of all before them. Two more records are harmless
/// to readers who do not know them: a first 't' with a <see cref="DiffNote"/>, which the second 't' replaces, and, in
/// a stream that continues another, a first 'z' of length 0 at the offset where it begins.
/// </summary>
/// <param name="stream">Where to.</param>
internal sealed class DiffWriter(Stream stream)
{
    public static ReadOnlyMemory<byte> Banner { get; } = "rbd diff v1\n"u8.ToArray();

    public static ReadOnlyMemory<byte> ChecksumMark { get; } = "c32c"u8.ToArray();

    private readonly byte[] _head = new byte[17];
    private uint _checksum;

    /// <summary>Writes what comes before the data.</summary>
    /// <param name="from">The snapshot since which changes follow; null for all data.</param>
    /// <param name="to">The snapshot that is written; null for the volume itself.</param>
    /// <param name="size">Bytes of the volume.</param>
    /// <param name="note">What is known of the snapshots; left out if <paramref name="to"/> is null.</param>
    /// <param name="start">The offset below which the stream leaves everything out.</param>
    /// <param name="cancellation">Gives up.</param>
    public async ValueTask BeginAsync(
        string? from,
        string? to,
        long size,
        DiffNote? note,
        long start,
        CancellationToken cancellation
    )
    {
        await WriteAsync(Banner, cancellation);
        await WriteNameAsync('f', from, cancellation);
        await WriteNameAsync('t', to is null ? null : note?.ToString(), cancellation);
        await WriteNameAsync('t', to, cancellation);
        _head[0] = (byte)'s';
        BinaryPrimitives.WriteInt64LittleEndian(_head.AsSpan(1), size);
        await WriteAsync(_head.AsMemory(0, 9), cancellation);
        if (start > 0)
        {
            await WriteZeroesAsync(start, 0, cancellation);
        }
    }

    /// <summary>Writes data.</summary>
    public async ValueTask WriteDataAsync(long offset, ReadOnlyMemory<byte> data, CancellationToken cancellation)
    {
        await WriteHeadAsync('w', offset, data.Length, cancellation);
        await WriteAsync(data, cancellation);
    }

    /// <summary>Writes that a range is zeroes.</summary>
    public ValueTask WriteZeroesAsync(long offset, long length, CancellationToken cancellation) =>
        WriteHeadAsync('z', offset, length, cancellation);

    /// <summary>Ends the stream, in one write: a reader who stops at the end breaks no pipe.</summary>
    public async ValueTask EndAsync(CancellationToken cancellation)
    {
        await stream.FlushAsync(cancellation);
        byte[] end = [(byte)'e', .. ChecksumMark.Span, 0, 0, 0, 0];
        BinaryPrimitives.WriteUInt32LittleEndian(end.AsSpan(5), Crc32C.Compute(end.AsSpan(0, 1), _checksum));
        await stream.WriteAsync(end, cancellation);
        await stream.FlushAsync(cancellation);
    }

    private ValueTask WriteHeadAsync(char tag, long offset, long length, CancellationToken cancellation)
    {
        _head[0] = (byte)tag;
        BinaryPrimitives.WriteInt64LittleEndian(_head.AsSpan(1), offset);
        BinaryPrimitives.WriteInt64LittleEndian(_head.AsSpan(9), length);
        return WriteAsync(_head, cancellation);
    }

    private async ValueTask WriteNameAsync(char tag, string? name, CancellationToken cancellation)
    {
        if (name is not null)
        {
            byte[] text = Encoding.UTF8.GetBytes(name);
            byte[] record = [(byte)tag, 0, 0, 0, 0, .. text];
            BinaryPrimitives.WriteInt32LittleEndian(record.AsSpan(1), text.Length);
            await WriteAsync(record, cancellation);
        }
    }

    private ValueTask WriteAsync(ReadOnlyMemory<byte> bytes, CancellationToken cancellation)
    {
        _checksum = Crc32C.Compute(bytes.Span, _checksum);
        return stream.WriteAsync(bytes, cancellation);
    }
}
