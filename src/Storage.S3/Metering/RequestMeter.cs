using Microsoft.AspNetCore.Http;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Reactor.Metrics;
using Storage.S3.Backend;
using Storage.S3.Protocol;

namespace Storage.S3.Metering;

/// <summary>Counts requests for the owners of their buckets, and writes the sums to the <see cref="UsageBook"/> every
/// 10 seconds: a gateway that dies loses so much.</summary>
internal sealed class RequestMeter(Pool pool, TimeProvider time, ChoreRunner chores)
{
    private static readonly TimeSpan s_period = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_lastWrite = TimeSpan.FromSeconds(2);

    private readonly string _writer = RandomText.Hex(16);
    private readonly Lock _lock = new();

    // Only who writes them uses these three.
    private UsageLedger? _hours;
    private readonly Dictionary<Account, S3Activity> _sums = [];
    private readonly HashSet<Account> _unwritten = [];

    private Dictionary<(UsageKey Key, string Book), S3Activity> _fresh = [];
    private readonly RequestMetrics _metrics = new();

    /// <summary>Counts a request that was answered. One that failed by our fault is free, and so is one for which its
    /// caller has shown no right: else strangers could raise the bill of a private bucket. A listener pays for what it
    /// was sent, however it ends.</summary>
    internal void Add(HttpContext context, RequestOutcome outcome, DateTimeOffset began)
    {
        DateTimeOffset now = time.GetUtcNow();
        S3Activity one =
            outcome.Access is { WasGranted: true } access
            && (
                Math.Max(context.Response.StatusCode, outcome.ErrorStatus) is not (403 or >= 500)
                || (access.Action == S3Action.ListenBucketNotification && outcome.BytesOut > 0)
            )
                ? Classify(context, outcome, access.Action)
                : default;
        lock (_lock)
        {
            _metrics.Add(outcome, context.Response.StatusCode, now > began ? now - began : default, one);
            if (one != default && outcome.Bucket is { } bucket)
            {
                (UsageKey, string) key = (
                    new UsageKey(UsageKey.HourOf(now), UsageKey.Bucket, bucket.Owner, bucket.Name)
                    {
                        Tenure = UsageKey.TenureOf(0, bucket.OwnerIncarnation ?? 0),
                    },
                    UsageBook.NameOf(bucket)
                );
                _fresh[key] = _fresh.GetValueOrDefault(key).Plus(one);
            }
        }
    }

    internal void WriteMetrics(MetricPage page, bool asCeph)
    {
        lock (_lock)
        {
            if (asCeph)
            {
                _metrics.WriteAsCeph(page);
            }
            else
            {
                _metrics.Write(page);
            }
        }
    }

    private static S3Activity Classify(HttpContext context, RequestOutcome outcome, S3Action action) =>
        action switch
        {
            S3Action.GetObject or S3Action.ListenBucketNotification => new(Reads: 1, BytesOut: outcome.BytesOut),
            S3Action.PutObject or S3Action.UploadPart => new(Writes: 1, BytesIn: outcome.BytesIn),
            S3Action.ListObjects
            or S3Action.ListObjectsV2
            or S3Action.ListObjectVersions
            or S3Action.ListMultipartUploads
            or S3Action.ListParts => new(Lists: 1),
            S3Action.DeleteObjects => new(Deletes: 1),
            _ => context.Request.Method switch
            {
                "GET" or "HEAD" => new(Reads: 1),
                "DELETE" => new(Deletes: 1),
                _ => new(Writes: 1),
            },
        };

    /// <summary>Writes again and again, and once more when it is told to end.</summary>
    internal async Task RunAsync(CancellationToken cancellation)
    {
        using var giveUp = new CancellationTokenSource();
        using CancellationTokenRegistration ending = cancellation.Register(() => giveUp.CancelAfter(s_lastWrite));
        const string What = "the writing of usage";
        await chores.RepeatAsync(What, s_period, () => WriteAsync(giveUp.Token).AsTask(), cancellation);
        await chores.TryAsync(What, CancellationToken.None, () => WriteAsync(giveUp.Token).AsTask());
    }

    /// <summary>Writes the sums that have changed; not beside another call.</summary>
    internal async ValueTask WriteAsync(CancellationToken cancellation)
    {
        Dictionary<(UsageKey Key, string Book), S3Activity> fresh;
        lock (_lock)
        {
            (fresh, _fresh) = (_fresh, []);
        }

        _hours ??= new UsageLedger(pool.Client, _writer);
        foreach (((UsageKey key, string book), S3Activity more) in fresh)
        {
            var account = new Account(book, key.Name, UsageBook.MonthOf(UsageKey.StartOf(key.Hour)));
            _hours.Add(
                await pool.GetIdAsync(cancellation),
                key,
                new UsageCounts(more.Reads, more.Writes, more.Lists, more.Deletes, more.BytesIn, more.BytesOut)
            );
            _sums[account] = _sums.GetValueOrDefault(account).Plus(more);
            _unwritten.Add(account);
        }

        foreach (Account account in _unwritten.ToArray())
        {
            ObjectOperation put = new ObjectOperation().Add(
                OperationCode.SetOmap,
                key: UsageBook.KeyOf(account.Month, account.Bucket, _writer),
                value: Json.Write(new UsageRecord { Sums = _sums[account] }, RecordContext.Default.UsageRecord)
            );
            (await pool.ExecuteAsync(account.Book, put, cancellation, evenIfFull: true)).ThrowUnlessOk(account.Book);
            _unwritten.Remove(account);
        }

        await _hours.WriteAsync(cancellation);
        DateOnly open = UsageBook.MonthOf(time.GetEarliestTime().AddDays(-1)); // a clock may be set back
        foreach (Account past in _sums.Keys.Where(account => account.Month < open).ToArray())
        {
            _sums.Remove(past);
        }
    }

    private readonly record struct Account(string Book, string Bucket, DateOnly Month);
}
