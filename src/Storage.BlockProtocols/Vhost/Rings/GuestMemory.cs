using Storage.Reactor.Descriptors;

namespace Storage.Vhost;

/// <summary>A part of a guest's memory, as this process has mapped it.</summary>
/// <param name="GuestAddress">Its address in the guest, by which descriptors name it.</param>
/// <param name="UserAddress">Its address in the hypervisor's process, by which rings are named.</param>
/// <param name="Mapping">Its bytes.</param>
internal sealed record MemoryRegion(ulong GuestAddress, ulong UserAddress, SharedMemory Mapping);

/// <summary>A guest's memory. The guest chooses the addresses, and may change any byte at any time, so data is only
/// copied in and out, and each copy is checked against the regions as they are then.</summary>
internal sealed unsafe class GuestMemory : IDisposable
{
    public const int MostRegions = 256;

    private const int PageShift = 12; // VHOST_LOG_PAGE

    private MemoryRegion[] _regions = []; // the present ones, then the retired ones
    private int _present;
    private SharedMemory? _dirtyLog;

    /// <summary>The guest is being migrated, so the hypervisor has to learn of each page that is written.</summary>
    public bool IsLogging { get; set; }

    /// <summary>QEMU starts the rings of a migrating guest before it sends the log.</summary>
    public bool AwaitsDirtyLog => IsLogging && _dirtyLog is null;

    /// <summary>Takes a region over, also if it throws.</summary>
    /// <exception cref="VhostProtocolException">There are too many.</exception>
    public void Add(MemoryRegion region)
    {
        _regions = [region, .. _regions];
        if (++_present > MostRegions)
        {
            throw new VhostProtocolException($"the guest's memory has over {MostRegions} regions");
        }
    }

    /// <summary>Marks regions for <see cref="DropRetired"/>. QEMU changes a region by removing it and adding its
    /// successors, while the guest's requests go on. So it still serves where no other region does.</summary>
    public void Retire(Func<MemoryRegion, bool> which)
    {
        ILookup<bool, MemoryRegion> goes = _regions[.._present].ToLookup(which);
        _regions = [.. goes[false], .. goes[true], .. _regions[_present..]];
        _present = goes[false].Count();
    }

    /// <summary>Unmaps the retired regions. Whoever has used <see cref="FindRing"/> has to ask again.</summary>
    /// <param name="kept">So many of the newest stay.</param>
    public void DropRetired(int kept = 0)
    {
        int count = Math.Min(_present + kept, _regions.Length);
        Array.ForEach(_regions[count..], region => region.Mapping.Dispose());
        _regions = _regions[..count];
    }

    /// <summary>Takes over the bitmap that has a bit for each page; null for none.</summary>
    public void SetDirtyLog(SharedMemory? log)
    {
        _dirtyLog?.Dispose();
        _dirtyLog = log;
    }

    /// <summary>Finds a part of a ring; null unless it lies whole and aligned in one region.</summary>
    public byte* FindRing(ulong userAddress, int length, uint alignment)
    {
        foreach (MemoryRegion region in _regions)
        {
            ulong offset = userAddress - region.UserAddress;
            if (offset < region.Mapping.Length && (ulong)length <= region.Mapping.Length - offset)
            {
                byte* start = region.Mapping.Start + offset;
                return (nuint)start % alignment == 0 ? start : null;
            }
        }

        return null;
    }

    /// <summary>Copies out of the guest; false if it has no such range.</summary>
    public bool TryRead(ulong address, Span<byte> destination)
    {
        while (!destination.IsEmpty)
        {
            Span<byte> part = Find(address, destination.Length);
            if (part.IsEmpty)
            {
                return false;
            }

            part.CopyTo(destination);
            destination = destination[part.Length..];
            address += (ulong)part.Length;
        }

        return true;
    }

    /// <summary>Fills a range of the guest with data, and with zeroes behind it; false if it has no such range.
    /// </summary>
    public bool TryWrite(ulong address, int length, ReadOnlySpan<byte> data)
    {
        while (length > 0)
        {
            Span<byte> part = Find(address, length);
            if (part.IsEmpty)
            {
                return false;
            }

            int copied = Math.Min(data.Length, part.Length);
            data[..copied].CopyTo(part);
            part[copied..].Clear();
            if (IsLogging)
            {
                MarkDirty(address, part.Length);
            }

            data = data[copied..];
            length -= part.Length;
            address += (ulong)part.Length;
        }

        return true;
    }

    /// <summary>Enters a range in the dirty log, after it was written: the hypervisor clears a bit, then sends the
    /// page.</summary>
    public void MarkDirty(ulong address, int length)
    {
        ulong end = Math.Min(((address + (ulong)length - 1) >> PageShift) + 1, 8 * (_dirtyLog?.Length ?? 0));
        for (ulong page = address >> PageShift; page < end; page++)
        {
            // The aligned word around a mapped byte is mapped too.
            byte* at = _dirtyLog!.Start + (page / 8);
            int inWord = (int)((nuint)at % sizeof(int));
            Interlocked.Or(ref *(int*)(at - inWord), 1 << ((8 * inWord) + (int)(page % 8)));
        }
    }

    public void Dispose()
    {
        _present = 0;
        DropRetired();
        SetDirtyLog(null);
    }

    // As much of a range as one region has from its start on.
    private Span<byte> Find(ulong address, int length)
    {
        foreach (MemoryRegion region in _regions)
        {
            ulong offset = address - region.GuestAddress;
            SharedMemory mapping = region.Mapping;
            if (offset < mapping.Length)
            {
                return new Span<byte>(mapping.Start + offset, (int)Math.Min((ulong)length, mapping.Length - offset));
            }
        }

        return default;
    }
}
