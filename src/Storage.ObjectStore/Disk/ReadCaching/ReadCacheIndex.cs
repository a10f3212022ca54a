using System.Numerics;
using System.Runtime.InteropServices;
using Storage.Invariants;

namespace Storage.ObjectStore.Disk;

/// <summary>Says which line each slot of the read cache holds, and which blocks of it are valid. The slots in use are
/// always the first ones, so that the cache shrinks by giving up its end. Loop only.</summary>
/// <param name="mostSlots">The slots that the cache's device has.</param>
internal sealed class ReadCacheIndex(int mostSlots)
{
    private const int PageSlots = 8192;
    private const int SlotsPerChain = 4;
    private readonly List<Slot[]> _pages = [];

    // Never resized: hashing millions of slots anew would stop the loop. Entries are numbers of slots plus one.
    private readonly int[] _chains = new int[(mostSlots / SlotsPerChain) + 1];

    /// <summary>Slots in use.</summary>
    public int Count { get; private set; }

    /// <summary>Valid blocks in all slots.</summary>
    public long ValidBlocks { get; private set; }

    public long MemoryBytes => ((long)_pages.Count * PageSlots * Slot.Bytes) + ((long)_chains.Length * sizeof(int));

    public ref Slot this[int slot] => ref _pages[slot / PageSlots][slot % PageSlots];

    /// <summary>The slot of a line; -1 if it has none.</summary>
    public int Find(uint line)
    {
        int slot = ChainOf(line) - 1;
        while (slot >= 0 && this[slot].Line != line)
        {
            slot = this[slot].Next - 1;
        }

        return slot;
    }

    /// <summary>Gives a line that has no slot one without valid blocks.</summary>
    /// <param name="slot">A slot that nobody uses, whose line leaves; or <see cref="Count"/> for a new one.</param>
    /// <param name="line">The line.</param>
    public void Assign(int slot, uint line)
    {
        if (slot < Count)
        {
            Unlink(slot);
        }
        else if (Count++ == _pages.Count * PageSlots)
        {
            _pages.Add(new Slot[PageSlots]);
        }

        ref int first = ref ChainOf(line);
        this[slot] = new Slot { Line = line, Next = first };
        first = slot + 1;
    }

    /// <summary>Gives up the last slot, which nobody uses.</summary>
    public void RemoveLast()
    {
        Unlink(--Count);
        if (Count % PageSlots == 0)
        {
            _pages.RemoveAt(_pages.Count - 1);
        }
    }

    /// <summary>Replaces the mask of a slot's valid blocks.</summary>
    public void SetValid(int slot, ulong valid)
    {
        ValidBlocks += BitOperations.PopCount(valid) - BitOperations.PopCount(this[slot].Valid);
        this[slot].Valid = valid;
    }

    private void Unlink(int slot)
    {
        Invariant.Holds(this[slot].Users == 0);
        SetValid(slot, 0);
        ref int link = ref ChainOf(this[slot].Line);
        while (link != slot + 1)
        {
            link = ref this[link - 1].Next;
        }

        link = this[slot].Next;
    }

    private ref int ChainOf(uint line) => ref _chains[CacheLine.Hash(line) % (uint)_chains.Length];

    /// <summary>The place of one line on the cache's device.</summary>
    [StructLayout(LayoutKind.Sequential, Pack = 4, Size = Bytes)]
    public struct Slot
    {
        public const int Bytes = 20;

        /// <summary>A bit for each block whose copy is what the data device holds.</summary>
        public ulong Valid;
        public uint Line;
        public int Next;

        /// <summary>Reads and fills under way. While there are any, the slot keeps its line and its space; else a read
        /// could return the bytes of another line.</summary>
        public int Users;
    }
}
