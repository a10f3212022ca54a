using Storage.Reactor.Metrics;
using Storage.Reactor.Native;

namespace Storage.Daemons.Gateways;

/// <summary>Asks this machine's name service (nsswitch.conf) for the groups of users, as <c>id -G</c> does. A directory
/// behind it may not answer for minutes, so the questions take turns on a few threads of their own. For any thread.
/// </summary>
internal static class NameService
{
    private const int MostAtOnce = 8;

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
                    () => LocalUsers.GroupsOf(user),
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
}
