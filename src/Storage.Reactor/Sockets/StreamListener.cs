using System.Net;
using System.Net.Sockets;
using Microsoft.Win32.SafeHandles;
using Storage.Reactor.Native;

namespace Storage.Reactor.Sockets;

/// <summary>Accepts TCP or Unix connections on a loop.</summary>
public sealed class StreamListener : IDisposable
{
    private static readonly TimeSpan s_retryDelay = TimeSpan.FromMilliseconds(100);

    private readonly ReactorLoop _loop;
    private readonly Func<StreamListener, IStreamHandler?> _accept;
    private readonly StreamOptions _options;
    private readonly Acceptor _acceptor;
    private readonly string? _path;
    private readonly bool _isUnix;
    private readonly bool _shares;
    private int _fd;
    private bool _disposed;
    private Action<int>? _given;
    private Action<SafeFileHandle>? _takesDescriptor;

    /// <summary>Binds and listens at once.</summary>
    /// <param name="loop">The loop; connections live on it.</param>
    /// <param name="endPoint">An IP address and port (0 lets the kernel choose), or a Unix socket path.</param>
    /// <param name="accept">Gives the handler of a new connection, or null to close it.</param>
    /// <param name="options">Settings of the connections.</param>
    /// <param name="shared">The connections are those of <see cref="StreamSocket.TryConnectShared"/>; only for Unix
    /// sockets.</param>
    /// <exception cref="IoException">The address is taken or not ours.</exception>
    public StreamListener(
        ReactorLoop loop,
        EndPoint endPoint,
        Func<StreamListener, IStreamHandler?> accept,
        StreamOptions? options = null,
        bool shared = false
    )
        : this(loop, endPoint, accept, options, shared, -1) { }

    private StreamListener(
        ReactorLoop loop,
        EndPoint endPoint,
        Func<StreamListener, IStreamHandler?> accept,
        StreamOptions? options,
        bool shared,
        int descriptor
    )
    {
        ArgumentNullException.ThrowIfNull(loop);
        ArgumentNullException.ThrowIfNull(endPoint);
        loop.AssertCurrent();
        _loop = loop;
        _accept = accept;
        _shares = shared;
        _options = options ?? StreamOptions.Default;
        if (shared && loop.SupportsSharedMemory)
        {
            _ = loop.DoorbellDescriptor; // made here, where failing to is told to the caller
        }

        _fd = descriptor >= 0 ? descriptor : SocketCalls.Create(endPoint);
        try
        {
            if (descriptor >= 0)
            {
                SocketCalls.SetInherited(descriptor, false);
            }

            if (endPoint is UnixDomainSocketEndPoint)
            {
                _isUnix = true;
                string path = endPoint.ToString()!;
                _path = path.StartsWith('@') ? null : path; // a name that is no file
            }
            else
            {
                SocketCalls.Set(_fd, Libc.SolSocket, Libc.SoReuseAddr, 1);
            }

            if (descriptor < 0)
            {
                SocketCalls.BindAndListen(_fd, endPoint, 512);
            }
        }
        catch
        {
            _ = Libc.Close(_fd);
            throw;
        }

        LocalEndPoint = SocketCalls.Address(_fd, remote: false) ?? endPoint;
        _acceptor = new Acceptor(this);
        loop.Accept(_fd, _acceptor);
    }

    /// <summary>Accepting failed (too many open files, mostly); it is tried again after 100 ms.</summary>
    public event Action<IoError>? AcceptFailed;

    /// <summary>Where it listens, with the port the kernel chose.</summary>
    public EndPoint LocalEndPoint { get; }

    /// <summary>Listens for connections that are no streams of bytes, and hands each one out as it is.</summary>
    /// <param name="loop">The loop.</param>
    /// <param name="endPoint">The Unix socket's path.</param>
    /// <param name="accepted">Takes a connection over.</param>
    /// <exception cref="IoException">The address is taken or not ours.</exception>
    public static StreamListener ForDescriptors(
        ReactorLoop loop,
        UnixDomainSocketEndPoint endPoint,
        Action<SafeFileHandle> accepted
    ) => new(loop, endPoint, static _ => null) { _takesDescriptor = accepted };

