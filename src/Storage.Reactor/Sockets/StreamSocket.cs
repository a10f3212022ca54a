using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using Storage.Invariants;
using Storage.Reactor.Native;

namespace Storage.Reactor.Sockets;

/// <summary>
/// A TCP or Unix stream connection on a loop. Receives into one buffer of its own, or straight into the caller's;
/// queues what is sent and sends it at the end of the loop's pass, everything that is queued in one system call. All
/// members are called on the loop.
/// </summary>
public sealed unsafe partial class StreamSocket : IByteStream, IDisposable
{
    private readonly StreamOptions _options;
    private readonly Operation _receive;
    private readonly Operation _send;
    private readonly Operation _connect;
    private readonly Operation _hangUp;
    private ReactorLoop _loop;
    private IStreamHandler _handler;
    private NativeState* _native;
    private ILoopTimer? _connectTimer;
    private EndPoint? _remote;
    private int _fd;
    private State _state;
    private IoError _error;
    private Action<int, byte[]>? _given;

    private StreamSocket(ReactorLoop loop, int fd, IStreamHandler handler, StreamOptions options)
    {
        loop.AssertCurrent();
        _loop = loop;
        _fd = fd;
        _handler = handler;
        _options = options;
        _receive = new Operation(this, OperationKind.Receive);
        _send = new Operation(this, OperationKind.Send);
        _connect = new Operation(this, OperationKind.Connect);
        _hangUp = new Operation(this, OperationKind.HangUp);
        _native = (NativeState*)NativeMemory.AllocZeroed((nuint)sizeof(NativeState));
    }

    private enum State
    {
        Connecting,
        Open,
        GivingAway,
        Moving,
        Closing,
        Closed,
    }

    private enum OperationKind
    {
        Connect,
        Receive,
        Send,
        HangUp, // with shared memory: the peer has closed the socket
    }

    /// <summary>The loop it lives on.</summary>
    public ReactorLoop Loop => _loop;

    /// <inheritdoc/>
    public EndPoint? RemoteEndPoint => _remote ??= _state == State.Open ? SocketCalls.Address(_fd, remote: true) : null;

    /// <summary>The process at the other end of a Unix socket; 0 for others, or once the socket is closed.</summary>
    public int PeerProcess => _state == State.Open ? SocketCalls.PeerProcess(_fd) : 0;

    /// <summary>Whether it is a Unix socket whose other end belongs to this process's user or to root.</summary>
    public bool IsPeerTrusted => _state == State.Open && SocketCalls.IsTrusted(_fd, trustedUser: null);

    /// <summary>The user at the other end of a Unix socket; null once the socket is closed.</summary>
    public uint? PeerUser => _state == State.Open ? SocketCalls.PeerUser(_fd) : null;

    /// <summary>True while bytes can be sent and received.</summary>
    public bool IsOpen => _state == State.Open;

    /// <summary>Starts to connect; the handler hears <see cref="IStreamHandler.OnConnected"/> or
    /// <see cref="IStreamHandler.OnClosed"/>.</summary>
    /// <param name="loop">The loop.</param>
    /// <param name="endPoint">An IP address and port, or a Unix socket path.</param>
    /// <param name="handler">Its owner.</param>
    /// <param name="options">Settings.</param>
    /// <returns>The socket; may be closed, and data may be queued, before it is connected.</returns>
    public static StreamSocket Connect(
        ReactorLoop loop,
        EndPoint endPoint,
        IStreamHandler handler,
        StreamOptions? options = null
    )
    {
        ArgumentNullException.ThrowIfNull(loop);
        ArgumentNullException.ThrowIfNull(endPoint);
        ArgumentNullException.ThrowIfNull(handler);
        int fd = SocketCalls.Create(endPoint);
        var socket = new StreamSocket(loop, fd, handler, options ?? StreamOptions.Default)
        {
            _state = State.Connecting,
        };
        if (endPoint is not UnixDomainSocketEndPoint)
        {
            SocketCalls.SetTcpOptions(fd, socket._options);
        }

        SocketAddress address = endPoint.Serialize();
        Invariant.Holds(address.Size <= NativeState.LongestAddress);
        address.Buffer.Span[..address.Size].CopyTo(new Span<byte>(socket._native->Address, NativeState.LongestAddress));
        socket._connect.InFlight = true;
        loop.Connect(fd, socket._native->Address, (uint)address.Size, socket._connect);
        socket.LimitConnecting();
        return socket;
    }

