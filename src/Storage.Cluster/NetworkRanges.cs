using System.Net;

namespace Storage.Cluster;

/// <summary>Some IP networks, as the setting <c>cluster_network</c> names them.</summary>
public sealed class NetworkRanges
{
    /// <summary>How many networks there may be.</summary>
    public const int Most = 16;

    private readonly List<IPNetwork> _ranges = [];

    private NetworkRanges() { }

    /// <summary>Reads networks such as <c>10.1.0.0/24</c>, separated by commas.</summary>
    /// <returns>Null if the text is anything else.</returns>
    public static NetworkRanges? Parse(string text)
    {
        var parsed = new NetworkRanges();
        foreach (string part in text.Split(',', StringSplitOptions.TrimEntries))
        {
            if (parsed._ranges.Count == Most || !IPNetwork.TryParse(part, out IPNetwork range))
            {
                return null;
            }

            parsed._ranges.Add(range);
        }

        return parsed;
    }

    /// <summary>Whether a text is an IP address in one of the networks.</summary>
    public bool Contains(string host) =>
        IPAddress.TryParse(host, out IPAddress? address) && _ranges.Exists(range => range.Contains(address));

    /// <inheritdoc/>
    public override string ToString() => string.Join(',', _ranges);
}
