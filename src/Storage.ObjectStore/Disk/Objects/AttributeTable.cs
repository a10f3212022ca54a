namespace Storage.ObjectStore.Disk;

/// <summary>An object's attributes in order of name. One array that the onode holds itself: every operation asks for
/// one of them, and each step on the way there is a cache miss. Changed in place; a copy shares the array.</summary>
internal struct AttributeTable
{
    private const int LargestReused = 512; // bytes of all entries, which no budget counts until they are used
    private const int EntryBytes = 40;
    private (string Name, byte[] Value)[]? _entries; // behind the count: values of before Clear, to be used again
    private int _count;

    /// <summary>Somebody else may hold a value, whose memory must then never serve another object.</summary>
    public bool IsLent { get; set; }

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

        byte[]? spare = null;
        if (at < 0)
        {
            at = ~at;
            if (_count == (_entries?.Length ?? 0))
            {
                Array.Resize(ref _entries, Math.Max(1, 2 * _count));
            }

            spare = _entries![_count].Value;
            Array.Copy(_entries!, at, _entries!, at + 1, _count++ - at);
        }

        _entries![at] = (name, spare?.Length == value.Length ? spare : new byte[value.Length]);
        value.CopyTo(_entries[at].Value);
    }

    /// <summary>Removes all attributes.</summary>
    public void Clear()
    {
        long bytes = 0;
        foreach ((_, byte[]? value) in _entries.AsSpan())
        {
            bytes += EntryBytes + (value?.Length ?? 0);
        }

        (_entries, _count, IsLent) = (IsLent || bytes > LargestReused ? null : _entries, 0, false);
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
            string other = _entries![middle].Name;

            // The names that each request asks for have one letter.
            int order = other.Length == 1 && name.Length == 1 ? other[0] - name[0] : string.CompareOrdinal(other, name);
            if (order == 0)
            {
                return middle;
            }

            (low, high) = order < 0 ? (middle + 1, high) : (low, middle - 1);
        }

        return ~low;
    }
}
