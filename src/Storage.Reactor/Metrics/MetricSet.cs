using System.Text;
using System.Text.Json;

namespace Storage.Reactor.Metrics;

/// <summary>
/// What a daemon counts and measures, by name, for whoever reports it. Counters are fields of the daemon's, so that
/// counting costs an addition; they are read here. Made when the daemon is; used on its loop only.
/// </summary>
public sealed class MetricSet
{
    private readonly List<(string Name, Func<long> Read)> _counters = [];
    private readonly List<(string Name, LatencyBuckets Buckets)> _latencies = [];

    /// <summary>Adds a number: a count since the daemon's start, or a present size.</summary>
    /// <param name="name">Lower case, words joined by '_', the unit last.</param>
    /// <param name="read">Gives its present value.</param>
    public void Add(string name, Func<long> read) => _counters.Add((name, read));

    /// <summary>Adds a kind of duration.</summary>
    /// <param name="name">As for counters, without a unit.</param>
    /// <returns>Where to count them.</returns>
    public LatencyBuckets AddLatency(string name)
    {
        var buckets = new LatencyBuckets();
        _latencies.Add((name, buckets));
        return buckets;
    }

    /// <summary>All values since the daemon's start, as the JSON form of the message <c>DaemonMetrics</c> in
    /// admin.proto. Empty buckets are left out.</summary>
    public string ToJson()
    {
        using var text = new MemoryStream();
        using (var json = new Utf8JsonWriter(text))
        {
            json.WriteStartObject();
            json.WriteStartObject("counters");
            foreach ((string name, Func<long> read) in _counters)
            {
                json.WriteNumber(name, read());
            }

            json.WriteEndObject();
            json.WriteStartArray("latencies");
            foreach ((string name, LatencyBuckets latencies) in _latencies)
            {
                Write(json, name, latencies);
            }

            json.WriteEndArray();
            json.WriteEndObject();
        }

        return Encoding.UTF8.GetString(text.GetBuffer(), 0, (int)text.Length);
    }

    private static void Write(Utf8JsonWriter json, string name, LatencyBuckets latencies)
    {
        json.WriteStartObject();
        json.WriteString("name", name);
        json.WriteNumber("count", latencies.Count);
        json.WriteNumber("sum_us", (long)latencies.Sum.TotalMicroseconds);
        json.WriteStartArray("buckets");
        for (int i = 0; i < LatencyBuckets.Length; i++)
        {
            if (latencies.Counts[i] > 0)
            {
                json.WriteStartObject();
                json.WriteNumber("up_to_us", 1L << i);
                json.WriteNumber("count", latencies.Counts[i]);
                json.WriteEndObject();
            }
        }

        json.WriteEndArray();
        json.WriteEndObject();
    }
}