    /// <summary>Connects to a listener on this machine if there is one, at once; the handler hears of it in the loop's
    /// next pass.</summary>
    /// <param name="loop">The loop.</param>
    /// <param name="endPoint">A Unix socket's address.</param>
    /// <param name="handler">Its owner.</param>
    /// <param name="options">Settings.</param>
    /// <returns>The socket; null if nobody listens there, has no room for more, or belongs to neither this process's
    /// user nor root nor <see cref="StreamOptions.TrustedUser"/>.</returns>
    public static StreamSocket? TryConnect(
        ReactorLoop loop,
        UnixDomainSocketEndPoint endPoint,
        IStreamHandler handler,
        StreamOptions? options = null
    )
    {
        ArgumentNullException.ThrowIfNull(loop);
        ArgumentNullException.ThrowIfNull(endPoint);
        ArgumentNullException.ThrowIfNull(handler);
        int fd = SocketCalls.TryConnect(endPoint, options?.TrustedUser);
        if (fd < 0)
        {
            return null;
        }

        var socket = new StreamSocket(loop, fd, handler, options ?? StreamOptions.Default)
        {
            _state = State.Connecting,
        };
        loop.Post(static s => ((StreamSocket)s!).OnConnectCompleted(0), socket);
        return socket;
    }

    /// <summary>Goes on with a connection that another process has given away.</summary>
    /// <param name="loop">The loop.</param>
    /// <param name="descriptor">The socket; owned from now on.</param>
    /// <param name="received">Bytes that have come and were not taken.</param>
    /// <param name="handler">Its owner.</param>
    /// <param name="options">Settings; the receive buffer has room for more than was received.</param>
    public static void Take(
        ReactorLoop loop,
        int descriptor,
        ReadOnlySpan<byte> received,
        IStreamHandler handler,
        StreamOptions? options = null
    )
    {
        ArgumentNullException.ThrowIfNull(loop);
        ArgumentNullException.ThrowIfNull(handler);
        SocketCalls.SetInherited(descriptor, false);
        bool isTcp = SocketCalls.Address(descriptor, remote: false) is not null;
        Adopt(loop, descriptor, handler, options ?? StreamOptions.Default, isTcp, received: received);
    }

    /// <summary>The peer's address of a connection that another process has given away.</summary>
    /// <param name="descriptor">The socket.</param>
    /// <returns>The address; null for Unix sockets.</returns>
    /// <exception cref="IOException">A TCP peer has reset the connection, and so has no address any more.</exception>
    public static EndPoint? PeerOf(int descriptor) =>
        SocketCalls.Address(descriptor, remote: false) is null
            ? null
            : SocketCalls.Address(descriptor, remote: true) ?? throw new IOException("its client has gone");

    /// <summary>Ends a connection that another process has given away, without going on with it.</summary>
    /// <param name="descriptor">The socket.</param>
    public static void Drop(int descriptor) => _ = Libc.Close(descriptor);

    /// <summary>Gives an open connection to another handler, as when a protocol goes on under TLS. That one hears
    /// <see cref="IStreamHandler.OnConnected"/> at once, and gets all bytes that were not consumed.</summary>
    /// <param name="handler">Its owner from now on.</param>
    public void HandTo(IStreamHandler handler)
    {
        _handler = handler;
        handler.OnConnected(this);
    }

    /// <summary>Gives the connection away, so that another process goes on with it: the handler hears nothing more.
    /// Nothing may be queued or awaited.</summary>
    /// <param name="given">Told the socket's descriptor, which is the caller's from then on and stays open in a program
    /// that this process executes, and the bytes that have come and were not taken; or -1 if the peer closed the
    /// connection meanwhile.</param>
    public void GiveAway(Action<int, byte[]> given)
    {
        Invariant.Holds(_state == State.Open && QueuedBytes == 0 && _payload.Buffer is null && !_sharing);
        _state = State.GivingAway;
        _given = given;
        if (IsInFlight)
        {
            _loop.CancelAll(_fd);
        }
        else
        {
            _loop.Post(static s => ((StreamSocket)s!).Give(), this);
        }
    }

    /// <inheritdoc/>
    public void Close() => Close(new IoError(IoError.Canceled));

    /// <summary>As <see cref="Close()"/>.</summary>
    public void Dispose() => Close();

