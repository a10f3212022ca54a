using System.Runtime.InteropServices;

namespace Storage.ObjectStore.Metadata;

/// <summary>
/// Keeps partitions of table files' filters and indexes, of about 4 KiB each, outside the heap. A partition that was
/// used since the hand last came by gets a second chance. Callers hold <see cref="Lock"/>, but for the two sizes.
/// </summary>
internal sealed unsafe class PartitionCache
{
    private const int LooksPerTrim = 256;
    private readonly List<Slot[]> _files = [];
    private (int File, int Slot) _hand;
    private long _bytes;
    private long _budget;

    /// <summary>Held for each call, and while a partition that was found is in use.</summary>
    public Lock Lock { get; } = new();

    /// <summary>Bytes that it holds.</summary>
    public long Bytes => Volatile.Read(ref _bytes);

    /// <summary>Bytes that it may hold; shrinking happens in steps, by <see cref="Trim"/>.</summary>
    public long Budget
    {
        get => Volatile.Read(ref _budget);
        set => Volatile.Write(ref _budget, value);
    }

    /// <summary>Makes an empty slot for each partition of a file.</summary>
    public Slot[] AddFile(int partitions)
    {
        _files.Add(new Slot[partitions]);
        return _files[^1];
    }

    /// <summary>Frees the partitions of a file. None may be put into its slots afterwards.</summary>
    public void RemoveFile(Slot[] slots)
    {
        _files.Remove(slots);
        foreach (ref Slot slot in slots.AsSpan())
        {
            Free(ref slot);
        }
    }

    /// <summary>Keeps a copy of a partition if there is room.</summary>
    public void Put(ref Slot slot, ReadOnlySpan<byte> partition)
    {
        if (slot.Length == 0 && !partition.IsEmpty && !Trim())
        {
            slot = new Slot((byte*)NativeMemory.Alloc((nuint)partition.Length), partition.Length);
            partition.CopyTo(new Span<byte>(slot.Start, slot.Length));
            _bytes += slot.Length;
        }
    }

    /// <summary>Frees a few partitions if it holds more than its budget.</summary>
    /// <returns>True if it still holds more.</returns>
    public bool Trim()
    {
        for (int looks = 0; looks < LooksPerTrim && _bytes > Budget; looks++)
        {
            if (_hand.File >= _files.Count || _hand.Slot >= _files[_hand.File].Length)
            {
                _hand = ((_hand.File + 1) % _files.Count, 0);
                continue;
            }

            ref Slot slot = ref _files[_hand.File][_hand.Slot++];
            if (!slot.WasUsed)
            {
                Free(ref slot);
            }

            slot.WasUsed = false;
        }

        return _bytes > Budget;
    }

    private void Free(ref Slot slot)
    {
        NativeMemory.Free(slot.Start);
        _bytes -= slot.Length;
        slot = default;
    }

    /// <summary>The place of one partition.</summary>
    internal struct Slot(byte* start, int length)
    {
        public readonly byte* Start = start;
        public readonly int Length = length;
        public bool WasUsed;

        /// <summary>The partition; empty if it is not cached.</summary>
        public ReadOnlySpan<byte> Use()
        {
            WasUsed = true;
            return new ReadOnlySpan<byte>(Start, Length);
        }
    }
}
