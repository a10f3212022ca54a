using System.Numerics;
using Storage.Cluster;

namespace Storage.ObjectStore.Disk;

/// <summary>Steps that copy; data is shared, not copied. Loop only.</summary>
internal sealed class CloneSteps(
    OnodeCache objects,
    ObjectSteps whole,
    DataSteps data,
    OmapReader omapReader,
    OmapWriter omaps,
    BlockMaps maps,
    CompressedBlocks compressed,
    Overlays overlays
)
{
    private const int BlockSize = StoreLimits.BlockSize;
    private readonly List<OverlayBlock?> _snapshots = [];

    /// <summary>Makes an object a copy of another one.</summary>
    public void Clone(Onode source, Onode target)
    {
        if (target.Exists)
        {
            maps.Bury(target);
        }

        whole.Create(target);
        target.Size = source.Size;
        foreach ((string name, byte[] value) in source.Attributes.All)
        {
            target.Attributes.Set(name, value);
        }

        for (int i = 0; i < OnodeCache.ChunkCount(source); i++)
        {
            if (objects.GetChunk(source, i, create: false) is not { } chunk)
            {
                continue;
            }

            compressed.Clone(chunk, target);
            maps.CloneUnits(chunk, target);
            for (ulong left = chunk.OverlayMask; left != 0; left &= left - 1)
            {
                long number = ((long)i * Chunk.Blocks) + BitOperations.TrailingZeroCount(left);
                maps.InstallSnapshot(target, number, maps.Snapshot(source, number));
            }
        }

        var entries = new List<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>>();
        omapReader.List(source, default, int.MaxValue, entries);
        foreach ((ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value) in entries)
        {
            omaps.Set(target, key, value);
        }
    }

    /// <summary>Copies a range of data; the two may be the same object.</summary>
    public void CloneRange(Onode source, Onode target, long offset, long length, long destination)
    {
        // All of the source first: source and target may be the same object, with overlapping ranges.
        length = Math.Min(length, source.Size - offset);
        _snapshots.Clear();
        long firstBlock = offset / BlockSize;
        for (long block = firstBlock; length > 0 && block * BlockSize < offset + length; block++)
        {
            _snapshots.Add(maps.Snapshot(source, block));
        }

        whole.Create(target);
        bool sharesLast = StoreLimits.SharesLastBlock(offset + length, source.Size, destination + length, target.Size);
        data.Lengthen(target, destination, length);
        long end = offset + length;
        while (offset < end)
        {
            int within = (int)(offset % BlockSize);
            int count = (int)Math.Min(end - offset, BlockSize - within);
            int index = (int)(offset / BlockSize - firstBlock);
            OverlayBlock? snapshot = _snapshots[index];
            if (within == 0 && (count == BlockSize || sharesLast) && destination % BlockSize == 0)
            {
                maps.InstallSnapshot(target, destination / BlockSize, snapshot);
                _snapshots[index] = null;
            }
            else if (snapshot is null)
            {
                data.Zero(target, destination, count);
            }
            else
            {
                CopyPieces(target, destination, snapshot, within, count);
            }

            offset += count;
            destination += count;
        }

        foreach (OverlayBlock? left in _snapshots)
        {
            if (left is not null)
            {
                overlays.Recycle(left);
            }
        }

        _snapshots.Clear();
    }

    private void CopyPieces(Onode target, long destination, OverlayBlock source, int within, int count)
    {
        foreach (ref readonly Piece piece in source.Pieces)
        {
            int start = Math.Max(piece.Start, within);
            int end = Math.Min(piece.Start + piece.Length, within + count);
            while (start < end)
            {
                long to = destination + (start - within);
                int at = (int)(to % BlockSize);
                int part = Math.Min(end - start, BlockSize - at);
                Piece copy = piece.Slice(start, part);
                copy.Start = at;
                maps.SetPiece(target, to / BlockSize, in copy);
                start += part;
            }
        }
    }
}
