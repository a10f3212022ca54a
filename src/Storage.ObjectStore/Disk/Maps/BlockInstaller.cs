using Storage.Invariants;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>Data that got another place after its transaction was applied, written back or compressed: the block maps
/// follow, unless the blocks changed meanwhile. Loop only.</summary>
internal sealed class BlockInstaller(
    Overlays overlays,
    SpaceLedger ledger,
    UnitReferences references,
    SpaceMap space,
    DirtyState dirty,
    DataCache cache,
    BufferPool pool
)
{
    /// <summary>Puts a block that was written back into its unit.</summary>
    public void Install(in WriteBackItem item, ReadOnlySpan<byte> content)
    {
        Chunk chunk = item.Chunk;
        (long Units, long Saved) before = ledger.Measure();
        space.CountPlaced(item.InPlace ? 0 : 1);
        if (item.Damaged)
        {
            Invariant.Holds(!item.InPlace, "a block that is in memory is damaged");
            space.Free(item.Unit);
            if (chunk.Owner is not null && ReferenceEquals(chunk.OverlayAt(item.Block), item.Overlay))
            {
                KeepApart(item.Overlay);
                dirty.Mark(chunk);
            }
        }
        else if (
            chunk.Owner is not null
            && ReferenceEquals(chunk.OverlayAt(item.Block), item.Overlay)
            && item.Overlay.Version == item.Version
        )
        {
            OverlayBlock overlay = overlays.Detach(chunk, item.Block)!;
            if (item.InPlace)
            {
                Invariant.Holds(overlay.Home == item.Unit);
                overlay.Home = 0; // its reference is the map's now
            }

            overlays.Recycle(overlay);
            if (!item.IsRotten)
            {
                cache.Update(item.Unit, item.Checksum, content);
            }

            chunk.Units[item.Block] = item.Unit;
            chunk.Checksums[item.Block] = item.Checksum;
            dirty.Mark(chunk);
        }
        else if (!item.InPlace)
        {
            space.Free(item.Unit); // written over meanwhile; nothing ever referred to it
        }

        if (chunk.Owner is { } owner)
        {
            ledger.Charge(owner, before);
        }
    }

    /// <summary>Makes a write's blocks those of its compressed form, if nothing happened to them meanwhile.</summary>
    public bool Install(PackJob job, List<DirectRun> runs, List<uint> checksums)
    {
        (long Units, long Saved) before = ledger.Measure();
        if (!IsUntouched(job) || !PackPlacement.TryPlace(job, space, runs))
        {
            return false;
        }

        long block = job.FirstBlock;
        foreach (DirectRun run in runs)
        {
            if (run.Blob is { } blob)
            {
                Chunk chunk = ChunkOf(job, block);
                int first = (int)(block % Chunk.Blocks);
                chunk.Units.Clear(first, blob.Blocks);
                CompressedBlocks.Add(chunk, new ChunkBlob(blob, first, ((1UL << blob.Blocks) - 1) << first));
                references.Account(blob, 1);
                dirty.Mark(chunk);
                block += blob.Blocks;
                continue;
            }

            for (uint i = 0; i < run.Count; i++, block++)
            {
                Chunk chunk = ChunkOf(job, block);
                int index = (int)(block % Chunk.Blocks);
                chunk.Units[index] = run.Start + i;
                checksums.Add(job.Checksums[(int)(block - job.FirstBlock)]);
                dirty.Mark(chunk);
            }
        }

        ledger.Charge(job.Chunks[0].Owner!, before);
        return true;
    }

    /// <summary>True if the write's blocks are still where it put them, and nobody else's.</summary>
    private bool IsUntouched(PackJob job)
    {
        long block = job.FirstBlock;
        foreach (DirectRun run in job.Runs)
        {
            for (uint i = 0; i < run.Count; i++, block++)
            {
                Chunk chunk = ChunkOf(job, block);
                if (
                    chunk.Owner is null
                    || chunk.Units[(int)(block % Chunk.Blocks)] != run.Start + i
                    || !space.IsExclusive(run.Start + i)
                )
                {
                    return false;
                }
            }
        }

        return true;
    }

    private static Chunk ChunkOf(PackJob job, long block) =>
        job.Chunks[(int)((block / Chunk.Blocks) - (job.FirstBlock / Chunk.Blocks))];

    /// <summary>
    /// A block of which a part lies on the disk and cannot be read: the rest goes on lying over it, in memory of its
    /// own, so that the journal need not keep it. With the two of them merged, nobody could tell any more which bytes
    /// are the right ones.
    /// </summary>
    private void KeepApart(OverlayBlock overlay)
    {
        for (int i = 0; i < overlay.Count; i++)
        {
            ref Piece piece = ref overlay[i];
            if (piece.Kind == PieceKind.Journal && piece.Batch!.Position >= 0)
            {
                var apart = new JournalBatch(pool.Rent(piece.Length)) { Durable = true, Length = piece.Length };
                piece.Batch.Span.Slice(piece.Source, piece.Length).CopyTo(apart.Span);
                piece.Batch.Release();
                piece.Batch = apart;
                piece.Source = 0;
            }
        }
    }
}