    /// <summary>Goes on with a listening socket that another process has given away.</summary>
    /// <param name="loop">The loop; connections live on it.</param>
    /// <param name="descriptor">The socket; owned from now on.</param>
    /// <param name="endPoint">Where it listens.</param>
    /// <param name="accept">Gives the handler of a new connection, or null to close it.</param>
    /// <param name="options">Settings of the connections.</param>
    /// <returns>The listener.</returns>
    public static StreamListener Take(
        ReactorLoop loop,
        int descriptor,
        EndPoint endPoint,
        Func<StreamListener, IStreamHandler?> accept,
        StreamOptions? options = null
    ) => new(loop, endPoint, accept, options, shared: false, descriptor);

    /// <summary>Gives the listening socket away, so that another process goes on with it. Who connects meanwhile
    /// waits.</summary>
    /// <param name="given">Told the descriptor, which is the caller's from then on and stays open in a program that
    /// this process executes. Connections that have been accepted come before.</param>
    public void GiveAway(Action<int> given)
    {
        _given = given;
        if (_acceptor.Armed)
        {
            _loop.CancelAll(_fd);
        }
        else
        {
            Give();
        }
    }

    /// <summary>Stops listening; connections stay. From then on connecting is refused.</summary>
    public void Dispose()
    {
        if (_disposed)
        {
            return;
        }

        _disposed = true;
        _ = Libc.Shutdown(_fd, 2);
        if (_acceptor.Armed)
        {
            _loop.CancelAll(_fd);
        }
        else
        {
            Close();
        }

        if (_path is not null)
        {
            File.Delete(_path);
        }
    }

    private void Give()
    {
        _disposed = true;
        int fd = _fd;
        _fd = -1;
        SocketCalls.SetInherited(fd, true);
        _given!(fd);
    }

    private void Close()
    {
        _ = Libc.Close(_fd);
        _fd = -1;
    }

    private void Adopt(int fd, SharedStream? shared)
    {
        if (_takesDescriptor is not null && !_disposed)
        {
            _takesDescriptor(new SafeFileHandle(fd, ownsHandle: true));
            return;
        }

        IStreamHandler? handler = _disposed ? null : _accept(this);
        if (handler is null)
        {
            shared?.Dispose();
            _ = Libc.Close(fd);
        }
        else
        {
            StreamSocket.Adopt(_loop, fd, handler, _options, !_isUnix, shared);
        }
    }

    private void Rearm()
    {
        if (!_disposed && _given is null && _loop.IsAccepting)
        {
            _acceptor.Armed = true;
            _loop.Accept(_fd, _acceptor);
        }
    }

    private sealed class Acceptor(StreamListener listener) : IoCompletion
    {
        public bool Armed { get; set; } = true;

        protected internal override void OnCompleted(int result, uint flags)
        {
            Armed = (flags & IoRing.CqeMore) != 0;
            if (result >= 0 && listener._shares)
            {
                _ = new SharedAcceptance(listener._loop, result, listener._options, listener.Adopt);
            }
            else if (result >= 0)
            {
                listener.Adopt(result, null);
            }

            if (Armed)
            {
                return;
            }

            if (listener._given is not null)
            {
                listener.Give();
                return;
            }

            if (listener._disposed || !listener._loop.IsAccepting)
            {
                if (listener._fd >= 0)
                {
                    listener.Close();
                }
            }
            else if (result >= 0 || result == -IoError.ConnectionAborted)
            {
                listener.Rearm();
            }
            else if (result == -IoError.InvalidArgument && listener._loop.AcceptsMany)
            {
                // The kernel does not know how to accept many at once.
                listener._loop.AcceptsMany = false;
                listener.Rearm();
            }
            else
            {
                listener.AcceptFailed?.Invoke(new IoError(-result));
                listener._loop.Schedule(s_retryDelay, static l => ((StreamListener)l!).Rearm(), listener);
            }
        }
    }
}
