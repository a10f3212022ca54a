using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Users;

namespace Storage.S3.Metering;

/// <summary>Counts what a bucket holds, and adds the time since the last count, times the mean of both, to the
/// <see cref="UsageBook"/>. The whole index of a bucket without counters is read for that, so a large one is
/// counted less often.</summary>
internal sealed class SizeMeter(Pool pool, TimeProvider time) : IBucketChore
{
    private const string Writer = "stored";
    private const double ObjectsPerHour = 100_000;

    public string Name => "metering";

    public bool Concerns(BucketRecord bucket) => true;

    public ValueTask RunAsync(BucketRecord bucket, TimeSpan day, CancellationToken cancellation) =>
        AddAsync(bucket, isRemoved: false, cancellation);

    /// <summary>Adds the time from the last count of a bucket to its removal, when it held nothing.</summary>
    internal ValueTask CloseAsync(BucketRecord bucket, CancellationToken cancellation) =>
        AddAsync(bucket, isRemoved: true, cancellation);

    private async ValueTask AddAsync(BucketRecord bucket, bool isRemoved, CancellationToken cancellation)
    {
        if (time.Judge() is not { Doubt: null, Now: var now })
        {
            return; // the next count bills this time too
        }

        DateOnly month = UsageBook.MonthOf(now);
        string book = UsageBook.NameOf(bucket);
        var change = new ObjectOperation();
        UsageRecord? present = await ReadAsync(month);
        SizeSample? last = (present ?? await ReadAsync(month.AddMonths(-1)))?.Last;
        if (last?.BucketId != bucket.Id)
        {
            // What an old bucket held before it was first counted is not known.
            long since = Math.Max(bucket.CreatedUnixMilliseconds, now.AddHours(-1).ToUnixTimeMilliseconds());
            last = new SizeSample(bucket.Id, since, 0, 0);
        }

        double hours = (now - DateTimeOffset.FromUnixTimeMilliseconds(last.UnixMilliseconds)).TotalHours;
        double pause = isRemoved || bucket.Settings.IsCounted ? 0 : Math.Min(24, last.Objects / ObjectsPerHour);
        bool wasAhead = hours < -ClusterClock.Tolerance.TotalHours;
        if ((hours < pause && !wasAhead) || (isRemoved && last.Bytes == 0))
        {
            return;
        }

        S3Usage held = await new UsageCounter(pool).CountAsync(bucket, cancellation);
        double gib = (last.Bytes + held.Bytes) / 2.0 / (1 << 30);
        double sum = (present?.Sums.GibHours ?? 0) + (gib * hours);
        if (wasAhead)
        {
            // A clock that was ahead has billed hours that have not passed, perhaps those of earlier months too.
            double hoursOfMonth = (now.UtcDateTime - month.ToDateTime(default)).TotalHours;
            sum = Math.Clamp(sum, 0, (double)Math.Max(last.Bytes, held.Bytes) / (1 << 30) * hoursOfMonth);
        }

        var record = new UsageRecord
        {
            Sums = new S3Activity(GibHours: sum),
            Last = new SizeSample(bucket.Id, now.ToUnixTimeMilliseconds(), held.Objects, held.Bytes),
        };
        change.Add(
            OperationCode.SetOmap,
            key: UsageBook.KeyOf(month, bucket.Name, Writer),
            value: Json.Write(record, RecordContext.Default.UsageRecord)
        );
        PoolResult result = await pool.ExecuteAsync(
            book,
            present is null ? UsageBook.Forget(change, month) : change,
            cancellation,
            evenIfFull: true
        );
        if (result.Code != ResultCode.GuardFailed) // another gateway has counted this time
        {
            result.ThrowUnlessOk(book);
        }

        async ValueTask<UsageRecord?> ReadAsync(DateOnly of)
        {
            byte[] key = UsageBook.KeyOf(of, bucket.Name, Writer);
            byte[]? raw = await pool.GetOmapAsync(book, key, cancellation);
            change.Add(OperationCode.CompareOmap, key: key, value: raw);
            return raw is null ? null : Json.Read(raw, RecordContext.Default.UsageRecord);
        }
    }
}
