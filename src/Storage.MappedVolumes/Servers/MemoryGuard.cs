using System.Runtime.InteropServices;
using Storage.Hosting;
using Storage.Reactor;

namespace Storage.MappedVolumes.Servers;

/// <summary>
/// Keeps a server going while its machine is short of memory. The kernel then frees memory by writing dirty pages to
/// the mapped disk. If the server had to wait for that memory, or for its own pages, neither would ever go on.
/// </summary>
internal static class MemoryGuard
{
    private const int SetFlusher = 57, // PR_SET_IO_FLUSHER
        GetFlusher = 58; // PR_GET_IO_FLUSHER
    private const int AllPagesOnceUsed = 1 | 2 | 4; // MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT

    /// <summary>Protects the process as far as its capabilities allow. It may start the program again in the same
    /// process, so it is to be called before anything is opened.</summary>
    public static void Protect(Action<string> warn)
    {
        // The mark belongs to a thread, and the runtime has started threads already. After an exec all inherit it.
        if (SystemCalls.ControlProcess(GetFlusher, 0, 0, 0, 0) != 1)
        {
            if (SystemCalls.ControlProcess(SetFlusher, 1, 0, 0, 0) == 0)
            {
                NextProgram.Start([]);
            }

            Warn(Marshal.GetLastPInvokeError(), "be marked as an I/O flusher", "CAP_SYS_RESOURCE");
        }

        if (SystemCalls.LockMemory(AllPagesOnceUsed) != 0)
        {
            Warn(Marshal.GetLastPInvokeError(), "lock its memory", "CAP_IPC_LOCK");
        }

        try
        {
            KernelFiles.Write("/proc/self/oom_score_adj", "-1000");
        }
        catch (IoException e)
        {
            Warn(e.Error.Errno, "be spared by the OOM killer", "CAP_SYS_RESOURCE");
        }

        void Warn(int error, string what, string capability) =>
            warn(
                $"the server cannot {what} ({IoError.Name(error)}), so its disk may stall when memory is short; give "
                    + $"it {capability}"
            );
    }

    /// <summary>Gives the buffers of a busy time back once the process is idle, since locked pages are never reclaimed.
    /// Runs on the loop until the process ends.</summary>
    public static Task TrimWhileIdleAsync(TimeProvider time, Action<string> warn)
    {
        var period = TimeSpan.FromSeconds(10);
        TimeSpan before = Environment.CpuUsage.TotalTime;
        var chores = new ChoreRunner(time, (line, _) => warn(line));
        return chores.RepeatAsync("the release of memory", period, TrimAsync, CancellationToken.None);

        Task TrimAsync()
        {
            if (BufferPool.Shared.IdleBytes > 1 << 20 && Environment.CpuUsage.TotalTime - before < period / 100)
            {
                BufferPool.Shared.Trim();
            }

            before = Environment.CpuUsage.TotalTime;
            return Task.CompletedTask;
        }
    }
}
