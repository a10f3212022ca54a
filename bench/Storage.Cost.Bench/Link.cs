using System.Net;
using Storage.Reactor;
using Storage.Reactor.Sockets;

namespace Storage.Cost.Bench;

/// <summary>One end of a connection on virtual time. All that is sent within 50 µs arrives in one piece.</summary>
internal sealed class Link(Meter meter, IStreamHandler handler) : IByteStream
{
    private Link _peer = null!;
    private PageBuffer _outgoing = BufferPool.Shared.Rent(64 << 10);
    private int _length;
    private bool _isScheduled;
    private bool _isPaused;
    private bool _isClosed;

    public EndPoint? RemoteEndPoint => null;

    public long QueuedBytes => _length;

    public bool IsCongested => false;

    public long BytesReceived => _peer.BytesSent;

    public long BytesSent { get; private set; }

    private IStreamHandler Handler => handler;

    /// <summary>Connects two handlers, and gives the first one's end.</summary>
    public static Link Connect(Meter meter, IStreamHandler dialling, IStreamHandler accepting)
    {
        (Link near, Link far) = (new(meter, dialling), new(meter, accepting));
        (near._peer, far._peer) = (far, near);
        meter.Loop.Post(_ => Array.ForEach([near, far], end => end.Handler.OnConnected(end)), null);
        return near;
    }

    public Span<byte> Reserve(int length)
    {
        if (_length + length > _outgoing.Capacity)
        {
            PageBuffer larger = BufferPool.Shared.Rent(_length + length);
            _outgoing.Span[.._length].CopyTo(larger.Span);
            _outgoing.Release();
            _outgoing = larger;
        }

        return _outgoing.Span.Slice(_length, length);
    }

    public void Commit(int length)
    {
        _length += length;
        if (!_isScheduled)
        {
            _isScheduled = true;
            meter.After(50, static link => ((Link)link!).Deliver(), this);
        }
    }

    public void Send(ReadOnlySpan<byte> bytes)
    {
        bytes.CopyTo(Reserve(bytes.Length));
        Commit(bytes.Length);
    }

    public void Send(BufferSegment segment) => Send(segment.Span);

    public void ReceiveInto(BufferSegment payload) => throw new NotSupportedException("frames arrive whole here");

    public void PauseReceiving() => _isPaused = true;

    public void ResumeReceiving()
    {
        _isPaused = false;
        _peer.Commit(0);
    }

    public void CloseWhenFlushed() => Close();

    public void Close()
    {
        if (!_isClosed)
        {
            _isClosed = true;
            meter.Loop.Post(_ => handler.OnClosed(this, default), null);
            _peer.Close();
        }
    }

    private void Deliver()
    {
        _isScheduled = false;
        if (_length > 0 && !_peer._isPaused && !_isClosed)
        {
            int taken = _peer.Handler.OnReceived(_peer, _outgoing.Slice(0, _length));
            _outgoing.Span[taken.._length].CopyTo(_outgoing.Span);
            (_length, BytesSent) = (_length - taken, BytesSent + taken);
        }
    }
}
