using System.Buffers.Text;
using System.Diagnostics;
using System.Runtime.InteropServices;
using Storage.Reactor.Native;

namespace Storage.Reactor;

/// <summary>
/// Moves a busy process's heap into pages of 2 MiB. An operation touches some hundred places in it, and with
/// small pages the processor has forgotten where most of them are. The runtime takes its memory in small steps, so the
/// kernel can give it large pages only afterwards. All of it is advice: where it is refused, things are only slower.
/// </summary>
public static unsafe class HugePages
{
    /// <summary>Bytes of one.</summary>
    public const int Size = 2 << 20;

    private const int AdviseHuge = 14; // MADV_HUGEPAGE
    private const int AdviseCollapse = 25; // MADV_COLLAPSE, since Linux 6.1
    private const int RestPerWork = 200; // so this takes 0.5 % of a core at most
    private const string Setting = "/sys/kernel/mm/transparent_hugepage/enabled";
    private static readonly TimeSpan s_look = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_busy = s_look / 20;

    /// <summary>Asks for huge pages in memory that was not touched yet.</summary>
    /// <param name="start">Its first byte; only whole multiples of <see cref="Size"/> can become huge pages.</param>
    /// <param name="length">Bytes.</param>
    public static void Prefer(nint start, int length) => _ = Libc.Advise((void*)start, (nuint)length, AdviseHuge);

    /// <summary>Starts a thread that goes on until the process ends; not where the machine gives huge pages by itself,
    /// or is set to give none.</summary>
    /// <param name="warning">Told why the thread has given up.</param>
    public static void StartMerging(Action<string> warning)
    {
        var thread = new Thread(() =>
        {
            try
            {
                if (
                    Environment.SystemPageSize == PageBuffer.PageSize // else a huge page has up to 512 MiB
                    && File.Exists(Setting)
                    && File.ReadAllText(Setting).Contains("[madvise]", StringComparison.Ordinal)
                    && Libc.Advise(null, 0, AdviseCollapse) == 0
                )
                {
                    KeepMerging();
                }
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                warning($"the heap stays in small pages, which costs some processor time: {e.Message}");
            }
        })
        {
            Name = "huge pages",
            IsBackground = true,
        };
        thread.Start();
    }

    /// <summary>The whole huge pages of those private, nameless mappings that are not merged yet, and at least half
    /// resident: merging makes the rest resident too.</summary>
    /// <param name="smaps">As in <c>/proc/self/smaps</c>.</param>
    /// <param name="from">Mappings that end below this address are left out.</param>
    internal static List<(ulong Start, ulong End)> FindMergeable(ReadOnlySpan<byte> smaps, ulong from)
    {
        List<(ulong, ulong)> found = [];
        (ulong start, ulong end, ulong resident) = (0, 0, 0);
        foreach (Range range in smaps.Split((byte)'\n'))
        {
            ReadOnlySpan<byte> line = smaps[range].TrimEnd((byte)' ');
            if (line.EndsWith(" rw-p 00000000 00:00 0"u8))
            {
                _ = Utf8Parser.TryParse(line, out start, out int digits, 'x');
                _ = Utf8Parser.TryParse(line[(digits + 1)..], out end, out _, 'x');
            }
            else if (line.StartsWith("Rss:"u8))
            {
                resident = BytesIn(line);
            }
            else if (line.StartsWith("AnonHugePages:"u8))
            {
                (ulong first, ulong last) = ((start + Size - 1) / Size * Size, end / Size * Size);
                if (end > from && first + BytesIn(line) < last && resident >= (end - start) / 2)
                {
                    found.Add((first, last));
                }

                start = end = 0;
            }
        }

        return found;
    }

    private static ulong BytesIn(ReadOnlySpan<byte> line) =>
        Utf8Parser.TryParse(line[(line.IndexOf((byte)':') + 1)..].TrimStart((byte)' '), out ulong kib, out _)
            ? kib << 10
            : 0;

    private static void KeepMerging()
    {
        using var smaps = new MemoryStream(); // kept: garbage would stop the loop
        long mergedAt = 0;

        // The heap was reserved early, so buffers lie below it. Copying them would cost more than it gains.
        ulong heap = (ulong)Marshal.UnsafeAddrOfPinnedArrayElement(GC.AllocateArray<byte>(1, pinned: true), 0);
        while (true)
        {
            TimeSpan used = Environment.CpuUsage.TotalTime;
            Thread.Sleep(s_look);
            long bytes = GC.GetGCMemoryInfo().TotalCommittedBytes;
            if (Environment.CpuUsage.TotalTime - used < s_busy || Math.Abs(bytes - mergedAt) < Size)
            {
                continue;
            }

            long began = Stopwatch.GetTimestamp();
            smaps.SetLength(0);
            using (FileStream file = File.OpenRead("/proc/self/smaps"))
            {
                file.CopyTo(smaps);
            }

            foreach ((ulong start, ulong end) in FindMergeable(smaps.GetBuffer().AsSpan(0, (int)smaps.Length), heap))
            {
                // Changes no byte, whatever is mapped there by now.
                _ = Libc.Advise((void*)start, (nuint)(end - start), AdviseCollapse);
            }

            mergedAt = bytes;
            Thread.Sleep(Stopwatch.GetElapsedTime(began) * RestPerWork);
        }
    }
}
