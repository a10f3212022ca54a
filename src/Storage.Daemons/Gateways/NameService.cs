using System.Runtime.InteropServices;
using Storage.Reactor.Metrics;

namespace Storage.Daemons.Gateways;

/// <summary>Asks this machine's name service (nsswitch.conf) for the groups of users, as <c>id -G</c> does. A directory
/// behind it may not answer for minutes, so the questions take turns on a few threads of their own. For any thread.
/// </summary>
internal static partial class NameService
{
    private const int MostAtOnce = 8;
    private const int MostGroups = 65_536; // NGROUPS_MAX
    private const int LongestEntry = 64 << 10;

    private static readonly SemaphoreSlim s_turns = new(MostAtOnce);
    private static long s_asked;
    private static long s_pending;

    /// <summary>The ids of a user's groups; none if the user is unknown.</summary>
    /// <exception cref="IOException">The name service has failed.</exception>
    public static async Task<uint[]> FindGroupsAsync(uint user)
    {
        Interlocked.Increment(ref s_asked);
        Interlocked.Increment(ref s_pending);
        await s_turns.WaitAsync().ConfigureAwait(false);
        try
        {
            return await Task
                .Factory.StartNew(
                    () => FindGroups(user),
                    CancellationToken.None,
                    TaskCreationOptions.LongRunning,
                    TaskScheduler.Default
                )
                .ConfigureAwait(false);
        }
        finally
        {
            s_turns.Release();
            Interlocked.Decrement(ref s_pending);
        }
    }

    public static void WriteMetrics(MetricPage page)
    {
        page.Counter("storage_nfs_group_lookups_total", "Users whose groups the name service was asked for")
            .Add(Interlocked.Read(ref s_asked));
        page.Gauge("storage_nfs_group_lookups_pending", "Such questions that have no answer yet")
            .Add(Interlocked.Read(ref s_pending));
    }

    private static unsafe uint[] FindGroups(uint user)
    {
        const int NoEntry = 2,
            NoSuchProcess = 3; // ENOENT and ESRCH, by which some sources say that they do not know the user
        fixed (byte* texts = new byte[LongestEntry])
        {
            UserEntry entry;
            UserEntry* found = null;
            int error = FindUser(user, &entry, texts, LongestEntry, &found);
            if (found is null)
            {
                return error is 0 or NoEntry or NoSuchProcess
                    ? []
                    : throw new IOException(Marshal.GetPInvokeErrorMessage(error));
            }

            // A list that is too short is told the length that it needs.
            for (int room = 256, count = room; room <= MostGroups; room = count = Math.Max(count, room + 1))
            {
                uint[] groups = new uint[room];
                if (ListGroups(entry.Name, entry.Group, groups, ref count) >= 0)
                {
                    return groups[..count];
                }
            }

            throw new IOException($"a user has more than {MostGroups} groups");
        }
    }

    [LibraryImport("libc", EntryPoint = "getpwuid_r")]
    private static unsafe partial int FindUser(uint user, UserEntry* entry, byte* texts, nuint room, UserEntry** found);

    [LibraryImport("libc", EntryPoint = "getgrouplist")]
    private static partial int ListGroups(nint name, uint group, Span<uint> groups, ref int count);

    /// <summary>A struct passwd.</summary>
    [StructLayout(LayoutKind.Sequential)]
    private readonly record struct UserEntry(
        nint Name,
        nint Password,
        uint User,
        uint Group,
        nint Comment,
        nint Home,
        nint Shell
    );
}
