using System.Globalization;
using System.Text.RegularExpressions;

namespace Storage.Nodes.Benchmark;

/// <summary>The numbers on one page of metrics. Series with more than one label are left out.</summary>
internal sealed partial class MetricSample
{
    private readonly Dictionary<(string Metric, string Label), double> _values = [];

    /// <summary>Reads Prometheus's text format.</summary>
    public MetricSample(string text)
    {
        foreach (Match line in Series().Matches(text))
        {
            if (
                double.TryParse(line.Groups[3].ValueSpan, CultureInfo.InvariantCulture, out double value)
                && double.IsFinite(value)
            )
            {
                _values[(line.Groups[1].Value, line.Groups[2].Value)] = value;
            }
        }
    }

    /// <summary>The value of a series; null if the page does not have it.</summary>
    public double? Of(string metric, string label = "") =>
        _values.TryGetValue((metric, label), out double value) ? value : null;

    /// <summary>The values of a metric's label.</summary>
    public IEnumerable<string> LabelsOf(string metric) =>
        _values.Keys.Where(key => key.Metric == metric).Select(key => key.Label);

    /// <summary>By how much a counter has grown; null if a page lacks it, or its daemon has started again.</summary>
    public double? Since(MetricSample before, string metric, string label = "") =>
        Of(metric, label) - before.Of(metric, label) is >= 0 and double growth ? growth : null;

    [GeneratedRegex("""^(\w+)(?:\{\w+="([^"\n]*)"\})? (\S+)$""", RegexOptions.Multiline)]
    private static partial Regex Series();
}
