using System.Globalization;
using Microsoft.Extensions.Logging;
using Storage.S3.Backend;
using Storage.S3.Protocol;
using Storage.Wire;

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

/// <summary>Goes through all buckets each hour. Gateways share the buckets of a round.</summary>
internal sealed partial class BucketRounds(Pool pool, S3Options options, TimeProvider time, ILogger logger)
{
    private const string DaySetting = "s3_lifecycle_day";

    /// <summary>How long a day is at this moment: a setting of the cluster, in seconds.</summary>
    private TimeSpan Day =>
        (
            pool.Client.Map?.Configuration.GetValueOrDefault("s3/" + DaySetting)
            ?? pool.Client.Map?.Configuration.GetValueOrDefault("global/" + DaySetting)
        )
            is { } text
        && double.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out double seconds)
            ? TimeSpan.FromSeconds(seconds)
            : options.LifecycleDay;

    /// <summary>Goes round until it is told to end.</summary>
    internal async Task RunAsync(IBucketChore[] chores, CancellationToken cancellation)
    {
        var done = time.GetTimestamp();
        while (true)
        {
            // The day may get shorter meanwhile.
            await Task.Delay(TimeSpan.FromSeconds(Math.Clamp(Day.TotalSeconds / 24, 1, 5)), time, cancellation);
            TimeSpan pause = Day / 24;
            if (time.GetElapsedTime(done) < pause)
            {
                continue;
            }

            try
            {
                await RunOnceAsync(chores, cancellation, pause * 0.9);
            }
            catch (Exception error) when (error is not OperationCanceledException)
            {
                LogFailed(logger, error);
            }

            done = time.GetTimestamp();
        }
    }

    /// <summary>Does what is due in all buckets.</summary>
    /// <param name="chores">The work.</param>
    /// <param name="cancellation">Gives up; what is left is done in the next round.</param>
    /// <param name="period">Leaves out buckets that another gateway has taken, and takes others for so long. Without it
    /// all are worked off.</param>
    internal async ValueTask RunOnceAsync(
        IBucketChore[] chores,
        CancellationToken cancellation,
        TimeSpan? period = null
    )
    {
        foreach (string name in await pool.ListNamesAsync(BucketNames.Prefix, cancellation))
        {
            foreach (IBucketChore chore in chores)
            {
                await TryAsync(chore, name, period, cancellation);
            }
        }
    }

    private async ValueTask TryAsync(IBucketChore chore, string name, TimeSpan? period, CancellationToken cancellation)
    {
        var turns = new ShardTurns(pool, chore.Name, time);
        try
        {
            if (
                (await new BucketNames(pool).ReadAsync(name, cancellation)).Bucket is { } bucket
                && chore.Concerns(bucket)
                && (
                    period is not { } length
                    || await turns.TryTakeAsync(BucketShards.ShardName(bucket, 0), length, cancellation)
                )
            )
            {
                await chore.RunAsync(bucket, Day, cancellation);
            }
        }
        catch (Exception error) when (error is S3Exception or StaleBucketException or MalformedDataException)
        {
            LogSkipped(logger, chore.Name, name, error);
        }
    }

    [LoggerMessage(20, LogLevel.Warning, "The hourly work on buckets stopped; it goes on at the next round")]
    private static partial void LogFailed(ILogger logger, Exception error);

    [LoggerMessage(21, LogLevel.Warning, "The {Chore} of bucket {Bucket} waits for the next round")]
    private static partial void LogSkipped(ILogger logger, string chore, string bucket, Exception error);
}
