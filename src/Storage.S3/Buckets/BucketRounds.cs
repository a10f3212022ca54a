using Storage.Cluster;
using Storage.Reactor;
using Storage.S3.Backend;

namespace Storage.S3.Buckets;

/// <summary>Work on a bucket that nobody waits for. Two gateways may do it at once, and die anywhere.</summary>
internal interface IBucketChore
{
    /// <summary>One word, for the log and for <see cref="ShardTurns"/>.</summary>
    string Name { get; }

    /// <summary>Whether a bucket has any of it.</summary>
    bool Concerns(BucketRecord bucket);

    /// <summary>Does what is due.</summary>
    /// <param name="bucket">The bucket.</param>
    /// <param name="day">How long a day is.</param>
    /// <param name="cancellation">Gives up.</param>
    ValueTask RunAsync(BucketRecord bucket, TimeSpan day, CancellationToken cancellation);
}

/// <summary>Does each chore each hour, for the buckets in its list (<see cref="WorkLists"/>). Gateways share the
/// buckets of a round. A bucket that fails holds up no other, and up to three that take long go on beside the
/// round.</summary>
internal sealed class BucketRounds(Pool pool, S3Options options, TimeProvider time, ChoreRunner runner)
{
    private const int BucketsAtOnce = 4;

    // A bucket that takes longer goes on beside the round.
    private static readonly TimeSpan s_patience = TimeSpan.FromMinutes(1);

    private readonly WorkListSweep _sweep = new(pool, time, runner);

    private TimeSpan Day => Cluster.KnownSettings.LifecycleDay.In(pool.Client.Map, options.LifecycleDay);

    /// <summary>Goes round until it is told to end.</summary>
    internal Task RunAsync(IBucketChore[] chores, CancellationToken cancellation) =>
        Task.WhenAll([_sweep.RunAsync(cancellation), .. chores.Select(chore => RunAsync(chore, cancellation))]);

    /// <summary>Does what is due in all buckets, one after the other.</summary>
    /// <param name="chores">The work.</param>
    /// <param name="cancellation">Gives up; what is left is done in the next round.</param>
    internal async ValueTask RunOnceAsync(IBucketChore[] chores, CancellationToken cancellation)
    {
        await _sweep.SweepAsync(removes: false, cancellation);
        foreach (IBucketChore chore in chores)
        {
            await foreach (string name in new WorkLists(pool).ListAsync(WorkLists.ListOf(chore), cancellation))
            {
                await TryAsync(chore, name, null, cancellation);
            }
        }
    }

    private async Task RunAsync(IBucketChore chore, CancellationToken cancellation)
    {
        var running = new Dictionary<string, Task>(StringComparer.Ordinal);
        long done = time.GetTimestamp();
        string what = $"the {chore.Name} of buckets";

        // The day may get shorter meanwhile.
        await runner.RepeatAsync(
            $"the wait for {what}",
            () => TimeSpan.FromSeconds(Math.Clamp(Day.TotalSeconds / 24, 1, 5)),
            async () =>
            {
                if (time.GetElapsedTime(done) >= Day / 24 && time.Judge().Doubt is null)
                {
                    await runner.TryAsync(what, cancellation, () => RunRoundAsync(chore, running, cancellation));
                    done = time.GetTimestamp();
                }
            },
            cancellation
        );
        await Task.WhenAll(running.Values).Ended();
    }

    private async Task RunRoundAsync(
        IBucketChore chore,
        Dictionary<string, Task> running,
        CancellationToken cancellation
    )
    {
        await foreach (string name in new WorkLists(pool).ListAsync(WorkLists.ListOf(chore), cancellation))
        {
            foreach ((string ended, Task outcome) in running.Where(one => one.Value.IsCompleted).ToArray())
            {
                running.Remove(ended);
                await outcome; // throws a failed assertion
            }

            if (!running.ContainsKey(name))
            {
                Task work = running[name] = TryAsync(chore, name, Day / 24 * 0.9, cancellation);
                Task wait =
                    running.Count < BucketsAtOnce
                        ? work.WaitAsync(s_patience, time, cancellation)
                        : Task.WhenAny(running.Values);
                await wait.Ended();
            }
        }
    }

    // With a period it leaves out a bucket that another gateway has taken, and takes it for so long.
    private Task<bool> TryAsync(IBucketChore chore, string name, TimeSpan? period, CancellationToken cancellation)
    {
        return runner.TryAsync($"the {chore.Name} of bucket {name}", cancellation, WorkAsync);

        async Task WorkAsync()
        {
            // Each chore destroys, bills or dates by the time. A gateway with a right clock can take the turn.
            var turns = new ShardTurns(pool, chore.Name, time);
            if (
                time.Judge().Doubt is null
                && (await new BucketNames(pool).ReadAsync(name, cancellation)).Bucket is { } bucket
                && chore.Concerns(bucket)
                && (
                    period is not { } length || await turns.TryTakeAsync(bucket.Layout.FirstShard, length, cancellation)
                )
            )
            {
                await chore.RunAsync(bucket, Day, cancellation);
            }
        }
    }
}
