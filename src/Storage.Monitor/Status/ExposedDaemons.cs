namespace Storage.Monitor.Status;

/// <summary>Gateways that serve plain text to other machines. They are not in the map: each monitor tells the leader of
/// those that are connected to it, again and again.</summary>
internal sealed class ExposedDaemons
{
    private static readonly TimeSpan s_remembered = TimeSpan.FromSeconds(3);

    private readonly SortedDictionary<string, TimeSpan> _heard = new(StringComparer.Ordinal);

    public void Note(string name, TimeSpan now) => _heard[name] = now;

    public string[] At(TimeSpan now)
    {
        foreach (string gone in _heard.Keys.Where(name => now - _heard[name] > s_remembered).ToArray())
        {
            _heard.Remove(gone);
        }

        return [.. _heard.Keys];
    }
}
