using Storage.Invariants;
using Storage.Reactor;

namespace Storage.Security.Tls;

// Receiving. One record is opened at a time, so that the rest of a payload goes straight to its own pages.
public sealed partial class TlsStream
{
    private PageBuffer? _opened;
    private int _start; // first byte not consumed
    private int _end;
    private BufferSegment _payload;
    private int _payloadFilled;
    private bool _isPaused;

    /// <inheritdoc/>
    public void ReceiveInto(BufferSegment payload)
    {
        Invariant.Holds(payload.Buffer is not null && payload.Length > 0 && _payload.Buffer is null);
        payload.Buffer.Retain();
        (_payload, _payloadFilled) = (payload, 0);
    }

    /// <inheritdoc/>
    public void PauseReceiving()
    {
        _isPaused = true;
        _carrier.Stream.PauseReceiving();
    }

    /// <inheritdoc/>
    public void ResumeReceiving()
    {
        if (_isPaused)
        {
            _isPaused = false;
            if (_records is not null)
            {
                _layer.Loop.Post(static self => ((TlsStream)self!).Advance(), this);
            }

            _carrier.Stream.ResumeReceiving();
        }
    }

    private void Deliver()
    {
        for (bool goesOn = true; goesOn && !_isEnding && !_isPaused; )
        {
            goesOn = _payload.Buffer is null ? Show() || OpenNext() : FillPayload();
        }

        // The next connection that receives gets this memory, which is in the cache.
        if (_start == _end && _opened is not null)
        {
            _opened.Release();
            (_opened, _start, _end) = (null, 0, 0);
        }
    }

    // False if the handler needs more than there is.
    private bool Show()
    {
        if (_start == _end)
        {
            return false;
        }

        int consumed = _handler.OnReceived(this, new BufferSegment(_opened, _start, _end - _start));
        _start += consumed;
        return consumed > 0 || _payload.Buffer is not null || _isPaused || _isEnding;
    }

    private bool OpenNext()
    {
        if (!_records!.MayHaveMore)
        {
            return false;
        }

        PageBuffer? before = _opened;
        if (before is not { References: 1 })
        {
            _opened = _layer.Options.Pool.Rent(_layer.Options.ReceiveBufferSize); // the handler keeps a part of it
        }

        before?.Span[_start.._end].CopyTo(_opened!.Span);
        (_start, _end) = (0, _end - _start);
        if (before != _opened)
        {
            before?.Release();
        }

        Invariant.Holds(_end < _opened!.Capacity);
        int count = _records.Read(_opened.Span[_end..]);
        _end += count;
        return count > 0;
    }

    private bool FillPayload()
    {
        Span<byte> room = _payload.Span[_payloadFilled..];
        int count = Math.Min(_end - _start, room.Length);
        if (count > 0)
        {
            _opened!.Span.Slice(_start, count).CopyTo(room);
            _start += count;
        }
        else if (_records!.MayHaveMore)
        {
            count = _records.Read(room);
        }

        _payloadFilled += count;
        if (count == room.Length)
        {
            BufferSegment done = _payload;
            _payload = default;
            _handler.OnPayload(this, done);
            done.Buffer!.Release();
        }

        return count > 0;
    }

    private void ReleaseReceiver()
    {
        _opened?.Release();
        _payload.Buffer?.Release();
        (_opened, _payload) = (null, default);
    }
}
