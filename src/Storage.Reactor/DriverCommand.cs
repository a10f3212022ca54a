using System.Diagnostics;
using Storage.Reactor.Native;

namespace Storage.Reactor;

/// <summary>Gives single commands to a driver that takes them through io_uring (IORING_OP_URING_CMD), and blocks
/// meanwhile. Each command has a ring of its own with entries of 128 bytes, so any thread may call.</summary>
public static unsafe class DriverCommand
{
    private const int LongestArgument = 80;

    /// <summary>Runs one command.</summary>
    /// <param name="fd">The driver's character device.</param>
    /// <param name="command">The driver's number of the command.</param>
    /// <param name="argument">At most 80 bytes.</param>
    /// <param name="patience">How long to wait; null for no limit. It has to be null if the argument points to memory,
    /// because the driver may still use that memory after the wait.</param>
    /// <returns>The driver's result, which is a negative error number on failure; -ETIME after the patience.</returns>
    /// <exception cref="NotSupportedException">The kernel has no io_uring, or forbids it.</exception>
    /// <exception cref="IoException">The kernel is older than Linux 5.19.</exception>
    public static int Run(int fd, uint command, ReadOnlySpan<byte> argument, TimeSpan? patience = null)
    {
        using var ring = new IoUring(2, wideEntries: true);
        ring.Enable();
        Sqe* sqe = ring.TryNext();
        (sqe->Opcode, sqe->Fd, sqe->Offset) = (IoRing.OpCommand, fd, command);
        argument.CopyTo(new Span<byte>(&sqe->Address3, LongestArgument));
        long began = Stopwatch.GetTimestamp();
        Cqe completion;
        while (!ring.TryTake(out completion))
        {
            TimeSpan? rest = patience - Stopwatch.GetElapsedTime(began);
            if (rest <= TimeSpan.Zero)
            {
                return -IoError.TimerExpired;
            }

            if (ring.Enter(wait: true, rest) is not (0 or IoError.Interrupted or IoError.TimerExpired) and int error)
            {
                return -error;
            }
        }

        return completion.Result;
    }
}
