using System.Numerics;
using System.Runtime.InteropServices;
using Storage.Cluster;

namespace Storage.ObjectStore.Disk;

/// <summary>Names one chunk of an object, whether or not its map is in memory.</summary>
internal readonly record struct ChunkName(CollectionId Collection, ObjectId Id, int Index);

/// <summary>
/// The chunks that are known to be scattered, oldest first. The list is kept in memory only and has a limit; a chunk
/// that it has missed comes in with its next write or long read. Loop only.
/// </summary>
internal sealed class FragmentedChunks
{
    /// <summary>Entries, of some 200 bytes each. One covers 16 MiB of an object.</summary>
    private const int MostEntries = 1 << 15;
    private const int ChunksInEntry = 64;
    private const int MostExamined = 64; // entries, in one search for a quiet one
    private readonly Dictionary<ChunkName, (ulong Mask, TimeSpan WrittenAt)> _entries = []; // by their first chunk
    private readonly Queue<ChunkName> _order = new();

    /// <summary>Chunks in the list.</summary>
    public long Count { get; private set; }

    /// <summary>Whether fewer than half of the entries are in use.</summary>
    public bool IsLessThanHalfFull => _entries.Count < MostEntries / 2;

    /// <summary>Notes a chunk, and that its object was written at a time.</summary>
    public void Add(ChunkName chunk, TimeSpan writtenAt)
    {
        ChunkName first = FirstOf(chunk);
        if (_entries.Count == MostEntries && !_entries.ContainsKey(first))
        {
            return;
        }

        ref (ulong Mask, TimeSpan WrittenAt) entry = ref CollectionsMarshal.GetValueRefOrAddDefault(
            _entries,
            first,
            out bool exists
        );
        if (!exists)
        {
            _order.Enqueue(first);
        }

        ulong bit = 1UL << (chunk.Index % ChunksInEntry);
        Count += (entry.Mask & bit) == 0 ? 1 : 0;
        entry = (entry.Mask | bit, writtenAt > entry.WrittenAt ? writtenAt : entry.WrittenAt);
    }

    /// <summary>Notes that a chunk's object was written, if the list has that part of it.</summary>
    public void Postpone(ChunkName chunk, TimeSpan writtenAt)
    {
        if (_entries.TryGetValue(FirstOf(chunk), out (ulong Mask, TimeSpan) entry))
        {
            _entries[FirstOf(chunk)] = (entry.Mask, writtenAt);
        }
    }

    /// <summary>Takes a chunk whose object was not written after a time. The chunks of one object come one after the
    /// other, in order, so that they get adjacent places.</summary>
    /// <returns>False if none was found among the next few.</returns>
    public bool TryTake(TimeSpan quietSince, out ChunkName chunk)
    {
        for (int left = Math.Min(MostExamined, _order.Count); left > 0; left--)
        {
            ChunkName first = _order.Peek();
            ref (ulong Mask, TimeSpan WrittenAt) entry = ref CollectionsMarshal.GetValueRefOrNullRef(_entries, first);
            if (entry.WrittenAt > quietSince)
            {
                _order.Enqueue(_order.Dequeue());
                continue;
            }

            chunk = first with { Index = first.Index + BitOperations.TrailingZeroCount(entry.Mask) };
            entry.Mask &= entry.Mask - 1;
            Count--;
            if (entry.Mask == 0)
            {
                _entries.Remove(_order.Dequeue());
            }

            return true;
        }

        chunk = default;
        return false;
    }

    private static ChunkName FirstOf(ChunkName chunk) =>
        chunk with
        {
            Index = chunk.Index / ChunksInEntry * ChunksInEntry,
        };
}
