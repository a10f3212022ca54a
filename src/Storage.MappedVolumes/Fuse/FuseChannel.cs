using System.Collections.Concurrent;
using System.Runtime.InteropServices;
using Storage.Reactor;

namespace Storage.MappedVolumes.Fuse;

/// <summary>A descriptor of <c>/dev/fuse</c>. A thread of its own waits for requests until the process ends. Messages
/// are sent from the loop, since the kernel takes them without waiting.</summary>
internal sealed unsafe class FuseChannel(ReactorLoop loop, int descriptor) : IFuseChannel
{
    private const int NoDevice = 19; // ENODEV: the connection has ended

    private readonly ConcurrentQueue<FuseCall> _calls = new();
    private volatile bool _hasEnded;

    /// <summary>The file system is gone, or somebody has aborted the connection.</summary>
    public bool HasEnded => _hasEnded;

    /// <summary>Asks the kernel for all requests again that earlier servers have read and not answered.</summary>
    /// <returns>0; EPERM if the descriptor was never mounted; another error if the connection has ended.</returns>
    public int TryResend()
    {
        const int Resend = 7; // FUSE_NOTIFY_RESEND
        return Write(0, Resend, []);
    }

    /// <summary>Begins to read requests, after the file system was mounted.</summary>
    public void Start(FuseQueue queue) => new Thread(() => Read(queue)) { Name = "fuse", IsBackground = true }.Start();

    /// <exception cref="IoException">The kernel refuses the message.</exception>
    public void Send(ulong id, int code, ReadOnlySpan<byte> body)
    {
        // ENOENT: nobody waits for the answer any more.
        if (Write(id, code, body) is var error and not (0 or IoError.NotFound or NoDevice))
        {
            throw new IoException(error, "the kernel refuses a FUSE message");
        }
    }

    private int Write(ulong id, int code, ReadOnlySpan<byte> body)
    {
        var header = new Header(sizeof(Header) + body.Length, code, id);
        fixed (byte* bytes = body)
        {
            nint* ranges = stackalloc nint[] { (nint)(&header), sizeof(Header), (nint)bytes, body.Length };
            return SystemCalls.WriteRanges(descriptor, ranges, 2) < 0 ? Marshal.GetLastPInvokeError() : 0;
        }
    }

    private void Read(FuseQueue queue)
    {
        // The kernel fails a request if it has to fault a page in for a process that is being killed. So requests are
        // read into one buffer whose pages are all present, and are copied from there.
        PageBuffer buffer = BufferPool.Shared.Rent(FuseCall.LongestMessage);
        Span<byte> message = buffer.Span[..FuseCall.LongestMessage];
        message.Fill(1);
        Action<object?> deliver = _ =>
        {
            while (_calls.TryDequeue(out FuseCall call))
            {
                queue.Take(call);
            }
        };
        while (true)
        {
            int length = (int)SystemCalls.Read(descriptor, message, (nuint)message.Length);
            int error = length < 0 ? Marshal.GetLastPInvokeError() : 0;
            if (error == 0)
            {
                _calls.Enqueue(FuseCall.Parse(message[..length]));
                loop.Post(deliver, null);
            }
            else if (error is not (IoError.Interrupted or IoError.TryAgain or IoError.NotFound))
            {
                _hasEnded = true;
                return;
            }
        }
    }

    // struct fuse_out_header
    [StructLayout(LayoutKind.Sequential)]
    private readonly record struct Header(int Length, int Code, ulong Id);
}
