using Microsoft.Win32.SafeHandles;
using Storage.Reactor.Native;
using Storage.Reactor.Sockets;

namespace Storage.Reactor.Descriptors;

/// <summary>A connected Unix socket for a few short messages that carry descriptors (SCM_RIGHTS). Used on its loop.
/// </summary>
public sealed class DescriptorSocket : IDisposable
{
    /// <summary>The descriptors that one message may carry.</summary>
    public const int MostDescriptors = 8;

    private const int ControlHeader = 16; // struct cmsghdr
    private const int ControlWords = (ControlHeader + (MostDescriptors * sizeof(int))) / sizeof(long);
    private const int ControlWasCut = 8; // MSG_CTRUNC

    private readonly ReadWatch _watch;
    private TaskCompletionSource? _readable;
    private bool _isDisposed;

    /// <summary>Takes a connection over.</summary>
    public DescriptorSocket(ReactorLoop loop, SafeFileHandle socket) =>
        _watch = new ReadWatch(loop, socket, () => _readable!.SetResult());

    /// <summary>The process at the other end; 0 if that cannot be told.</summary>
    public int PeerProcess => SocketCalls.PeerProcess(_watch.Descriptor);

    /// <summary>Fills a buffer. Each read waits for a pass of the loop, so a fast peer cannot hold it.</summary>
    /// <param name="buffer">Where the bytes go.</param>
    /// <param name="descriptors">Gets those that come with them, which are the caller's.</param>
    /// <returns>False if the connection has ended, or was disposed of.</returns>
    /// <exception cref="IOException">More descriptors came than it, or this process, may have.</exception>
    public async Task<bool> ReceiveAsync(Memory<byte> buffer, List<SafeFileHandle> descriptors)
    {
        while (!buffer.IsEmpty && !_isDisposed)
        {
            _readable = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            _watch.Arm();
            await _readable.Task;
            if (_isDisposed || Receive(buffer.Span, descriptors) is not { } count)
            {
                return false;
            }

            buffer = buffer[count..];
        }

        return !_isDisposed;
    }

    /// <summary>Sends a message at once.</summary>
    /// <param name="message">Its bytes.</param>
    /// <param name="descriptors">At most <see cref="MostDescriptors"/>, which stay the caller's.</param>
    /// <returns>False if the peer is gone, or has left so much unread that the message does not fit.</returns>
    public unsafe bool TrySend(ReadOnlySpan<byte> message, params ReadOnlySpan<SafeFileHandle> descriptors)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(descriptors.Length, MostDescriptors);
        long* control = stackalloc long[ControlWords];
        int* words = (int*)control;
        control[0] = ControlHeader + (descriptors.Length * sizeof(int));
        (words[2], words[3]) = (Libc.SolSocket, Libc.PassDescriptors);
        for (int i = 0; i < descriptors.Length; i++)
        {
            words[4 + i] = (int)descriptors[i].DangerousGetHandle();
        }

        fixed (byte* bytes = message)
        {
            var range = new IoVec { Base = (nint)bytes, Length = (nuint)message.Length };
            MessageHeader header = HeaderOf(&range, control, descriptors.IsEmpty ? 0 : control[0]);
            const int Flags = Libc.MessageDontWait | Libc.MessageNoSignal;
            return !_isDisposed && Libc.SendMessage(_watch.Descriptor, &header, Flags) == message.Length;
        }
    }

    /// <summary>Closes the connection.</summary>
    public void Dispose()
    {
        _isDisposed = true;
        _watch.Dispose();
        _readable?.TrySetResult();
    }

    private static unsafe MessageHeader HeaderOf(IoVec* range, long* control, long controlLength) =>
        new()
        {
            Vectors = range,
            VectorCount = 1,
            Control = control,
            ControlLength = (nuint)controlLength,
        };

    // The bytes that have come, perhaps none; null at the connection's end.
    private unsafe int? Receive(Span<byte> buffer, List<SafeFileHandle> descriptors)
    {
        long* control = stackalloc long[ControlWords];
        int* words = (int*)control;
        fixed (byte* bytes = buffer)
        {
            var range = new IoVec { Base = (nint)bytes, Length = (nuint)buffer.Length };
            MessageHeader header = HeaderOf(&range, control, ControlWords * sizeof(long));
            nint count = Libc.ReceiveMessage(_watch.Descriptor, &header, Libc.MessageDontWait | Libc.MessageCloexec);
            if (count <= 0)
            {
                return count < 0 && Libc.LastError is IoError.TryAgain or IoError.Interrupted ? 0 : null;
            }

            if (header.ControlLength >= ControlHeader && (words[2], words[3]) is (Libc.SolSocket, Libc.PassDescriptors))
            {
                for (int i = 0; i < (control[0] - ControlHeader) / sizeof(int); i++)
                {
                    descriptors.Add(new SafeFileHandle(words[4 + i], ownsHandle: true));
                }
            }

            return (header.Flags & ControlWasCut) == 0 && descriptors.Count <= MostDescriptors
                ? (int)count
                : throw new IOException($"a message has over {MostDescriptors} descriptors, or no more can be opened");
        }
    }
}
