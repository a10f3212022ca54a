namespace Storage.ObjectStore.Disk;

/// <summary>An object's attributes in order of name. One array that the onode holds itself: every operation asks for
/// one of them, and each step on the way there is a cache miss. Changed in place; a copy shares the array.</summary>
internal struct AttributeTable
{
    private (string Name, byte[] Value)[]? _entries;
    private int _count;

    public readonly ReadOnlySpan<(string Name, byte[] Value)> All => _entries.AsSpan(0, _count);

    /// <summary>The value itself, no copy; null if there is none.</summary>
    public readonly byte[]? Find(string name) => IndexOf(name) is >= 0 and var at ? _entries![at].Value : null;

    /// <summary>Sets an attribute to a copy of a value.</summary>
    public void Set(string name, ReadOnlySpan<byte> value)
    {
        int at = IndexOf(name);
        if (at >= 0 && _entries![at].Value.Length == value.Length)
        {
            value.CopyTo(_entries[at].Value); // an object's version changes with every write, and makes no garbage
            return;
        }

        if (at < 0)
        {
            at = ~at;
            if (_count == (_entries?.Length ?? 0))
            {
                Array.Resize(ref _entries, Math.Max(1, 2 * _count));
            }

            Array.Copy(_entries!, at, _entries!, at + 1, _count++ - at);
        }

        _entries![at] = (name, value.ToArray());
    }

    /// <returns>False if there was none.</returns>
    public bool Remove(string name)
    {
        int at = IndexOf(name);
        if (at >= 0)
        {
            Array.Copy(_entries!, at + 1, _entries!, at, --_count - at);
            _entries![_count] = default;
        }

        return at >= 0;
    }

    // The complement of its place if it is not there.
    private readonly int IndexOf(string name)
    {
        (int low, int high) = (0, _count - 1);
        while (low <= high)
        {
            int middle = (low + high) >>> 1;
            int order = string.CompareOrdinal(_entries![middle].Name, name);
            if (order == 0)
            {
                return middle;
            }

            (low, high) = order < 0 ? (middle + 1, high) : (low, middle - 1);
        }

        return ~low;
    }
}
