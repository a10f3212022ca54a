using Storage.Client;
using Storage.S3.Backend;
using Storage.S3.Protocol;
using Storage.S3.Users;

namespace Storage.S3.Buckets;

/// <summary>What a bucket's counters say, beside what its index holds.</summary>
/// <param name="Ranges">Into how many ranges of keys the index is split, from 1.</param>
/// <param name="Counted">By the counters.</param>
/// <param name="Listed">By reading every entry.</param>
public sealed record CounterComparison(int Ranges, S3Usage Counted, S3Usage Listed);

/// <summary>What a new count of a bucket has changed.</summary>
/// <param name="WasCounted">The bucket had counters before, so that any correction is a fault of theirs.</param>
/// <param name="Added">What was added to the counters; may be negative.</param>
public sealed record CounterCorrection(bool WasCounted, S3Usage Added);

/// <summary>Checks buckets' indexes past the S3 protocol, whoever owns them. It continues on the caller's
/// synchronization context.</summary>
/// <param name="client">The way to the cluster.</param>
/// <param name="options">Names the index pool.</param>
/// <param name="time">The clock.</param>
public sealed class IndexAudit(IObjectClient client, S3Options options, TimeProvider time)
{
    private readonly Pool _index = Pool.OfIndex(client, options, time);

    /// <summary>The newest generation of a bucket's index; each resharding makes a higher one.</summary>
    /// <returns>Null if there is no such bucket.</returns>
    public async Task<long?> ReadGenerationAsync(string name, CancellationToken cancellation) =>
        (await new BucketNames(_index).ReadAsync(name, cancellation)).Bucket is { } bucket
            ? bucket.Layout.NewestGeneration
            : null;

    /// <summary>How many ranges of a bucket's index were cut behind ascending keys, and not copied since.</summary>
    public async Task<int> CountCutRangesAsync(string name, CancellationToken cancellation) =>
        (await new BucketNames(_index).ReadAsync(name, cancellation)).Bucket?.Settings.CutRanges?.Count ?? 0;

    /// <summary>Reads a bucket's counters, then its whole index. The two agree only while nobody writes.</summary>
    /// <returns>Null if there is no such bucket.</returns>
    public async Task<CounterComparison?> CompareCountersAsync(string name, CancellationToken cancellation)
    {
        if ((await new BucketNames(_index).ReadAsync(name, cancellation)).Bucket is not { } bucket)
        {
            return null;
        }

        var counter = new UsageCounter(_index);
        QuotaAmount counted = (await counter.ReadAsync(bucket, cancellation)).Stored;
        QuotaAmount listed = (await counter.ReadEntriesAsync(bucket, null, cancellation)).Stored;
        return new CounterComparison(bucket.Layout.Ranges.Length, counted.Of(name), listed.Of(name));
    }

    /// <summary>Counts a bucket anew and corrects its counters; exact also while clients write.</summary>
    /// <returns>Null if there is no such bucket, or another process has ended the count.</returns>
    /// <exception cref="S3Exception">The bucket was removed meanwhile, its index is being resharded, an upgrade is not
    /// finished, or the cluster is full.</exception>
    public async Task<CounterCorrection?> RecountAsync(string name, CancellationToken cancellation)
    {
        try
        {
            return
                (await new BucketNames(_index).ReadAsync(name, cancellation)).Bucket is { } bucket
                && await new BucketRecount(_index, time).RunAsync(bucket, null, cancellation) is { } added
                ? new CounterCorrection(bucket.Settings.IsCounted, added.Of(name))
                : null;
        }
        catch (StaleBucketException)
        {
            throw new S3Exception(S3Error.NoSuchBucket);
        }
    }

    /// <summary>Removes the lists of background work and of removed users, which outlast all buckets and users. Call it
    /// only once these are gone and their garbage is collected: whatever the pool holds then has leaked.</summary>
    public async Task RemoveWorkListsAsync(CancellationToken cancellation)
    {
        await _index.RemoveAsync(WorkLists.ObjectName, cancellation);
        await _index.RemoveAsync(Incarnations.ObjectName, cancellation);
    }
}