    /// <summary>Ends the connection at once with a reason of the caller's.</summary>
    /// <param name="error">Handed to <see cref="IStreamHandler.OnClosed"/>; the first reason wins.</param>
    public void Close(IoError error)
    {
        _loop.AssertCurrent();
        if (_state is State.GivingAway or State.Closing or State.Closed)
        {
            return;
        }

        Invariant.Holds(_state != State.Moving);
        _state = State.Closing;
        _error = error;
        _connectTimer?.Cancel();
        _ = Libc.Shutdown(_fd, 2);
        if (_sharing)
        {
            _receive.InFlight = _send.InFlight = false; // they were never the kernel's
        }

        if (IsInFlight)
        {
            _loop.CancelAll(_fd);
        }
        else
        {
            _loop.Post(static s => ((StreamSocket)s!).Finish(), this);
        }
    }

    internal static void Adopt(
        ReactorLoop loop,
        int fd,
        IStreamHandler handler,
        StreamOptions options,
        bool tcp,
        SharedStream? shared = null,
        ReadOnlySpan<byte> received = default
    )
    {
        var socket = new StreamSocket(loop, fd, handler, options) { _state = State.Open, _shared = shared };
        if (tcp)
        {
            SocketCalls.SetTcpOptions(fd, options);
        }
        else
        {
            SocketCalls.SetUnixOptions(fd);
        }

        socket.Start(received);
    }

    private bool IsInFlight => _connect.InFlight || _receive.InFlight || _send.InFlight || _hangUp.InFlight;

    private void LimitConnecting() =>
        _connectTimer = _loop.Schedule(
            _options.ConnectTimeout,
            static s => ((StreamSocket)s!).Close(new IoError(IoError.TimedOut)),
            this
        );

    private void Start(ReadOnlySpan<byte> received = default)
    {
        if (_shared is not null)
        {
            StartSharing();
        }

        _receiveBuffer = _options.Pool.Rent(_options.ReceiveBufferSize);
        received.CopyTo(_receiveBuffer.Span);
        _end = received.Length;
        _handler.OnConnected(this);
        Deliver();
    }

    private void OnConnectCompleted(int result)
    {
        _connectTimer?.Cancel();
        bool understood = _shared is null || TakeAnswer(result);
        if (_state is State.Closing or State.Closed)
        {
            FinishIfIdle();
        }
        else if (result < 0 || !understood)
        {
            Close(new IoError(result > 0 ? IoError.Protocol : -result));
        }
        else
        {
            _state = State.Open;
            Start();
            ScheduleFlush();
        }
    }

    private void FinishIfIdle()
    {
        if (!IsInFlight && _state == State.GivingAway)
        {
            Give();
        }
        else if (!IsInFlight)
        {
            Finish();
        }
    }

    private void Give()
    {
        _state = State.Closed;
        int fd = _fd;
        byte[] rest = _receiveBuffer!.Span[_start.._end].ToArray();
        if (_error.Errno != 0)
        {
            _ = Libc.Close(fd);
            fd = -1;
        }
        else
        {
            SocketCalls.SetInherited(fd, true);
        }

        Release();
        _given!(fd, rest);
    }

    /// <summary>Nothing is in flight: the descriptor, the memory and the references can go.</summary>
    private void Finish()
    {
        if (_state == State.Closed)
        {
            return;
        }

        _state = State.Closed;
        ReleaseShared();
        _ = Libc.Close(_fd);
        Release();
        _handler.OnClosed(this, _error);
    }

    private void Release()
    {
        _fd = -1;
        NativeMemory.Free(_native);
        _native = null;
        ReleaseReceiver();
        ReleaseSender();
    }

    /// <summary>What the kernel reads and writes while operations run, in one piece of native memory.</summary>
    [StructLayout(LayoutKind.Sequential)]
    private struct NativeState
    {
        public const int LongestAddress = 128;

        public MessageHeader ReceiveHeader;
        public MessageHeader SendHeader;
        public IoVec PayloadRange;
        public IoVec BufferRange;
        public fixed byte Address[LongestAddress];
        public SharedGreeting Greeting;
    }

    private sealed class Operation(StreamSocket socket, OperationKind kind) : IoCompletion
    {
        public bool InFlight { get; set; }

        public void Complete(int result) => OnCompleted(result, 0);

        protected internal override void OnCompleted(int result, uint flags)
        {
            InFlight = false;
            switch (kind)
            {
                case OperationKind.Receive:
                    socket.OnReceiveCompleted(result, flags);
                    break;
                case OperationKind.Send:
                    socket.OnSendCompleted(result);
                    break;
                case OperationKind.HangUp:
                    socket.OnHangUp(result);
                    break;
                default:
                    socket.OnConnectCompleted(result);
                    break;
            }
        }
    }
}
