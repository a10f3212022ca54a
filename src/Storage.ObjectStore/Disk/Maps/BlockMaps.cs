using System.Runtime.InteropServices;
using Storage.Invariants;

namespace Storage.ObjectStore.Disk;

/// <summary>Where each block of an object is: in a unit, in a blob, or in memory over one of these. Whoever changes a
/// map does it here, so that references follow. Loop only.</summary>
internal sealed class BlockMaps(
    OnodeCache objects,
    UnitReferences references,
    SpaceMap space,
    Overlays overlays,
    CompressedBlocks compressed,
    DirtyState dirty,
    WriteBack writeBack
)
{
    private const int BlockSize = StoreLimits.BlockSize;
    private readonly List<Piece> _splice = [];

    /// <summary>Makes a block a hole.</summary>
    public void DropBlock(Chunk chunk, int block)
    {
        if (overlays.Detach(chunk, block) is { } overlay)
        {
            overlays.Recycle(overlay);
        }
        else if (chunk.Units.Has(block))
        {
            references.ReleaseUnit(chunk.Units[block]);
            chunk.Units[block] = 0;
        }
        else if (chunk.IsInBlob(block))
        {
            compressed.Drop(chunk, block);
        }
    }

    /// <summary>False for a hole.</summary>
    public static bool HasBlock(Chunk chunk, int block) =>
        chunk.Units.Has(block) || chunk.OverlayAt(block) is not null || chunk.IsInBlob(block);

    /// <summary>Lays a piece over a block; takes its own reference.</summary>
    public void SetPiece(Onode onode, long block, in Piece piece)
    {
        Chunk chunk = objects.GetChunk(onode, (int)(block / Chunk.Blocks), create: true)!;
        int index = (int)(block % Chunk.Blocks);
        writeBack.CountChanges(1);
        references.Retain(in piece);
        if (piece.Length == BlockSize)
        {
            OverlayBlock whole = overlays.Rent();

            // The old unit may be that of a side write of this very batch. If write-back wrote over that, a mount would
            // take the batch for torn.
            whole.Home = piece.Batch?.SideBytes > 0 ? 0 : TakeHome(chunk, index);
            DropBlock(chunk, index);
            whole.Add(in piece);
            overlays.Install(chunk, index, whole);
        }
        else
        {
            OverlayBlock? overlay = chunk.OverlayAt(index);
            if (overlay is null)
            {
                overlay = overlays.Rent();
                Piece below = BasePiece(chunk, index);
                overlay.Add(in below);
                if (below.Kind == PieceKind.Blob)
                {
                    references.Retain(in below);
                    compressed.Drop(chunk, index);
                }

                chunk.Units[index] = 0; // its reference is the piece's now
                overlays.Install(chunk, index, overlay);
            }

            Splice(overlay, in piece);
            overlays.Touch(overlay);
        }

        dirty.Mark(chunk);
    }

    /// <summary>The unit of a block that is about to be written over whole, if nothing else refers to it; the caller's
    /// from now on.</summary>
    private long TakeHome(Chunk chunk, int block)
    {
        if (chunk.OverlayAt(block) is { } overlay)
        {
            return overlays.TakeHome(overlay);
        }

        long unit = chunk.Units[block];
        if (unit == 0 || !space.IsExclusive(unit))
        {
            return 0;
        }

        chunk.Units[block] = 0;
        return unit;
    }

    private static Piece BasePiece(Chunk chunk, int block) =>
        chunk.Units.Has(block)
            ? new Piece
            {
                Kind = PieceKind.Disk,
                Length = BlockSize,
                Unit = chunk.Units[block],
                Checksum = chunk.Checksums[block],
            }
        : chunk.IsInBlob(block) ? CompressedBlocks.PieceOf(chunk, block)
        : new Piece { Kind = PieceKind.Zero, Length = BlockSize };

    private void Splice(OverlayBlock overlay, in Piece piece)
    {
        int end = piece.Start + piece.Length;
        _splice.Clear();
        bool placed = false;
        foreach (ref readonly Piece old in overlay.Pieces)
        {
            int oldEnd = old.Start + old.Length;
            bool left = old.Start < piece.Start;
            bool right = oldEnd > end;
            if (left)
            {
                _splice.Add(old.Slice(old.Start, Math.Min(oldEnd, piece.Start) - old.Start));
            }

            if (!placed && oldEnd >= end)
            {
                _splice.Add(piece);
                placed = true;
            }

            if (right)
            {
                int start = Math.Max(old.Start, end);
                _splice.Add(old.Slice(start, oldEnd - start));
            }

            if (left && right && old.Start < piece.Start && oldEnd > end)
            {
                references.Retain(in old);
            }
            else if (!left && !right)
            {
                references.Release(in old);
            }
        }

        overlay.Clear();
        foreach (ref readonly Piece part in CollectionsMarshal.AsSpan(_splice))
        {
            overlay.Add(in part);
        }
    }

    /// <summary>A copy of what a block holds, with references of its own; null for a hole.</summary>
    public OverlayBlock? Snapshot(Onode onode, long block)
    {
        Chunk? chunk = objects.GetChunk(onode, (int)(block / Chunk.Blocks), create: false);
        int index = (int)(block % Chunk.Blocks);
        if (chunk is null || !HasBlock(chunk, index))
        {
            return null;
        }

        OverlayBlock copy = overlays.Rent();
        if (chunk.OverlayAt(index) is { } overlay)
        {
            foreach (ref readonly Piece piece in overlay.Pieces)
            {
                references.Retain(in piece);
                copy.Add(in piece);
            }
        }
        else
        {
            Piece piece = BasePiece(chunk, index);
            references.Retain(in piece);
            copy.Add(in piece);
        }

        return copy;
    }

    /// <summary>Makes a block hold what a snapshot holds, and takes over the snapshot's references.</summary>
    public void InstallSnapshot(Onode onode, long block, OverlayBlock? snapshot)
    {
        Chunk? chunk = objects.GetChunk(onode, (int)(block / Chunk.Blocks), create: snapshot is not null);
        if (chunk is null)
        {
            return;
        }

        int index = (int)(block % Chunk.Blocks);
        DropBlock(chunk, index);
        dirty.Mark(chunk);
        if (snapshot is null)
        {
            return;
        }

        ref Piece first = ref snapshot[0];
        if (snapshot.Count == 1 && first.Kind == PieceKind.Disk && first.Source == 0)
        {
            chunk.Units[index] = first.Unit;
            chunk.Checksums[index] = first.Checksum;
            snapshot.Clear();
            overlays.Recycle(snapshot);
        }
        else if (snapshot.Count == 1 && first.Kind == PieceKind.Blob && first.Source % BlockSize == 0)
        {
            compressed.Add(chunk, index, first.Blob!, index - (first.Source / BlockSize));
            snapshot.Clear();
            overlays.Recycle(snapshot);
        }
        else
        {
            overlays.Install(chunk, index, snapshot);
        }
    }

    /// <summary>Gives an object that has nothing there the blocks of another one's chunk that lie in units.</summary>
    public void CloneUnits(Chunk source, Onode target)
    {
        if (source.Units.Count == 0)
        {
            return;
        }

        Chunk chunk = objects.GetChunk(target, source.Index, create: true)!;
        source.Checksums.CopyTo(chunk.Checksums);
        for (int block = 0; block < Chunk.Blocks; block++)
        {
            chunk.Units[block] = source.Units[block];
        }

        for (int block = 0; block < Chunk.Blocks; )
        {
            int count = source.Units.RunLength(block);
            if (count > 0)
            {
                Invariant.Holds(space.AddReferences(source.Units[block], count) == 0);
            }

            block += Math.Max(1, count);
        }

        dirty.Mark(chunk);
    }

    /// <summary>Makes blocks of an object those of a new blob, whose first reference is taken over.</summary>
    public void InstallBlob(Onode onode, long firstBlock, Blob blob)
    {
        Chunk chunk = objects.GetChunk(onode, (int)(firstBlock / Chunk.Blocks), create: true)!;
        int first = (int)(firstBlock % Chunk.Blocks);
        for (int i = 0; i < blob.Blocks; i++)
        {
            DropBlock(chunk, first + i);
        }

        CompressedBlocks.Add(chunk, new ChunkBlob(blob, first, ((1UL << blob.Blocks) - 1) << first));
        references.Account(blob, 1);
        dirty.Mark(chunk);
    }

    /// <summary>Drops everything an object holds and what the database has of it; the name remains, without an
    /// object.</summary>
    public void Bury(Onode onode)
    {
        for (int i = 0; i < OnodeCache.ChunkCount(onode); i++)
        {
            if (objects.GetChunk(onode, i, create: false) is { } chunk)
            {
                for (int block = 0; block < Chunk.Blocks; block++)
                {
                    DropBlock(chunk, block);
                }

                objects.Drop(chunk);
            }
        }

        if (onode.PersistedChunks > 0 || onode.OmapPersisted)
        {
            dirty.Bury(new Burial(onode.Number, onode.PersistedChunks, onode.OmapPersisted ? onode.OmapNumber : 0));
        }

        Empty(onode);
    }

    /// <summary>Makes a name one without an object, whose blocks were dropped or moved.</summary>
    public void Empty(Onode onode)
    {
        Invariant.Holds(onode.OverlayBlocks == 0);
        onode.Exists = false;
        onode.Number = 0;
        onode.OmapNumber = 0;
        onode.Size = 0;
        onode.Attributes = default;
        onode.Chunks = [];
        onode.PersistedChunks = 0;
        onode.Omap = null;
        onode.OmapPersisted = false;
        dirty.Unsettle(onode);
    }
}
