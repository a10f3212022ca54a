using Storage.Cluster;
using Storage.Wire;

namespace Storage.Monitor.Clocks;

/// <summary>The daemons and commands whose clocks are far off, as the monitors report them to the leader.</summary>
internal sealed class WrongClocks
{
    private const int MostNames = 1000;
    private static readonly TimeSpan s_remembered = TimeSpan.FromSeconds(30);

    private readonly SortedDictionary<string, (TimeSpan Error, TimeSpan At)> _heard = new(StringComparer.Ordinal);

    /// <summary>Takes a <see cref="Messaging.MessageType.WrongClock"/>.</summary>
    public void Note(ReadOnlySpan<byte> body, TimeSpan now)
    {
        var reader = new WireReader(body);
        (string name, TimeSpan error) = (reader.ReadString(), TimeReading.ReadSpan(ref reader));
        if (error.Duration() <= ClusterClock.Tolerance)
        {
            _heard.Remove(name);
        }
        else if (_heard.Count < MostNames || _heard.ContainsKey(name) || At(now).Length < MostNames)
        {
            _heard[name] = (error, now);
        }
    }

    /// <summary>Returns those that were reported lately, and how far their clocks are ahead.</summary>
    public (string Name, TimeSpan Error)[] At(TimeSpan now)
    {
        foreach (string gone in _heard.Keys.Where(name => now - _heard[name].At > s_remembered).ToArray())
        {
            _heard.Remove(gone);
        }

        return [.. _heard.Select(entry => (entry.Key, entry.Value.Error))];
    }
}
