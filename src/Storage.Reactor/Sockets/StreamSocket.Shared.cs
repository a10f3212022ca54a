using System.Net.Sockets;
using Storage.Reactor.Native;

namespace Storage.Reactor.Sockets;

// Shared memory in the place of the kernel: sending and receiving are the same operations, which end at once or when
// the loop looks at the rings. The Unix socket carries nothing more; that it ends is how this side learns that the
// other one has closed or died.
public sealed unsafe partial class StreamSocket
{
    // What is due to a payload goes there at once; of the rest not more than this is taken at a time, since data behind
    // a header would have to be copied again.
    private const int SharedPiece = 16 << 10;

    private SharedStream? _shared;
    private bool _sharing;
    private bool _peerHasEnded;
    private int _peersEnd; // result of the last receive, once the peer has ended

    /// <summary>True if bytes go through memory that both processes share.</summary>
    public bool IsShared => _sharing;

    /// <summary>As <see cref="TryConnect"/>, but to a listener that takes connections to be carried on in shared
    /// memory. Should it not be able to after all, the socket carries them.</summary>
    /// <param name="loop">The loop.</param>
    /// <param name="endPoint">The address of a <see cref="StreamListener"/> for shared memory.</param>
    /// <param name="handler">Its owner.</param>
    /// <param name="options">Settings.</param>
    /// <returns>The socket; null if this loop or system cannot, or nobody to be trusted listens there.</returns>
    public static StreamSocket? TryConnectShared(
        ReactorLoop loop,
        UnixDomainSocketEndPoint endPoint,
        IStreamHandler handler,
        StreamOptions? options = null
    )
    {
        ArgumentNullException.ThrowIfNull(loop);
        ArgumentNullException.ThrowIfNull(endPoint);
        ArgumentNullException.ThrowIfNull(handler);
        options ??= StreamOptions.Default;
        if (!loop.SupportsSharedMemory)
        {
            return null;
        }

        int doorbell = loop.DoorbellDescriptor,
            fd = SocketCalls.TryConnect(endPoint, options.TrustedUser);
        if (fd < 0)
        {
            return null;
        }

        SharedStream? shared = SharedStream.TryCreate(options.SharedRingSize, out int memory);
        bool sent = shared is not null && SharedGreeting.TrySend(fd, options.SharedRingSize, [memory, doorbell]);
        SharedGreeting.Close([memory]);
        if (!sent)
        {
            shared?.Dispose();
            _ = Libc.Close(fd);
            return null;
        }

        var socket = new StreamSocket(loop, fd, handler, options) { _state = State.Connecting, _shared = shared };
        socket._connect.InFlight = true;
        loop.ReceiveMessage(
            fd,
            socket._native->Greeting.Prepare(),
            pollFirst: true,
            socket._connect,
            Libc.MessageCloexec
        );
        socket.LimitConnecting();
        return socket;
    }

    /// <summary>Whether a look at the rings would bring this socket further.</summary>
    internal bool HasSharedNews =>
        (_receive.InFlight && (_shared!.HasData || _peerHasEnded)) || (_send.InFlight && _shared!.HasRoom);

    /// <summary>Ends the operations that can end. Takes what was there when it began: a fast peer does not keep the
    /// loop from the others.</summary>
    internal void LookAtShared()
    {
        if (_send.InFlight && !_peerHasEnded && _shared!.HasRoom)
        {
            SendShared();
            if (_state != State.Open)
            {
                return;
            }
        }

        int available = _shared!.Available();
        bool ended = _peerHasEnded && available == 0;
        if (available < 0)
        {
            EndShared(-IoError.Protocol);
            return;
        }

        while (_receive.InFlight && available > 0)
        {
            int count =
                _receivesPayload && _sumsPayload
                    ? _shared.ReadAndSum(_payload.Slice(_payloadFilled, _payload.Length - _payloadFilled))
                    : _shared.Read(_native->ReceiveHeader.Vectors, (int)_native->ReceiveHeader.VectorCount);
            available -= count;
            _receive.Complete(count);
        }

        if (_state != State.Open)
        {
            return;
        }

        _loop.AreDoorbellsDue |= _shared.EndReading();
        if (ended && _receive.InFlight)
        {
            EndShared(_peersEnd);
        }
    }

    /// <summary>The doorbell to ring, or -1.</summary>
    internal int TakeDoorbell()
    {
        if (!_shared!.BellDue)
        {
            return -1;
        }

        _shared.BellDue = false;
        return _shared.PeersDoorbell;
    }

    internal void AnnounceSleep(bool sleeps) =>
        _shared!.Announce(
            !sleeps
                ? SharedStream.Wish.Nothing
                : (_receive.InFlight ? SharedStream.Wish.Data : SharedStream.Wish.Nothing)
                    | (_send.InFlight ? SharedStream.Wish.Room : SharedStream.Wish.Nothing)
        );

    /// <summary>The answer to the offer is there.</summary>
    private bool TakeAnswer(int received)
    {
        Span<int> descriptors = stackalloc int[2];
        bool sound = _native->Greeting.TryTake(received, out int ringSize, descriptors);
        if (sound && ringSize == _options.SharedRingSize && descriptors[0] >= 0)
        {
            _shared!.PeersDoorbell = descriptors[0];
            return true;
        }

        SharedGreeting.Close(descriptors);
        _shared!.Dispose();
        _shared = null;
        return sound && ringSize == 0;
    }

    private void StartSharing()
    {
        _sharing = true;
        _loop.AddShared(this);
        WatchPeer();
    }

    private void WatchPeer()
    {
        // Another structure than the one that tells where received bytes go: this one stays with the kernel.
        _hangUp.InFlight = true;
        _loop.ReceiveMessage(_fd, _native->Greeting.Prepare(), pollFirst: true, _hangUp, Libc.MessageCloexec);
    }

    private void OnHangUp(int result)
    {
        if (_state != State.Open)
        {
            FinishIfIdle();
            return;
        }

        if (result is -IoError.Interrupted or -IoError.TryAgain)
        {
            WatchPeer();
            return;
        }

        if (result is not (0 or -IoError.ConnectionReset) || !_loop.IsAccepting)
        {
            EndShared(result > 0 ? -IoError.Protocol : result); // nothing is sent here any more
            return;
        }

        // What the peer wrote before is all there, and is delivered first; by later passes as far as the handler does
        // not take it now.
        _peerHasEnded = true;
        _peersEnd = result;
        LookAtShared();
        if (_state == State.Open && _send.InFlight)
        {
            EndShared(-IoError.BrokenPipe); // nobody will make room
        }
    }

    private void ReleaseShared()
    {
        if (_sharing)
        {
            _loop.RemoveShared(this);
        }

        _shared?.Dispose();
    }

    private void EndShared(int result)
    {
        Close(new IoError(-result));
        FinishIfIdle();
    }

    private void SendShared()
    {
        int written = -IoError.BrokenPipe;
        if (!_peerHasEnded)
        {
            written = _shared!.Write(_native->SendHeader.Vectors, (int)_native->SendHeader.VectorCount);
            _loop.AreDoorbellsDue |= _shared.BellDue;
            written = written < 0 ? -IoError.Protocol : written;
        }

        if (written != 0) // else it stays in flight until there is room
        {
            _send.Complete(written);
        }
    }
}
