using System.Numerics;
using Storage.Coding;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// A cache of keys and values as bytes, outside the heap. Records are appended to a ring of slabs, whose oldest slab is
/// dropped whole; a record that is read shortly before that is appended again. Loop only.
/// </summary>
/// <remarks>
/// The index is a hash table with buckets of eight entries, each with a few bits of the hash and the record's position.
/// Positions only grow, so an entry that points before the oldest slab is free, and dropping a slab costs nothing. A
/// full bucket forgets its oldest entry. The index grows by linear hashing, a slab at a time: the bits of the hash
/// that an entry has say whether it moves to the new slab.
/// </remarks>
/// <param name="supply">Gives the slabs, whose size is a power of two.</param>
internal sealed unsafe class RecordRing(SlabSupply supply) : IDisposable
{
    private const int Ways = 8;
    private const int Header = 4; // the lengths of key and value; records are aligned to it
    private const int LongestRecord = 4096;
    private const int PositionBits = 52; // of an entry, in headers: enough for decades of appending
    private const int MostIndexSlabs = 1 << (64 - PositionBits);
    private const ulong PositionMask = (1UL << PositionBits) - 1;

    private readonly int _slabShift = BitOperations.Log2((uint)supply.SlabBytes);
    private readonly List<nint> _index = [];
    private readonly List<(nint Start, int Records)> _slabs = [];
    private long _oldest = 1; // the number of the first slab
    private int _used; // bytes of the last slab
    private long _records; // in all slabs, with those that were replaced

    /// <summary>Bytes that it may take. It keeps nothing with less than two slabs; shrinking happens in steps, by
    /// <see cref="Trim"/>.</summary>
    public long Budget { get; set; }

    /// <summary>Bytes that it has taken.</summary>
    public long Bytes => (long)(_index.Count + _slabs.Count) << _slabShift;

    /// <summary>False once it has taken its budget.</summary>
    public bool HasRoom => Bytes + supply.SlabBytes <= Budget;

    /// <summary>Whether a key is cached.</summary>
    public bool Contains(ReadOnlySpan<byte> key) => _slabs.Count > 0 && Find(key, HashOf(key)) is not null;

    /// <summary>Appends the value of a key to a writer.</summary>
    /// <returns>False if the key is not cached.</returns>
    public bool TryRead(ReadOnlySpan<byte> key, WireWriter value)
    {
        ulong* entry = _slabs.Count == 0 ? null : Find(key, HashOf(key));
        if (entry is null)
        {
            return false;
        }

        int start = value.Length;
        value.WriteRaw(ValueOf(RecordOf(*entry)));
        if (!HasRoom && SlabOf(*entry) - _oldest < _slabs.Count / 3)
        {
            *entry = 0;
            Put(key, value.WrittenSpan[start..]);
        }

        return true;
    }

    /// <summary>Sets the value of a key. If the new value cannot be kept, the old one is gone all the same.</summary>
    public void Put(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        ulong hash = HashOf(key);
        ulong* entry = _slabs.Count == 0 ? null : Find(key, hash);
        if (entry is not null)
        {
            Span<byte> old = ValueOf(RecordOf(*entry));
            if (old.Length == value.Length)
            {
                value.CopyTo(old);
                return;
            }

            *entry = 0;
        }

        int length = (Header + key.Length + value.Length + Header - 1) / Header * Header;
        if (length > LongestRecord || !TryMakeRoom(length))
        {
            return;
        }

        (nint slab, int records) = _slabs[^1];
        byte* record = (byte*)slab + _used;
        (((ushort*)record)[0], ((ushort*)record)[1]) = ((ushort)key.Length, (ushort)value.Length);
        key.CopyTo(new Span<byte>(record + Header, key.Length));
        value.CopyTo(ValueOf(record));
        long position = ((_oldest + _slabs.Count - 1) << _slabShift) + _used;
        *OldestOf(BucketOf(hash)) = (hash & ~PositionMask) | (ulong)(position / Header);
        _slabs[^1] = (slab, records + 1);
        _used += length;
        _records++;
    }

    /// <summary>Forgets a key.</summary>
    public void Remove(ReadOnlySpan<byte> key)
    {
        ulong* entry = _slabs.Count == 0 ? null : Find(key, HashOf(key));
        if (entry is not null)
        {
            *entry = 0;
        }
    }

