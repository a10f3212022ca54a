using System.Globalization;

namespace Storage.Reactor.Metrics;

/// <summary>The series of one name. Labels' values may be any text.</summary>
public sealed class MetricFamily(string name, string type, string help)
{
    // 64 µs to 17 s: each bucket is a series that somebody has to store.
    private const int FirstBucket = 6;
    private const int LastBucket = 24;

    private readonly List<(double Value, long[]? Buckets, (string Name, string Value)[] Labels)> _series = [];

    /// <summary>Adds a series.</summary>
    public MetricFamily Add(double value, params (string Name, string Value)[] labels)
    {
        _series.Add((value, null, labels));
        return this;
    }

    /// <summary>Adds a series that is 1 or 0.</summary>
    public MetricFamily Add(bool value, params (string Name, string Value)[] labels) => Add(value ? 1 : 0, labels);

    /// <summary>Adds a histogram as it is now.</summary>
    public MetricFamily Add(LatencyBuckets durations, params (string Name, string Value)[] labels)
    {
        _series.Add((durations.Sum.TotalSeconds, durations.Counts.ToArray(), labels));
        return this;
    }

    internal void AddUp()
    {
        var sums = _series
            .GroupBy(series => string.Join('\n', series.Labels))
            .Select(same =>
                same.Aggregate(
                    (sum, next) =>
                        (sum.Value + next.Value, sum.Buckets?.Zip(next.Buckets!, (a, b) => a + b).ToArray(), sum.Labels)
                )
            )
            .ToList();
        _series.Clear();
        _series.AddRange(sums);
    }

    internal void Write(TextWriter text)
    {
        text.Write($"# HELP {name} {help}\n# TYPE {name} {type}\n");
        foreach ((double value, long[]? buckets, (string Name, string Value)[] pairs) in _series)
        {
            string labels = string.Join(',', pairs.Select(pair => $"{pair.Name}=\"{Escape(pair.Value)}\""));
            if (buckets is null)
            {
                Line("", labels, value);
                continue;
            }

            string before = labels.Length > 0 ? labels + "," : "";
            for (int i = FirstBucket; i <= LastBucket; i++)
            {
                string end = LatencyBuckets.EndOf(i).TotalSeconds.ToString("0.######", CultureInfo.InvariantCulture);
                Line("_bucket", $"{before}le=\"{end}\"", buckets.Take(i + 1).Sum());
            }

            Line("_bucket", $"{before}le=\"+Inf\"", buckets.Sum());
            Line("_sum", labels, value);
            Line("_count", labels, buckets.Sum());
        }

        void Line(string suffix, string labels, double value)
        {
            text.Write(labels.Length > 0 ? $"{name}{suffix}{{{labels}}} " : $"{name}{suffix} ");
            text.Write(value);
            text.Write('\n');
        }
    }

    private static string Escape(string value) => value.Replace(@"\", @"\\").Replace("\"", "\\\"").Replace("\n", @"\n");
}
