namespace Storage.ObjectStore.Disk;

/// <summary>A block on its way to the disk, and where it goes.</summary>
internal struct WriteBackItem(Chunk chunk, int block, OverlayBlock overlay, long version, long unit, bool inPlace)
{
    public readonly Chunk Chunk = chunk;
    public readonly int Block = block;
    public readonly OverlayBlock Overlay = overlay;

    /// <summary>The overlay's when it was read: what was written over since stays in memory.</summary>
    public readonly long Version = version;

    /// <summary>It returns to the unit it came from.</summary>
    public readonly bool InPlace = inPlace;

    /// <summary>Its content is lost. It gets a wrong checksum, so that reads fail until it is repaired.</summary>
    public readonly bool IsRotten = overlay.IsRotten;

    public long Unit = unit;
    public uint Checksum;

    /// <summary>What it is made of is damaged on the disk: written for nothing, it stays what it is.</summary>
    public bool Damaged;
}

/// <summary>Puts a block that was written into its object's map, and frees the unit if the block changed
/// meanwhile.</summary>
/// <param name="item">The block.</param>
/// <param name="content">What was written.</param>
internal delegate void WriteBackInstaller(in WriteBackItem item, ReadOnlySpan<byte> content);
