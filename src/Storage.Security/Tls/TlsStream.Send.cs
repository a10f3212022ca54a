using System.Buffers;
using Storage.Reactor;
using Storage.Reactor.Sockets;

namespace Storage.Security.Tls;

// Sending. Small pieces gather until the end of the loop's pass and share records; large ones are sealed where they
// lie.
public sealed partial class TlsStream
{
    private const int LongestGathered = 8 << 10;

    private ArrayBufferWriter<byte>? _early; // sent before the handshake's end
    private PageBuffer? _gathered;
    private int _gatheredLength;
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

        _gathered ??= _layer.Options.Pool.Rent(_layer.Options.StagingBufferSize);
        if (_gathered.Capacity - _gatheredLength < length)
        {
            Seal();
        }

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
        if (bytes.Length <= LongestGathered)
        {
            bytes.CopyTo(Reserve(bytes.Length));
            Commit(bytes.Length);
            return;
        }

        Seal();
        Write(bytes);
    }

    /// <inheritdoc/>
    public void Send(BufferSegment segment)
    {
        if (segment.Length <= LongestGathered || _records is null)
        {
            Send(segment.IsEmpty ? [] : segment.Span);
            return;
        }

        Seal();
        if (!_isEnding)
        {
            _records.Write(segment);
            NoteQueued();
        }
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
