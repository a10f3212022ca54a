using System.Runtime.InteropServices;
using Storage.Reactor.Native;

namespace Storage.Reactor.Sockets;

/// <summary>What the writer of a ring tells its reader; on a cache line of its own.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct SharedRingTail
{
    /// <summary>How far it has written.</summary>
    public ulong Written;

    /// <summary>Where it began anew, when everything before was read: the bytes between there and here are
    /// none.</summary>
    public ulong Restart;
}

/// <summary>
/// The writing end of a byte ring in memory shared with another process. Positions count bytes since the start and
/// never go back; the reader's is taken from shared memory once per look and believed only if it is possible.
/// </summary>
/// <remarks>Whenever the ring is found empty, writing goes on at its first byte: what is exchanged in small pieces
/// stays in the same few cache lines and pages, however large the ring is.</remarks>
/// <param name="tail">Where this end tells how far it has written.</param>
/// <param name="head">Where the reader tells how far it has read.</param>
/// <param name="data">The ring.</param>
/// <param name="size">Its bytes, a power of two.</param>
internal sealed unsafe class SharedRingWriter(SharedRingTail* tail, ulong* head, byte* data, int size)
{
    private const int LongCopy = PageBuffer.PageSize;

    private ulong _written;
    private ulong _read; // as the reader told last; _read <= _written <= _read + size
    private ulong _leftAt; // where writing stopped before it began anew: the reader tells this until it has seen that

    /// <summary>Bytes there is room for; -1 if the reader's position makes no sense.</summary>
    public int Room()
    {
        ulong read = Volatile.Read(ref *head);
        if (read != _leftAt)
        {
            if (read - _read > _written - _read)
            {
                return -1; // it went back, or read what was never written
            }

            _read = read;
        }

        return size - (int)(_written - _read);
    }

    /// <summary>Copies as much as there is room for from some ranges, then shows it to the reader.</summary>
    /// <returns>Bytes copied; -1 if the reader's position makes no sense.</returns>
    public int Write(IoVec* ranges, int count)
    {
        int room = Room();
        if (room < 0)
        {
            return room;
        }

        if (room == size && ((int)_written & (size - 1)) != 0)
        {
            _leftAt = _written;
            _read = _written = (_written + (uint)size) & ~((ulong)size - 1);
            tail->Restart = _written; // seen by whoever sees the position below
        }

        int left = room;
        for (; count > 0 && left > 0; ranges++, count--)
        {
            int length = (int)Math.Min((nuint)left, ranges->Length);
            int offset = (int)_written & (size - 1);
            int first = Math.Min(length, size - offset);
            Copy((byte*)ranges->Base, data + offset, first);
            Copy((byte*)ranges->Base + first, data, length - first);
            _written += (uint)length;
            left -= length;
        }

        if (left < room)
        {
            Volatile.Write(ref tail->Written, _written);
        }

        return room - left;
    }

    private static void Copy(byte* source, byte* target, int length)
    {
        if (length >= LongCopy)
        {
            ProcessorCache.CopyPast(source, target, length);
        }
        else
        {
            Buffer.MemoryCopy(source, target, length, length);
        }
    }
}

/// <summary>The reading end of a byte ring in memory shared with another process; see
/// <see cref="SharedRingWriter"/>.</summary>
/// <param name="tail">Where the writer tells how far it has written.</param>
/// <param name="head">Where this end tells how far it has read.</param>
/// <param name="data">The ring.</param>
/// <param name="size">Its bytes, a power of two.</param>
internal sealed unsafe class SharedRingReader(SharedRingTail* tail, ulong* head, byte* data, int size)
{
    private ulong _read;
    private ulong _written; // as the writer told last; _read <= _written <= _read + size

    /// <summary>Whether the writer's position is another than this end's: a cheap look, to be followed by
    /// <see cref="Available"/>.</summary>
    public bool HasNews => Volatile.Read(ref tail->Written) != _read;

    /// <summary>Bytes to read; -1 if the writer's position makes no sense.</summary>
    public int Available()
    {
        ulong written = Volatile.Read(ref tail->Written);
        ulong restart = Volatile.Read(ref tail->Restart); // does not change while there is something to read
        if (written == _written)
        {
            return (int)(_written - _read);
        }

        if (restart > _read)
        {
            if (
                _read != _written
                || restart - _read >= (uint)size
                || restart > written
                || ((int)restart & (size - 1)) != 0
            )
            {
                return -1; // only what was read may be left behind, and only for the ring's first byte
            }

            _read = _written = restart;
        }

        if (written - _read > (uint)size || written - _read < _written - _read)
        {
            return -1; // more than the ring holds, or it went back
        }

        _written = written;
        return (int)(_written - _read);
    }

    /// <summary>Copies bytes that <see cref="Available"/> has told of to some ranges, then gives their room back to the
    /// writer.</summary>
    /// <param name="ranges">Where they go.</param>
    /// <param name="count">Ranges.</param>
    /// <returns>Bytes copied: all there are, or as many as the ranges take.</returns>
    public int Read(IoVec* ranges, int count)
    {
        int available = (int)(_written - _read);
        int left = available;
        for (; count > 0 && left > 0; ranges++, count--)
        {
            int length = (int)Math.Min((nuint)left, ranges->Length);
            int offset = (int)_read & (size - 1);
            int first = Math.Min(length, size - offset);
            new ReadOnlySpan<byte>(data + offset, first).CopyTo(new Span<byte>((void*)ranges->Base, first));
            new ReadOnlySpan<byte>(data, length - first).CopyTo(
                new Span<byte>((byte*)ranges->Base + first, length - first)
            );
            _read += (uint)length;
            left -= length;
        }

        Volatile.Write(ref *head, _read);
        return available - left;
    }

    /// <summary>As <see cref="Read"/>, to one range and with the checksums of the blocks that it fills.</summary>
    public int ReadAndSum(BufferSegment target)
    {
        int length = Math.Min((int)(_written - _read), target.Length);
        int offset = (int)_read & (size - 1);
        int first = Math.Min(length, size - offset);
        target.FillAndSum(new ReadOnlySpan<byte>(data + offset, first));
        target.Slice(first, length - first).FillAndSum(new ReadOnlySpan<byte>(data, length - first));
        _read += (uint)length;
        Volatile.Write(ref *head, _read);
        return length;
    }
}
