using System.Runtime.InteropServices;
using Storage.Reactor.Native;

namespace Storage.Reactor.Sockets;

/// <summary>A connection that a <see cref="StreamListener"/> for shared memory has accepted, until its peer has made
/// the offer and got the answer.</summary>
internal sealed unsafe class SharedAcceptance : IoCompletion
{
    private readonly ReactorLoop _loop;
    private readonly int _fd;
    private readonly uint? _trustedUser;
    private readonly Action<int, SharedStream?> _accepted;
    private readonly SharedGreeting* _greeting = (SharedGreeting*)
        NativeMemory.AllocZeroed((nuint)sizeof(SharedGreeting));
    private readonly ILoopTimer _timer;

    /// <summary>Awaits the offer.</summary>
    /// <param name="loop">The loop.</param>
    /// <param name="fd">The connection; closed if no offer comes.</param>
    /// <param name="options">How long to wait, and whose memory is taken.</param>
    /// <param name="accepted">Gets the connection, and the memory if that is what both sides use.</param>
    public SharedAcceptance(ReactorLoop loop, int fd, StreamOptions options, Action<int, SharedStream?> accepted)
    {
        _loop = loop;
        _fd = fd;
        _trustedUser = options.TrustedUser;
        _accepted = accepted;
        _timer = loop.Schedule(
            options.ConnectTimeout,
            static a => _ = Libc.Shutdown(((SharedAcceptance)a!)._fd, 2),
            this
        );
        loop.ReceiveMessage(fd, _greeting->Prepare(), pollFirst: false, this, Libc.MessageCloexec);
    }

    protected internal override void OnCompleted(int result, uint flags)
    {
        _timer.Cancel();
        Span<int> descriptors = stackalloc int[2];
        bool sound = _greeting->TryTake(result, out int ringSize, descriptors);
        NativeMemory.Free(_greeting);
        if (!sound || !_loop.IsAccepting)
        {
            SharedGreeting.Close([.. descriptors, _fd]);
            return;
        }

        // Memory of somebody else's process is left alone, whatever it holds.
        SharedStream? shared =
            _loop.SupportsSharedMemory && descriptors[1] >= 0 && SocketCalls.IsTrusted(_fd, _trustedUser)
                ? SharedStream.TryOpen(descriptors[0], ringSize)
                : null;
        SharedGreeting.Close(descriptors[..1]);
        if (shared is not null)
        {
            shared.PeersDoorbell = descriptors[1];
        }
        else
        {
            SharedGreeting.Close(descriptors[1..]);
        }

        if (
            SharedGreeting.TrySend(_fd, shared is null ? 0 : ringSize, shared is null ? [] : [_loop.DoorbellDescriptor])
        )
        {
            _accepted(_fd, shared);
        }
        else
        {
            shared?.Dispose();
            _ = Libc.Close(_fd);
        }
    }
}
