using System.Diagnostics.CodeAnalysis;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// A dictionary that never stops its caller for long. A dictionary of a million entries takes tens of milliseconds to
/// grow, so a large map is made of many small ones, which grow at different moments. Not thread-safe.
/// </summary>
/// <typeparam name="TKey">The keys.</typeparam>
/// <typeparam name="TValue">The values.</typeparam>
internal sealed class ShardedMap<TKey, TValue>
    where TKey : notnull
{
    private const int LargestSingle = 8000;
    private const int ShardBits = 8;

    private Dictionary<TKey, TValue>? _single = [];
    private Dictionary<TKey, TValue>[] _shards = [];

    public int Count { get; private set; }

    public TValue this[TKey key] => ShardOf(key)[key];

    public bool TryGetValue(TKey key, [MaybeNullWhen(false)] out TValue value) =>
        ShardOf(key).TryGetValue(key, out value);

    public bool ContainsKey(TKey key) => ShardOf(key).ContainsKey(key);

    /// <summary>Adds a key that is not there.</summary>
    public void Add(TKey key, TValue value)
    {
        ShardOf(key).Add(key, value);
        if (++Count > LargestSingle && _single is { } single)
        {
            Split(single);
        }
    }

    public bool Remove(TKey key) => Remove(key, out _);

    public bool Remove(TKey key, [MaybeNullWhen(false)] out TValue value)
    {
        bool removed = ShardOf(key).Remove(key, out value);
        Count -= removed ? 1 : 0;
        return removed;
    }

    public void Clear() => (_single, _shards, Count) = ([], [], 0);

    // The hash is mixed, because the objects of one collection agree in some of its bits.
    private Dictionary<TKey, TValue> ShardOf(TKey key) =>
        _single ?? _shards[((uint)key.GetHashCode() * 0x9E3779B1) >> (32 - ShardBits)];

    private void Split(Dictionary<TKey, TValue> single)
    {
        _single = null;
        _shards = new Dictionary<TKey, TValue>[1 << ShardBits];
        for (int i = 0; i < _shards.Length; i++)
        {
            // Shards of different capacities do not all grow within the same moment.
            _shards[i] = new Dictionary<TKey, TValue>(100 + (i / 2));
        }

        foreach ((TKey key, TValue value) in single)
        {
            ShardOf(key).Add(key, value);
        }
    }
}
