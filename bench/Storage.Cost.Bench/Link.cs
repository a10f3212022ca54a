using System.Net;
using System.Runtime.CompilerServices;
using Storage.Reactor;
using Storage.Reactor.Sockets;

namespace Storage.Cost.Bench;

/// <summary>One end of a connection on virtual time. All that is sent during its delay arrives in one piece, which
/// counts as one packet.</summary>
internal sealed class Link(Meter meter, IStreamHandler handler) : IByteStream
{
    // Processors take no virtual time, so this stands for the daemons' work too. A write has four hops, and 32 writes
    // at once thus come at the 16 000 a second that the core of an OSD serves.
    private const int DelayMicroseconds = 500;

    private Link _peer = null!;
    private PageBuffer _outgoing = BufferPool.Shared.Rent(64 << 10);
    private int _length;
    private BufferSegment _payload;
    private int _payloadFilled;
    private bool _isScheduled;
    private bool _isPaused;
    private bool _isClosed;

    public EndPoint? RemoteEndPoint => null;

    public long QueuedBytes => _length;

    public bool IsCongested { get; private set; }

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
        IsCongested |= _length >= StreamOptions.Default.HighWatermark;
        if (!_isScheduled)
        {
            _isScheduled = true;
            meter.After(DelayMicroseconds, static link => ((Link)link!).Deliver(), this);
        }
    }

    public void Send(ReadOnlySpan<byte> bytes)
    {
        bytes.CopyTo(Reserve(bytes.Length));
        Commit(bytes.Length);
    }

    public void Send(BufferSegment segment)
    {
        CopyAsKernel(segment.Span, Reserve(segment.Length));
        Commit(segment.Length);
    }

    public void ReceiveInto(BufferSegment payload)
    {
        payload.Buffer!.Retain();
        (_payload, _payloadFilled) = (payload, 0);
    }

    public void PauseReceiving() => _isPaused = true;

    public void ResumeReceiving()
    {
        _isPaused = false;
        _peer.Commit(0);
        meter.Tls?.EndPassSoon();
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

    // A socket sends from its caller's pages, and receives into them. bench/cost leaves these copies out by this name.
    [MethodImpl(MethodImplOptions.NoInlining)]
    private static void CopyAsKernel(ReadOnlySpan<byte> from, Span<byte> to) => from.CopyTo(to);

    private void Deliver()
    {
        _isScheduled = false;
        if (_length == 0 || _peer._isPaused || _isClosed)
        {
            return;
        }

        meter.Packets++;
        int taken = _peer.Receive(_outgoing.Slice(0, _length));
        PageBuffer shown = _outgoing;
        _outgoing = shown.References == 1 ? shown.Retain() : BufferPool.Shared.Rent(shown.Capacity);
        shown.Span[taken.._length].CopyTo(_outgoing.Span);
        shown.Release();
        (_length, BytesSent) = (_length - taken, BytesSent + taken);
        if (IsCongested && _length <= StreamOptions.Default.HighWatermark / 2)
        {
            IsCongested = false;
            handler.OnWritable(this);
        }

        meter.Tls?.EndPassSoon();
    }

    private int Receive(BufferSegment bytes)
    {
        int taken = 0;
        for (bool goesOn = true; goesOn && taken < bytes.Length && !_isPaused && !_isClosed; )
        {
            BufferSegment rest = bytes.Slice(taken, bytes.Length - taken);
            int count = _payload.Buffer is null ? handler.OnReceived(this, rest) : FillPayload(rest.Span);
            taken += count;
            goesOn = count > 0 || _payload.Buffer is not null;
        }

        return taken;
    }

    private int FillPayload(ReadOnlySpan<byte> bytes)
    {
        int count = Math.Min(bytes.Length, _payload.Length - _payloadFilled);
        CopyAsKernel(bytes[..count], _payload.Span[_payloadFilled..]);
        if ((_payloadFilled += count) == _payload.Length)
        {
            (BufferSegment done, _payload) = (_payload, default);
            handler.OnPayload(this, done);
            done.Buffer!.Release();
        }

        return count;
    }
}
