using System.Buffers;
using System.Buffers.Binary;
using Storage.Block;
using Storage.Files;
using Storage.Reactor;
using Storage.Reactor.Sockets;

namespace Storage.Nfs;

/// <summary>A place in an <see cref="XdrWriter"/>, to which it can go back.</summary>
/// <param name="Position">The bytes that it had copied by then.</param>
/// <param name="Contents">The contents of files that it had by then.</param>
public readonly record struct XdrMark(int Position, int Contents);

/// <summary>Writes XDR (RFC 4506). The data of files is not copied, but sent from the buffers in which it arrived.
/// </summary>
public sealed class XdrWriter : IDisposable
{
    private const uint LastFragment = 0x8000_0000;

    private readonly List<(int Position, FileContent Content)> _contents = [];
    private byte[] _bytes = ArrayPool<byte>.Shared.Rent(512);
    private int _position;
    private int _contentBytes;

    /// <summary>The bytes of the whole message.</summary>
    public int Length => _position + _contentBytes;

    /// <summary>The present place.</summary>
    public XdrMark Mark => new(_position, _contents.Count);

    /// <summary>Writes an unsigned int.</summary>
    public XdrWriter Write(uint value)
    {
        BinaryPrimitives.WriteUInt32BigEndian(Reserve(sizeof(uint)), value);
        return this;
    }

    /// <summary>Writes an int.</summary>
    public XdrWriter Write(int value) => Write((uint)value);

    /// <summary>Writes a bool.</summary>
    public XdrWriter Write(bool value) => Write(value ? 1 : 0);

    /// <summary>Writes an unsigned hyper.</summary>
    public XdrWriter WriteHyper(ulong value)
    {
        BinaryPrimitives.WriteUInt64BigEndian(Reserve(sizeof(ulong)), value);
        return this;
    }

    /// <summary>Writes a hyper.</summary>
    public XdrWriter WriteHyper(long value) => WriteHyper((ulong)value);

    /// <summary>Writes bytes whose length the reader knows, and their padding.</summary>
    public XdrWriter WriteFixed(ReadOnlySpan<byte> bytes)
    {
        bytes.CopyTo(Reserve(bytes.Length));
        Reserve(-bytes.Length & 3).Clear();
        return this;
    }

    /// <summary>Writes bytes with their length.</summary>
    public XdrWriter WriteOpaque(ReadOnlySpan<byte> bytes) => Write(bytes.Length).WriteFixed(bytes);

    /// <summary>Writes a file's data with its length, and takes over its disposal.</summary>
    public void WriteOpaque(FileContent content)
    {
        Write(content.Length);
        _contents.Add((_position, content));
        _contentBytes += content.Length;
        Reserve(-content.Length & 3).Clear();
    }

    /// <summary>Writes a whole message of another server. Only the beginning of a long one is copied, and the
    /// writer takes a reference of its own to the rest.</summary>
    public void WriteMessage(BufferSegment message)
    {
        const int LongestCopy = 4096;
        int copied = Math.Min(message.Length, LongestCopy);
        message.Span[..copied].CopyTo(Reserve(copied));
        if (copied < message.Length)
        {
            var rest = new FileContent();
            rest.Add(new VolumePiece(message.Slice(copied, message.Length - copied), message.Length - copied));
            _contents.Add((_position, rest));
            _contentBytes += rest.Length;
        }
    }

    /// <summary>Replaces the unsigned int that was written at a place.</summary>
    public void Patch(XdrMark mark, uint value) =>
        BinaryPrimitives.WriteUInt32BigEndian(_bytes.AsSpan(mark.Position), value);

    /// <summary>The bytes that were written since a place, without the data of files.</summary>
    public ReadOnlySpan<byte> Since(XdrMark mark) => _bytes.AsSpan(mark.Position.._position);

    /// <summary>Forgets what was written since a place.</summary>
    public void Rewind(XdrMark mark)
    {
        for (; _contents.Count > mark.Contents; _contents.RemoveAt(_contents.Count - 1))
        {
            _contentBytes -= _contents[^1].Content.Length;
            _contents[^1].Content.Dispose();
        }

        _position = mark.Position;
    }

    /// <summary>Copies the whole message.</summary>
    public byte[] ToArray()
    {
        var message = new byte[Length];
        (int from, int to) = (0, 0);
        foreach ((int position, FileContent content) in _contents)
        {
            _bytes.AsSpan(from..position).CopyTo(message.AsSpan(to));
            to += position - from;
            content.CopyTo(message.AsSpan(to));
            (from, to) = (position, to + content.Length);
        }

        _bytes.AsSpan(from.._position).CopyTo(message.AsSpan(to));
        return message;
    }

    /// <summary>Copies the whole message into a buffer, which the caller releases.</summary>
    public BufferSegment ToBuffer()
    {
        BufferSegment copy = BufferPool.Shared.Rent(Math.Max(1, Length)).Slice(0, Length);
        ToArray().CopyTo(copy.Span);
        return copy;
    }

    /// <summary>Sends the message as one record (RFC 5531, section 11).</summary>
    public void SendTo(IByteStream stream)
    {
        BinaryPrimitives.WriteUInt32BigEndian(stream.Reserve(sizeof(uint)), LastFragment | (uint)Length);
        stream.Commit(sizeof(uint));
        int from = 0;
        foreach ((int position, FileContent content) in _contents)
        {
            stream.Send(_bytes.AsSpan(from..position));
            from = position;
            foreach (VolumePiece piece in content.Pieces)
            {
                stream.Send(piece.Data);
                for (int left = piece.Length - piece.Data.Length; left > 0; left -= Volume.Zeroes.Capacity)
                {
                    stream.Send(Volume.Zeroes.Slice(0, Math.Min(left, Volume.Zeroes.Capacity)));
                }
            }
        }

        stream.Send(_bytes.AsSpan(from.._position));
    }

    /// <summary>Gives its buffers back.</summary>
    public void Dispose()
    {
        Rewind(default);
        if (_bytes.Length > 0)
        {
            ArrayPool<byte>.Shared.Return(_bytes);
            _bytes = [];
        }
    }

    private Span<byte> Reserve(int length)
    {
        if (_position + length > _bytes.Length)
        {
            byte[] larger = ArrayPool<byte>.Shared.Rent(2 * (_position + length));
            _bytes.AsSpan(0, _position).CopyTo(larger);
            ArrayPool<byte>.Shared.Return(_bytes);
            _bytes = larger;
        }

        _position += length;
        return _bytes.AsSpan(_position - length, length);
    }
}
