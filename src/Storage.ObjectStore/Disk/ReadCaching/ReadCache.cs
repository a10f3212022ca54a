using System.Runtime.InteropServices;
using Storage.ObjectStore.Device;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// The second level under <see cref="DataCache"/>: copies of the disk's hot lines on a faster device. Loop only.
/// </summary>
/// <remarks>
/// The cache knows places on the disk and no objects. So clones share its blocks as they share the disk's, and
/// compressed data stays compressed. Its index is only in memory, and it starts empty. A copy that cannot be read, or
/// that does not match the checksum from the object's block map, is dropped, and the disk answers in its place.
/// </remarks>
internal sealed class ReadCache : IDisposable
{
    private const int BlockSize = StoreLimits.BlockSize;
    private readonly IBlockDevice _disk;
    private readonly IBlockDevice _flash;
    private readonly StoreHealth _health;
    private readonly ReadCacheIndex _index;
    private readonly ReadCacheAdmission _admission;
    private readonly ReadCacheFills _fills;
    private readonly Stack<CachedRead> _spare = new();
    private long _hits;
    private long _misses;
    private long _readBytes;

    /// <summary>An empty cache, which takes nothing in until its <see cref="Space"/> is watched.</summary>
    /// <param name="loop">The store's loop.</param>
    /// <param name="disk">The data device.</param>
    /// <param name="speed">Is told of clients' reads of the disk.</param>
    /// <param name="flash">The cache's device; disposed here.</param>
    /// <param name="room">What the database has left.</param>
    /// <param name="memory">Tells the memory target.</param>
    /// <param name="health">Tells whether the disk is still open.</param>
    /// <param name="options">The store's.</param>
    public ReadCache(
        IEventLoop loop,
        IBlockDevice disk,
        DiskSpeed speed,
        IBlockDevice flash,
        MetadataRoom room,
        MemoryBudget memory,
        StoreHealth health,
        DiskStoreOptions options
    )
    {
        (_disk, _flash, _health) = (new MeteredBlockDevice(loop, disk, speed), flash, health);
        _index = new ReadCacheIndex((int)(flash.Length / CacheLine.Bytes));
        _admission = new ReadCacheAdmission(loop, _index, options.ReadCacheWritesPerDay);
        Space = new ReadCacheSpace(loop, flash, _index, _admission, room, memory);
        _fills = new ReadCacheFills(disk, flash, options.Pool, _index, _admission, Space);
        Device = new InvalidatingBlockDevice(disk, _fills);
    }

    /// <summary>The data device, as the store has to use it for all writes.</summary>
    public IBlockDevice Device { get; }

    public ReadCacheSpace Space { get; }

    public ScanDetector Scans { get; } = new();

    public ReadCacheFigures Figures =>
        new()
        {
            CapacityBytes = (long)Space.Capacity * CacheLine.Bytes,
            HeldBytes = Space.IsClosed ? 0 : _index.ValidBlocks * BlockSize,
            MemoryBytes = _index.MemoryBytes + _admission.MemoryBytes,
            Hits = _hits,
            Misses = _misses,
            ReadBytes = _readBytes,
            WrittenBytes = _fills.WrittenBytes,
            Errors = Space.Errors,
            IsSuspended = Space.IsSuspended,
        };

    /// <summary>Reads blocks of the data device: from the cache if it has all of them, else from the disk.</summary>
    /// <param name="offset">First byte on the data device.</param>
    /// <param name="destination">Where the blocks go.</param>
    /// <param name="checksums">What each block's CRC-32C should be.</param>
    /// <param name="leavesHeat">Whether the read counts towards admitting its blocks.</param>
    /// <param name="completion">Gets the bytes of each operation, or the disk's error; never within this call.</param>
    /// <returns>How many operations were started.</returns>
    public int Read(
        long offset,
        BufferSegment destination,
        ReadOnlySpan<uint> checksums,
        bool leavesHeat,
        BlockCompletion completion
    )
    {
        if (Space.Capacity == 0)
        {
            _disk.Read(offset, destination, completion);
            return 1;
        }

        long end = offset + destination.Length;
        bool hasAll = true;
        for (long at = offset; at < end; )
        {
            LinePart part = LinePart.First(at, end);
            int slot = _index.Find(part.Line);
            hasAll &= slot >= 0 && slot < Space.Capacity && (part.Mask & ~_index[slot].Valid) == 0;
            at += part.Bytes;
            if (leavesHeat)
            {
                _admission.OnRead(part);
            }
        }

        if (hasAll)
        {
            _hits += leavesHeat ? 1 : 0;
            return ReadCopies(offset, destination, checksums, completion);
        }

        if (leavesHeat)
        {
            ReadAndAdmit(offset, destination, completion);
        }
        else
        {
            _disk.Read(offset, destination, completion);
        }

        return 1;
    }

