using System.Globalization;
using System.Text;
using Storage.Messaging;
using Storage.S3.Backend;

namespace Storage.S3.Metering;

/// <summary>One writer's sums for a bucket and a month.</summary>
internal sealed record UsageRecord : IVersioned
{
    public int Version { get; init; } = 1;

    public S3Activity Sums { get; init; }

    /// <summary>What the bucket held when it was last counted; only of <see cref="SizeMeter"/>.</summary>
    public SizeSample? Last { get; init; }
}

/// <summary>What a bucket held at a moment.</summary>
internal sealed record SizeSample(string BucketId, long UnixMilliseconds, long Objects, long Bytes);

/// <summary>
/// A user's usage: omap of <c>usage.USER</c>, <c>YYYY-MM/BUCKET/WRITER</c> → <see cref="UsageRecord"/>. Each writer
/// puts down its sums so far, never a difference, so what is written twice counts once.
/// </summary>
internal static class UsageBook
{
    internal const string Prefix = "usage.";
    private const int KeptMonths = 13;

    /// <summary>The object with a user's usage. A later user of its id has another one.</summary>
    internal static string NameOf(string user, long incarnation) => Prefix + Incarnations.NameOf(user, incarnation);

    /// <summary>The object with the usage of a bucket's owner.</summary>
    internal static string NameOf(BucketRecord bucket) => NameOf(bucket.Owner, bucket.OwnerIncarnation ?? 0);

    /// <summary>The first day of a moment's month, UTC.</summary>
    internal static DateOnly MonthOf(DateTimeOffset time) => new(time.UtcDateTime.Year, time.UtcDateTime.Month, 1);

    internal static byte[] KeyOf(DateOnly month, string bucket, string writer) =>
        Encoding.UTF8.GetBytes($"{FolderOf(month)}{bucket}/{writer}");

    /// <summary>Adds a step that forgets the months that are too old.</summary>
    internal static ObjectOperation Forget(ObjectOperation operation, DateOnly now) =>
        operation.Add(
            OperationCode.RemoveOmapRange,
            key: "0"u8,
            value: Encoding.UTF8.GetBytes(FolderOf(now.AddMonths(-KeptMonths)))
        );

    /// <summary>Reads a month's sums by bucket, also of buckets that are gone.</summary>
    internal static async ValueTask<Dictionary<string, S3Activity>> ReadAsync(
        Pool pool,
        string book,
        DateOnly month,
        CancellationToken cancellation
    )
    {
        var sums = new Dictionary<string, S3Activity>(StringComparer.Ordinal);
        await foreach ((byte[] key, byte[] value) in pool.EnumerateOmapAsync(book, FolderOf(month), 1000, cancellation))
        {
            string bucket = Encoding.UTF8.GetString(key).Split('/')[1];
            sums[bucket] = sums.GetValueOrDefault(bucket)
                .Plus(Json.Read(value, RecordContext.Default.UsageRecord).Sums);
        }

        return sums;
    }

    private static string FolderOf(DateOnly month) => month.ToString("yyyy-MM'/'", CultureInfo.InvariantCulture);
}
