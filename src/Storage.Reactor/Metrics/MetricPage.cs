using System.Globalization;

namespace Storage.Reactor.Metrics;

/// <summary>The answer to one scrape. Values are taken where they live, on a loop; the text is made elsewhere. Not
/// thread-safe.</summary>
public sealed class MetricPage
{
    /// <summary>Of Prometheus's text format.</summary>
    public const string ContentType = "text/plain; version=0.0.4; charset=utf-8";

    private readonly OrderedDictionary<string, MetricFamily> _families = [];

    /// <summary>Finds or begins a family of numbers that only grow while their daemon lives.</summary>
    public MetricFamily Counter(string name, string help) => Family(name, "counter", help);

    /// <summary>Finds or begins a family of numbers that go up and down.</summary>
    public MetricFamily Gauge(string name, string help) => Family(name, "gauge", help);

    /// <summary>Finds or begins a family of durations, in seconds.</summary>
    public MetricFamily Histogram(string name, string help) => Family(name, "histogram", help);

    /// <summary>Replaces series of the same name and labels by their sum, after several loops have added theirs.
    /// </summary>
    public void AddUp()
    {
        foreach (MetricFamily family in _families.Values)
        {
            family.AddUp();
        }
    }

    /// <summary>All of it, in Prometheus's text format.</summary>
    public override string ToString()
    {
        using var text = new StringWriter(CultureInfo.InvariantCulture);
        foreach (MetricFamily family in _families.Values)
        {
            family.Write(text);
        }

        return text.ToString();
    }

    private MetricFamily Family(string name, string type, string help) =>
        _families.TryGetValue(name, out MetricFamily? known)
            ? known
            : _families[name] = new MetricFamily(name, type, help);
}
