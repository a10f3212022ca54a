using Storage.Reactor;

namespace Storage.Hosting;

/// <summary>Gives native memory that a daemon no longer uses back to the system. The pool of buffers and each arena of
/// the C library would else keep the most that they have ever held, and the process would grow for months.</summary>
internal static class MemoryTrimmer
{
    private static readonly TimeSpan s_period = TimeSpan.FromSeconds(30);

    /// <summary>Trims twice a minute.</summary>
    /// <param name="hasLargeHeap">The C library holds a database's cache. Trimming takes longer then, and makes
    /// threads wait that allocate, so it is done only after buffers were freed.</param>
    /// <returns>Ends the trimming.</returns>
    public static Timer Start(bool hasLargeHeap)
    {
        BufferPool.LimitFreeHeap();
        return new Timer(_ => Trim(hasLargeHeap), null, s_period, s_period);
    }

    private static void Trim(bool hasLargeHeap)
    {
        const long WorthTrimming = 1 << 20;
        if (BufferPool.Shared.FreeUnused() >= WorthTrimming || !hasLargeHeap)
        {
            BufferPool.TrimHeap();
        }
    }
}
