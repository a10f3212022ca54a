using Storage.Cluster;

namespace Storage.ObjectStore.Disk;

/// <summary>Tells what is in use: of the store, of a collection, and what a write would take. Loop only.</summary>
internal sealed class SpaceFigures(
    Superblock super,
    SpaceMap space,
    FreedUnits freed,
    Overlays overlays,
    OnodeCache objects,
    MetadataRoom room,
    double fullRatio
)
{
    private const int BlockSize = StoreLimits.BlockSize;
    private const double CopiesUpTo = 0.92; // of the limit; below where an OSD calls itself full
    private long _withheldUnits;

    /// <inheritdoc cref="IObjectStore.Usage"/>
    public StoreUsage Usage
    {
        get
        {
            long used = Math.Min(UnitsTaken - freed.Count, super.DataUnits);
            MetadataFigures metadata = room.Figures;
            return new StoreUsage(super.DataUnits * BlockSize, used * BlockSize)
            {
                LimitBytes = (long)(super.DataUnits * fullRatio) * BlockSize,
                MetadataRoomBytes = metadata.RoomBytes,
                MetadataUsedBytes = metadata.UsedBytes,
                MetadataTotalBytes = metadata.TotalBytes,
                ReturningBytes = (freed.Count + overlays.Count - overlays.PlacesKept) * BlockSize,
            };
        }
    }

    /// <summary>Units that cannot be given out, with those that blocks in memory will need.</summary>
    public long UnitsTaken => space.Allocated + overlays.Count - overlays.PlacesKept + _withheldUnits;

    /// <summary>True if background work may hold data twice until the next checkpoint.</summary>
    public bool HasRoomForCopies => UnitsTaken < super.DataUnits * fullRatio * CopiesUpTo;

    /// <inheritdoc cref="DiskObjectStore.WithholdSpace"/>
    public void Withhold(long bytes)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(bytes);
        _withheldUnits = Math.Min(bytes / BlockSize, super.DataUnits);
    }

    /// <inheritdoc cref="IObjectStore.GetUse"/>
    public SpaceUse GetUse(CollectionId collection) =>
        objects.FindCollection(collection)?.Space is { } book
            ? new SpaceUse((book.Units + book.Saved) * BlockSize, book.Units * BlockSize)
            : default;

    /// <inheritdoc cref="IObjectStore.GetGrowth"/>
    public SpaceUse GetGrowth(CollectionId collection, ObjectId id, long offset, long length)
    {
        long data = 0,
            disk = 0;
        Onode? onode = objects.Find(collection, id);
        for (long block = offset / BlockSize; block * BlockSize < offset + length; block++)
        {
            Chunk? chunk = onode is null ? null : objects.GetChunk(onode, (int)(block / Chunk.Blocks), create: false);
            int index = (int)(block % Chunk.Blocks);
            if (chunk is null || !BlockMaps.HasBlock(chunk, index))
            {
                data++;
                disk++;
            }
            else if (chunk.IsInBlob(index))
            {
                data += space.IsExclusive(chunk.Blobs![chunk.FindBlob(index)].Blob.Unit) ? 0 : 1;
                disk++; // the rest of the blob goes on needing its units
            }
            else if (chunk.Units.Has(index) && !space.IsExclusive(chunk.Units[index]))
            {
                data++;
                disk++;
            }
        }

        return new SpaceUse(data * BlockSize, disk * BlockSize);
    }
}
