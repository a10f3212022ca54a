using Storage.Reactor;

namespace Storage.S3.Objects;

/// <summary>Notices that a busy time is over, so that the buffers it needed can go back to the system.</summary>
/// <param name="memory">What requests take.</param>
/// <param name="chores">Runs the checks.</param>
/// <param name="release">Gives memory back; called once after each busy time.</param>
internal sealed class MemoryRelease(MemoryBudget memory, ChoreRunner chores, Action release)
{
    private const long NextToNothing = 8 << 20; // bytes taken in a period
    private static readonly TimeSpan s_period = TimeSpan.FromSeconds(10);

    /// <summary>Looks until it is cancelled.</summary>
    internal Task RunAsync(CancellationToken cancellation)
    {
        long before = 0;
        bool wasBusy = false;
        return chores.RepeatAsync("the release of memory", s_period, CheckAsync, cancellation);

        Task CheckAsync()
        {
            long taken = memory.TakenEver;
            bool isBusy = taken - before > NextToNothing;
            if (wasBusy && !isBusy)
            {
                release();
            }

            (before, wasBusy) = (taken, isBusy);
            return Task.CompletedTask;
        }
    }
}
