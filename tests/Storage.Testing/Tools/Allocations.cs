using Xunit;

namespace Storage.Tests.Kit.Tools;

/// <summary>Checks that code allocates nothing on the managed heap.</summary>
internal static class Allocations
{
    private const int MostRounds = 10;

    /// <summary>
    /// Runs an action once to warm it up, and then until one run allocates nothing on this thread. One measurement is
    /// not enough: when another test causes a background garbage collection, the runtime counts the unused rest of this
    /// thread's allocation buffer (up to 8 KiB) as allocated. An action that allocates in each run still fails.
    /// </summary>
    public static void AssertNone(Action action)
    {
        action();
        var bytes = new long[MostRounds];
        for (int round = 0; round < MostRounds; round++)
        {
            long before = GC.GetAllocatedBytesForCurrentThread();
            action();
            bytes[round] = GC.GetAllocatedBytesForCurrentThread() - before;
            if (bytes[round] == 0)
            {
                return;
            }
        }

        Assert.Fail($"each run allocated memory: {string.Join(", ", bytes)} bytes");
    }
}
