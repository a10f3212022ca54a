using System.Buffers.Binary;
using System.Text;
using Storage.Block;
using Storage.Coding;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>Reads what <see cref="DiffWriter"/> or Ceph wrote.</summary>
/// <param name="stream">Where from.</param>
/// <param name="wait">Waits for what is being read: whoever holds a lock keeps it meanwhile.</param>
internal sealed class DiffReader(Stream stream, Func<Task, ValueTask> wait)
{
    private const int LongestName = 4096;

    private readonly byte[] _bytes = new byte[16];
    private uint _checksum;
    private VolumeExtent? _first; // read ahead
    private bool _isAtEnd;

    /// <summary>The snapshot since which changes follow; null for all data.</summary>
    public string? From { get; private set; }

    /// <summary>The snapshot that it holds; null for none.</summary>
    public string? To { get; private set; }

    /// <summary>Bytes of the volume.</summary>
    public long Size { get; private set; } = -1;

    /// <summary>What the writer knew of the snapshots; null in streams of Ceph and of releases up to 1.3.</summary>
    public DiffNote? Note { get; private set; }

    /// <summary>Where it says that it continues another stream; 0 if it does not.</summary>
    public long Start { get; private set; }

    /// <summary>Where its first range begins; null if it has none.</summary>
    public long? FirstOffset { get; private set; }

    /// <summary>The end was read, and a checksum behind it was right.</summary>
    public bool IsChecked { get; private set; }

    /// <summary>A second stream follows behind the end that was read.</summary>
    public bool IsFollowed { get; private set; }

    /// <summary>Reads what comes before the first range's data.</summary>
    /// <exception cref="MalformedDataException">It is no such stream.</exception>
    /// <exception cref="EndOfStreamException">It ends too early.</exception>
    public async ValueTask BeginAsync(CancellationToken cancellation)
    {
        byte[] banner = new byte[DiffWriter.Banner.Length];
        await ReadAsync(banner, cancellation);
        if (!banner.AsSpan().SequenceEqual(DiffWriter.Banner.Span))
        {
            throw new MalformedDataException(
                "this is no 'rbd diff v1' stream; 'storage volume import' takes images, and a compressed stream has "
                    + "to be unpacked first"
            );
        }

        char tag;
        while ((tag = await ReadTagAsync(cancellation)) is 'f' or 't' or 's')
        {
            if (tag == 's')
            {
                await ReadAsync(_bytes.AsMemory(0, 8), cancellation);
                Size = BinaryPrimitives.ReadInt64LittleEndian(_bytes);
                continue;
            }

            string name = await ReadNameAsync(cancellation);
            if (tag == 'f')
            {
                From = name;
            }
            else if (DiffNote.TryParse(name) is { } note)
            {
                Note = note;
            }
            else
            {
                To = name;
            }
        }

        if (Size is < 0 or > VolumeInfo.LargestSize)
        {
            throw new MalformedDataException($"the stream names no size from 0 to {VolumeInfo.LargestSize} bytes");
        }

        _first = await ReadRangeAsync(tag, cancellation);
        FirstOffset = _first?.Offset;
        Start = _first is { IsAllocated: false, Length: 0 } mark ? mark.Offset : 0;
    }

    /// <summary>Reads which range comes next; its data, if it has any, is then to be read.</summary>
    /// <returns>The range, "allocated" if data follows; null at the end, which is right.</returns>
    /// <exception cref="MalformedDataException">It is damaged.</exception>
    /// <exception cref="EndOfStreamException">It ends too early.</exception>
    public async ValueTask<VolumeExtent?> NextAsync(CancellationToken cancellation)
    {
        if (_first is null && !_isAtEnd)
        {
            return await ReadRangeAsync(await ReadTagAsync(cancellation), cancellation);
        }

        (VolumeExtent? first, _first) = (_first, null);
        return first;
    }

    private async ValueTask<VolumeExtent?> ReadRangeAsync(char tag, CancellationToken cancellation)
    {
        if (tag == 'e')
        {
            await CheckAsync(cancellation);
            _isAtEnd = true;
            return null;
        }

        if (tag is not ('w' or 'z'))
        {
            throw new MalformedDataException($"the stream has a record of the unknown kind 0x{(int)tag:x2}");
        }

        await ReadAsync(_bytes, cancellation);
        long offset = BinaryPrimitives.ReadInt64LittleEndian(_bytes),
            length = BinaryPrimitives.ReadInt64LittleEndian(_bytes.AsSpan(8));
        return offset >= 0 && length >= 0 && offset <= Size - length
            ? new VolumeExtent(offset, length, tag == 'w')
            : throw new MalformedDataException($"the stream has {length} bytes at {offset} of a volume of {Size}");
    }

    /// <summary>Fills memory with what comes next.</summary>
    /// <exception cref="EndOfStreamException">There is not so much.</exception>
    public async ValueTask ReadAsync(Memory<byte> destination, CancellationToken cancellation)
    {
        if (await ReadUpToAsync(destination, cancellation) < destination.Length)
        {
            throw new EndOfStreamException("the stream ends too early");
        }

        _checksum = Crc32C.Compute(destination.Span, _checksum);
    }

    private async ValueTask<char> ReadTagAsync(CancellationToken cancellation)
    {
        await ReadAsync(_bytes.AsMemory(0, 1), cancellation);
        return (char)_bytes[0];
    }

    private async ValueTask<string> ReadNameAsync(CancellationToken cancellation)
    {
        await ReadAsync(_bytes.AsMemory(0, 4), cancellation);
        int length = BinaryPrimitives.ReadInt32LittleEndian(_bytes);
        if (length is < 0 or > LongestName)
        {
            throw new MalformedDataException($"the stream names a snapshot with {length} bytes");
        }

        byte[] name = new byte[length];
        await ReadAsync(name, cancellation);
        return Encoding.UTF8.GetString(name);
    }

    // Streams of Ceph end without a checksum.
    private async ValueTask CheckAsync(CancellationToken cancellation)
    {
        uint expected = _checksum;
        int length = await ReadUpToAsync(_bytes.AsMemory(0, 8), cancellation);
        if (length == 0)
        {
            return;
        }

        if (!DiffWriter.ChecksumMark.Span.StartsWith(_bytes.AsSpan(0, Math.Min(length, 4))))
        {
            throw new MalformedDataException("the stream goes on behind its end");
        }

        if (length < 8)
        {
            throw new EndOfStreamException("the stream ends within its checksum");
        }

        if (BinaryPrimitives.ReadUInt32LittleEndian(_bytes.AsSpan(4)) != expected)
        {
            throw new MalformedDataException("the stream was damaged on its way: its checksum is wrong");
        }

        IsChecked = true;
        length = await ReadUpToAsync(_bytes.AsMemory(0, DiffWriter.Banner.Length), cancellation);
        IsFollowed = _bytes.AsSpan(0, length).SequenceEqual(DiffWriter.Banner.Span);
    }

    private async ValueTask<int> ReadUpToAsync(Memory<byte> destination, CancellationToken cancellation)
    {
        int done = 0;
        while (done < destination.Length)
        {
            ValueTask<int> read = stream.ReadAsync(destination[done..], cancellation);
            int count;
            if (read.IsCompletedSuccessfully)
            {
                count = read.Result;
            }
            else
            {
                Task<int> reading = read.AsTask();
                await wait(reading);
                count = await reading;
            }

            if (count == 0)
            {
                break;
            }

            done += count;
        }

        return done;
    }
}
