using Storage.Reactor.Metrics;

namespace Storage.Gateway;

/// <summary>How long the reads and the writes of one protocol's server take. Used on its loop.</summary>
public sealed class RequestLatency
{
    private readonly LatencyBuckets _reading = new();
    private readonly LatencyBuckets _writing = new();

    /// <summary>Counts a request that has succeeded, if it is a read or a write.</summary>
    public void Add(VolumeOperation operation, TimeSpan took)
    {
        if (operation is VolumeOperation.Read or VolumeOperation.Write)
        {
            (operation == VolumeOperation.Read ? _reading : _writing).Add(took);
        }
    }

    /// <summary>Adds both to a histogram, under the label <c>op</c>.</summary>
    public void WriteTo(MetricFamily histogram) =>
        histogram.Add(_reading, ("op", "read")).Add(_writing, ("op", "write"));
}
