using Microsoft.Win32.SafeHandles;
using Storage.Reactor.Native;

namespace Storage.Reactor.Descriptors;

/// <summary>Tells on a loop that a descriptor may be readable. It owns the descriptor, and closes it only when the
/// kernel no longer watches it.</summary>
internal sealed unsafe class ReadWatch(ReactorLoop loop, SafeFileHandle descriptor, Action ready)
    : IoCompletion,
        IDisposable
{
    private bool _isDisposed;

    public int Descriptor { get; } = (int)descriptor.DangerousGetHandle();

    public bool IsArmed { get; private set; }

    /// <summary>Asks for a call.</summary>
    /// <param name="many">Ask for one after each write, where the kernel can do that; see <see cref="IsArmed"/>.
    /// </param>
    public void Arm(bool many = false)
    {
        IsArmed = true;
        Sqe* sqe = loop.Prepare(IoRing.OpPollAdd, Descriptor, this, null);
        sqe->Length = many && loop.SupportsPollFirst ? IoRing.PollMultishot : 0;
        sqe->OperationFlags = Libc.EpollIn;
    }

    public void Dispose()
    {
        if (!IsArmed)
        {
            descriptor.Dispose();
        }
        else if (!_isDisposed)
        {
            loop.CancelAll(Descriptor);
        }

        _isDisposed = true;
    }

    // A cancellation is passed on too: io_uring cancels by file, and another watch may have had the same one.
    protected internal override void OnCompleted(int result, uint flags)
    {
        IsArmed = (flags & IoRing.CqeMore) != 0;
        if (_isDisposed)
        {
            Dispose();
        }
        else if (loop.IsAccepting)
        {
            ready();
        }
    }
}