    public void Dispose() => Space.Dispose();

    private static bool Matches(ReadOnlySpan<byte> blocks, List<uint> checksums) =>
        Blob.HasChecksums(blocks, CollectionsMarshal.AsSpan(checksums));

    private void ReadAndAdmit(long offset, BufferSegment destination, BlockCompletion completion)
    {
        _misses++;
        _admission.OnMiss();
        long end = offset + destination.Length;
        for (long at = offset; at < end; )
        {
            LinePart part = LinePart.First(at, end);
            BufferSegment source = destination.Slice((int)(at - offset), part.Bytes);
            completion = _fills.Refresh(part, source, destination.Length, completion);
            at += part.Bytes;
        }

        // The client's read goes first, and takes the disk's arm to where the fill reads.
        _disk.Read(offset, destination, completion);
        for (long line = offset / CacheLine.Bytes; line * CacheLine.Bytes < end; line++)
        {
            _fills.ConsiderLine((uint)line);
        }
    }

    private int ReadCopies(
        long offset,
        BufferSegment destination,
        ReadOnlySpan<uint> checksums,
        BlockCompletion completion
    )
    {
        int started = 0;
        for (int done = 0; done < destination.Length; started++)
        {
            LinePart part = LinePart.First(offset + done, offset + destination.Length);
            CachedRead read = _spare.TryPop(out CachedRead? spare) ? spare : new CachedRead(this);
            (read.Part, read.Slot, read.Completion) = (part, _index.Find(part.Line), completion);
            (read.Destination, read.FromDisk) = (destination.Slice(done, part.Bytes), false);
            read.Checksums.AddRange(checksums.Slice(done / BlockSize, part.Bytes / BlockSize));
            _index[read.Slot].Users++;
            _flash.Read(part.OffsetInSlot(read.Slot), read.Destination, read);
            done += part.Bytes;
        }

        return started;
    }

    private void OnCopyRead(CachedRead read, int result)
    {
        _index[read.Slot].Users--;
        read.WasUnreadable = result != read.Part.Bytes;
        if (!read.WasUnreadable && Matches(read.Destination.Span, read.Checksums))
        {
            _readBytes += result;
            End(read, result);
        }
        else if (_health.IsClosed)
        {
            End(read, -IoError.InputOutput);
        }
        else
        {
            _index.SetValid(read.Slot, 0);
            read.FromDisk = true;
            _disk.Read(read.Part.Offset, read.Destination, read);
        }
    }

    private void OnDiskRead(CachedRead read, int result)
    {
        // A faithful copy of a block that is damaged on the disk is no error of the cache.
        if (read.WasUnreadable || (result == read.Part.Bytes && Matches(read.Destination.Span, read.Checksums)))
        {
            Space.CountError();
        }

        End(read, result);
    }

    private void End(CachedRead read, int result)
    {
        BlockCompletion completion = read.Completion!;
        (read.Completion, read.Destination) = (null, default);
        read.Checksums.Clear();
        _spare.Push(read);
        completion.OnDone(result);
    }

    /// <summary>A read of one slot, and of the disk if that fails. Pooled.</summary>
    private sealed class CachedRead(ReadCache owner) : BlockCompletion
    {
        public List<uint> Checksums { get; } = [];

        public LinePart Part { get; set; }

        public int Slot { get; set; }

        public BufferSegment Destination { get; set; }

        public BlockCompletion? Completion { get; set; }

        public bool FromDisk { get; set; }

        public bool WasUnreadable { get; set; }

        public override void OnDone(int result)
        {
            if (FromDisk)
            {
                owner.OnDiskRead(this, result);
            }
            else
            {
                owner.OnCopyRead(this, result);
            }
        }
    }
}
