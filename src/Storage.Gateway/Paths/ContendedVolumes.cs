namespace Storage.Gateway;

/// <summary>The exported volumes of a gateway whose locks go round without end. For any of its loops.</summary>
public sealed class ContendedVolumes
{
    private const int MostNamed = 3;

    private readonly Lock _lock = new();
    private readonly List<string> _names = [];

    /// <summary>The first few names, for people; empty if there is none.</summary>
    public string Summary
    {
        get
        {
            lock (_lock)
            {
                return string.Join(", ", _names.Take(MostNamed)) + (_names.Count > MostNamed ? " and others" : "");
            }
        }
    }

    internal void Add(string name)
    {
        lock (_lock)
        {
            _names.Add(name);
        }
    }

    internal void Remove(string name)
    {
        lock (_lock)
        {
            _names.Remove(name);
        }
    }
}