    /// <summary>Gives one slab back if it takes more than its budget.</summary>
    /// <returns>True if it still takes more.</returns>
    public bool Trim()
    {
        if (Bytes <= Budget)
        {
            return false;
        }

        // An index cannot shrink and stay right, so it goes only when no record is left.
        if (_slabs.Count > 0)
        {
            supply.Release(DropOldest());
        }

        if (_slabs.Count == 0)
        {
            _index.ForEach(supply.Release);
            _index.Clear();
        }

        return Bytes > Budget;
    }

    public void Dispose()
    {
        Budget = 0;
        while (Trim()) { }
    }

    private static ulong HashOf(ReadOnlySpan<byte> key)
    {
        ulong hash = Crc32C.Compute(key) * 0x9E3779B97F4A7C15;
        return hash ^ (hash >> 32);
    }

    private static Span<byte> ValueOf(byte* record) =>
        new(record + Header + ((ushort*)record)[0], ((ushort*)record)[1]);

    private static ulong* OldestOf(ulong* bucket)
    {
        ulong* oldest = bucket;
        for (int way = 1; way < Ways; way++)
        {
            oldest = (bucket[way] & PositionMask) < (*oldest & PositionMask) ? bucket + way : oldest;
        }

        return oldest;
    }

    private long SlabOf(ulong entry) => (long)(entry & PositionMask) * Header >> _slabShift;

    private byte* RecordOf(ulong entry) =>
        (byte*)_slabs[(int)(SlabOf(entry) - _oldest)].Start
        + ((long)(entry & PositionMask) * Header & (supply.SlabBytes - 1));

    private ulong* BucketOf(ulong hash)
    {
        uint mask = BitOperations.RoundUpToPowerOf2((uint)_index.Count) - 1;
        uint slab = (uint)(hash >> PositionBits) & mask;
        int offset = (int)hash * Ways * sizeof(ulong) & (supply.SlabBytes - 1);
        return (ulong*)(_index[(int)(slab < _index.Count ? slab : slab & (mask >> 1))] + offset);
    }

    private ulong* Find(ReadOnlySpan<byte> key, ulong hash)
    {
        ulong* bucket = BucketOf(hash);
        for (ulong* entry = bucket; entry < bucket + Ways; entry++)
        {
            if ((*entry ^ hash) >> PositionBits == 0 && SlabOf(*entry) >= _oldest)
            {
                byte* record = RecordOf(*entry);
                if (key.SequenceEqual(new ReadOnlySpan<byte>(record + Header, *(ushort*)record)))
                {
                    return entry;
                }
            }
        }

        return null;
    }

    private bool TryMakeRoom(int length)
    {
        if (_slabs.Count > 0 && _used + length <= supply.SlabBytes)
        {
            return true;
        }

        if (Budget < 2L * supply.SlabBytes)
        {
            return false;
        }

        // The index is kept at most half full.
        if (2 * _records * sizeof(ulong) >= (long)_index.Count << _slabShift)
        {
            GrowIndex();
        }

        nint slab = HasRoom && _index.Count > 0 ? supply.TryTake() : 0;
        if (slab == 0 && (HasRoom || _slabs.Count == 0))
        {
            return false; // the supply has one soon
        }

        _slabs.Add((slab != 0 ? slab : DropOldest(), 0));
        _used = 0;
        return true;
    }

    private void GrowIndex()
    {
        nint slab =
            _index.Count == MostIndexSlabs ? 0
            : HasRoom ? supply.TryTake()
            : _slabs.Count > _index.Count + 1 ? DropOldest()
            : 0;
        if (slab == 0)
        {
            return;
        }

        if (_index.Count > 0)
        {
            int bit = BitOperations.Log2((uint)_index.Count);
            ulong* from = (ulong*)_index[_index.Count - (1 << bit)];
            for (int i = 0; i < supply.SlabBytes / sizeof(ulong); i++)
            {
                ulong moved = from[i] & (0 - (from[i] >> (PositionBits + bit) & 1));
                (((ulong*)slab)[i], from[i]) = (moved, from[i] ^ moved);
            }
        }

        _index.Add(slab);
    }

    private nint DropOldest()
    {
        (nint start, int records) = _slabs[0];
        _slabs.RemoveAt(0);
        _records -= records;
        _oldest++;
        return start;
    }
}
