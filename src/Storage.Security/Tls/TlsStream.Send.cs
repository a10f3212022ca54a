using System.Buffers;
using Storage.Reactor;
using Storage.Reactor.Sockets;

namespace Storage.Security.Tls;

// Sending. A record costs OpenSSL as much as 8 KiB of data do, so only the last one of a loop's pass is not full.
// Pieces gather until they fill one, and the whole records of a large piece are sealed where they lie.
public sealed partial class TlsStream
{
    private ArrayBufferWriter<byte>? _early; // sent before the handshake's end
    private PageBuffer? _gathered; // only within a pass, so that all connections reuse memory that is in the cache
    private int _gatheredLength; // less than a record
    private bool _isSealDue;

    /// <inheritdoc/>
    public long QueuedBytes => _gatheredLength + (_early?.WrittenCount ?? 0) + _carrier.Stream.QueuedBytes;

    /// <inheritdoc/>
    public bool IsCongested { get; private set; }

    /// <inheritdoc/>
    public Span<byte> Reserve(int length)
    {
        if (_isClosed)
        {
            return new byte[length];
        }

        _gathered ??= _layer.Options.Pool.Rent(IRecords.Longest + _layer.Options.StagingBufferSize);
        return _gathered.Span.Slice(_gatheredLength, length);
    }

    /// <inheritdoc/>
    public void Commit(int length)
    {
        if (_isEnding)
        {
            return;
        }

        _gatheredLength += length;
        if (InFullRecords(_gatheredLength) is > 0 and var full)
        {
            Span<byte> gathered = _gathered!.Span[.._gatheredLength];
            _gatheredLength -= full;
            Write(gathered[..full]);
            gathered[full..].CopyTo(gathered);
        }

        NoteQueued();
        if (!_isSealDue)
        {
            _isSealDue = true;
            _layer.Loop.Defer(static self => ((TlsStream)self!).OnPassEnded(), this);
        }
    }

    /// <inheritdoc/>
    public void Send(ReadOnlySpan<byte> bytes)
    {
        bytes = bytes[FillRecord(bytes)..];
        int full = InFullRecords(bytes.Length);
        if (full > 0)
        {
            Write(bytes[..full]);
        }

        Gather(bytes[full..]);
    }

    /// <inheritdoc/>
    public void Send(BufferSegment segment)
    {
        if (segment.Length < IRecords.Longest || _records is null)
        {
            Send(segment.IsEmpty ? [] : segment.Span);
            return;
        }

        int start = FillRecord(segment.Span);
        int full = InFullRecords(segment.Length - start);
        if (full > 0 && !_isEnding)
        {
            _records.Write(segment.Slice(start, full));
            NoteQueued();
        }

        Gather(segment.Span[(start + full)..]);
    }

    void IStreamHandler.OnWritable(IByteStream stream) => EndCongestion();

    void IStreamHandler.OnDrained(IByteStream stream)
    {
        EndCongestion();
        if (_records is not null && QueuedBytes == 0)
        {
            _handler.OnDrained(this);
        }
    }

    private static int InFullRecords(int length) => length - (length % IRecords.Longest);

    // Returns the bytes that a record which was begun has taken.
    private int FillRecord(ReadOnlySpan<byte> bytes)
    {
        int count = _gatheredLength == 0 ? 0 : Math.Min(bytes.Length, IRecords.Longest - _gatheredLength);
        Gather(bytes[..count]);
        return count;
    }

    private void Gather(ReadOnlySpan<byte> bytes)
    {
        if (!bytes.IsEmpty && !_isEnding)
        {
            bytes.CopyTo(Reserve(bytes.Length));
            Commit(bytes.Length);
        }
    }

    private void OnPassEnded()
    {
        _isSealDue = false;
        Seal();
    }

    private void Seal()
    {
        if (_gatheredLength is > 0 and var length)
        {
            _gatheredLength = 0;
            Write(_gathered!.Span[..length]);
        }

        _gathered?.Release();
        _gathered = null;
    }

    private void Write(ReadOnlySpan<byte> bytes)
    {
        if (_isEnding)
        {
            return;
        }

        if (_records is null)
        {
            (_early ??= new ArrayBufferWriter<byte>()).Write(bytes);
        }
        else
        {
            _records.Write(bytes);
        }

        NoteQueued();
    }

    private void SendEarly()
    {
        if (_early is { } early)
        {
            _early = null;
            Write(early.WrittenSpan);
        }
    }

    private void NoteQueued()
    {
        IsCongested |= QueuedBytes >= _layer.Options.HighWatermark;
        EndIfFailed();
    }

    private void EndCongestion()
    {
        if (IsCongested && QueuedBytes <= _layer.Options.HighWatermark / 2)
        {
            IsCongested = false;
            _handler.OnWritable(this);
        }
    }

    private void ReleaseSender()
    {
        _gathered?.Release();
        (_gathered, _gatheredLength, _early) = (null, 0, null);
    }
}
