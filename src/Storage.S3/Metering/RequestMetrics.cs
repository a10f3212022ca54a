using Storage.Reactor.Metrics;
using Storage.S3.Protocol;

namespace Storage.S3.Metering;

/// <summary>What a gateway has served since its start, for scrapers. Guarded by <see cref="RequestMeter"/>'s
/// lock.</summary>
internal sealed class RequestMetrics
{
    private const int MostBuckets = 10_000; // then counting begins anew, and removed ones are forgotten

    private readonly Dictionary<(string Owner, string Bucket), S3Activity> _buckets = [];
    private readonly Dictionary<S3Action, LatencyBuckets> _durations = new()
    {
        [S3Action.GetObject] = new(),
        [S3Action.PutObject] = new(),
    };

    // A series that appears with its first error has no increase.
    private readonly Dictionary<int, long> _answers = new() { [500] = 0, [503] = 0 };
    private S3Activity _all;

    internal void Add(RequestOutcome outcome, int status, TimeSpan took, S3Activity done)
    {
        _answers[status] = _answers.GetValueOrDefault(status) + 1;
        if (outcome is not { Access.Action: var action, Bucket: { } bucket })
        {
            return;
        }

        if (_buckets.Count > MostBuckets)
        {
            _buckets.Clear();
        }

        // How long a listener stays is no latency.
        if (action != S3Action.ListenBucketNotification)
        {
            (_durations.GetValueOrDefault(action) ?? (_durations[action] = new LatencyBuckets())).Add(took);
        }

        _buckets[(bucket.Owner, bucket.Name)] = _buckets.GetValueOrDefault((bucket.Owner, bucket.Name)).Plus(done);
        _all = _all.Plus(done);
    }

    internal void Write(MetricPage page)
    {
        foreach ((int status, long count) in _answers)
        {
            page.Counter("storage_s3_responses_total", "Answers by HTTP status").Add(count, ("code", $"{status}"));
        }

        foreach ((S3Action action, LatencyBuckets durations) in _durations)
        {
            page.Histogram("storage_s3_request_seconds", "From a request's headers to its last byte")
                .Add(durations, ("op", $"{action}"));
        }

        foreach (((string owner, string bucket), S3Activity done) in _buckets)
        {
            page.Counter("storage_bucket_requests_total", "Requests by class")
                .Add(done.Reads, Of("read"))
                .Add(done.Writes, Of("write"))
                .Add(done.Lists, Of("list"))
                .Add(done.Deletes, Of("delete"));
            page.Counter("storage_bucket_bytes_total", "Objects' data")
                .Add(done.BytesOut, Of("read"))
                .Add(done.BytesIn, Of("write"));

            (string, string)[] Of(string kind) => [("bucket", bucket), ("user", owner), ("op", kind)];
        }
    }

    internal void WriteAsCeph(MetricPage page)
    {
        page.Counter("ceph_rgw_req", "Requests").Add(_answers.Values.Sum());
        page.Counter("ceph_rgw_failed_req", "Requests that failed")
            .Add(_answers.Where(some => some.Key >= 400).Sum(some => some.Value));
        Add("get", _durations[S3Action.GetObject], _all.BytesOut);
        Add("put", _durations[S3Action.PutObject], _all.BytesIn);

        void Add(string kind, LatencyBuckets durations, long bytes)
        {
            page.Counter($"ceph_rgw_op_{kind}_obj_ops", "Requests").Add(durations.Count);
            page.Counter($"ceph_rgw_op_{kind}_obj_bytes", "Their data").Add(bytes);
            page.Counter($"ceph_rgw_op_{kind}_obj_lat_sum", "Their time, in seconds").Add(durations.Sum.TotalSeconds);
            page.Counter($"ceph_rgw_op_{kind}_obj_lat_count", "Requests").Add(durations.Count);
        }
    }
}
