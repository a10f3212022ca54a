using System.Buffers.Text;
using Microsoft.Win32.SafeHandles;

namespace Storage.Reactor;

/// <summary>What Linux says about the threads that want a processor.</summary>
internal static class RunQueue
{
    private static readonly SafeFileHandle? s_load = Open();

    /// <summary>The machine's threads that run or wait for a processor at this moment; null if it does not
    /// tell.</summary>
    public static int? CountRunning()
    {
        Span<byte> text = stackalloc byte[128];
        return s_load is null ? null : Parse(text[..RandomAccess.Read(s_load, text, 0)]);
    }

    /// <summary>Takes the 3 out of "0.20 0.18 0.12 3/80 11206".</summary>
    public static int? Parse(ReadOnlySpan<byte> load)
    {
        ReadOnlySpan<byte> before = load[..Math.Max(0, load.IndexOf((byte)'/'))];
        return Utf8Parser.TryParse(before[(before.LastIndexOf((byte)' ') + 1)..], out int count, out _) && count > 0
            ? count
            : null;
    }

    private static SafeFileHandle? Open()
    {
        try
        {
            return File.OpenHandle("/proc/loadavg");
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null; // hidden by a sandbox; loops then never take a core for spare
        }
    }
}
