using System.Runtime.InteropServices;

namespace Storage.Reactor;

/// <summary>Memory that one buffer lies in, or several; the system has it back once the last of them is gone.
/// Thread-safe.</summary>
internal sealed unsafe class BufferRegion
{
    private int _buffers;

    /// <summary>Allocates a region.</summary>
    /// <param name="size">Bytes.</param>
    /// <param name="buffers">Buffers that will lie in it.</param>
    public BufferRegion(int size, int buffers)
    {
        _buffers = buffers;
        Start = (byte*)
            NativeMemory.AlignedAlloc(
                (nuint)size,
                (nuint)(size >= HugePages.Size ? HugePages.Size : PageBuffer.PageSize)
            );
        if (size >= HugePages.Size)
        {
            // The kernel looks at each page of what goes to a disk or a socket, and a disk takes so many separate ones
            // at a time; with these, 1 MiB is one piece and not 256.
            HugePages.Prefer((nint)Start, size);
        }
    }

    /// <summary>The first byte.</summary>
    public byte* Start { get; }

    /// <summary>One of the buffers is gone for good.</summary>
    public void Release()
    {
        if (Interlocked.Decrement(ref _buffers) == 0)
        {
            NativeMemory.AlignedFree(Start);
        }
    }
}
