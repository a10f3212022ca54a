using System.Runtime.InteropServices;

namespace Storage.ObjectStore;

/// <summary>What the system offers beside .NET's threads.</summary>
internal static partial class NativeThread
{
    /// <summary>Lowers the calling thread's priority: its work has time, commits on loops' threads have not.</summary>
    public static void YieldToLoops()
    {
        const int CallingThread = 0;
        const int Nice = 5;
        _ = SetPriority(0, CallingThread, Nice);
    }

    /// <summary>Sectors of 512 bytes that the calling thread has read from disks, not from the page cache.</summary>
    public static long SectorsRead
    {
        get
        {
            const int CallingThread = 1;
            const int InputBlocks = 11; // ru_inblock
            Span<long> usage = stackalloc long[18];
            return GetUsage(CallingThread, usage) == 0 ? usage[InputBlocks] : 0;
        }
    }

    [LibraryImport("libc", EntryPoint = "getrusage")]
    private static partial int GetUsage(int who, Span<long> usage);

    [LibraryImport("libc", EntryPoint = "setpriority")]
    private static partial int SetPriority(int which, int who, int priority);
}
