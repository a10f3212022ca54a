using Storage.Cluster;

namespace Storage.ObjectStore.Disk;

/// <summary>Steps about an object's data. Loop only.</summary>
internal sealed class DataSteps(OnodeCache objects, BlockMaps maps, SpaceMap space, DirtyState dirty)
{
    private const int BlockSize = StoreLimits.BlockSize;

    /// <summary>Writes data that is in the journal or has its space already.</summary>
    public void Write(Onode onode, in TransactionStep step, ref ApplyCursor cursor)
    {
        Lengthen(onode, step.Offset, step.Length);
        long offset = step.Offset;
        long end = offset + step.Length;
        DirectWrite direct = cursor.TakeDirect();
        if (direct.Blocks > 0)
        {
            InlineWrite(onode, offset, direct.FirstBlock * BlockSize, ref cursor);
            ApplyDirect(onode, in direct, cursor.Plan);
            cursor.Batch.SideBytes += direct.IsSideWrite ? direct.Blocks * BlockSize : 0;
            cursor.DataOffset += cursor.Plan.IsStaged ? direct.Blocks * BlockSize : 0;
            offset = (direct.FirstBlock + direct.Blocks) * BlockSize;
        }

        InlineWrite(onode, offset, end, ref cursor);
    }

    private void InlineWrite(Onode onode, long offset, long end, ref ApplyCursor cursor)
    {
        while (offset < end)
        {
            int within = (int)(offset % BlockSize);
            int count = (int)Math.Min(end - offset, BlockSize - within);
            var piece = new Piece
            {
                Kind = PieceKind.Journal,
                Start = within,
                Length = count,
                Batch = cursor.Batch,
                Source = cursor.DataOffset,
            };
            maps.SetPiece(onode, offset / BlockSize, in piece);
            cursor.DataOffset += count;
            offset += count;
        }
    }

    private void ApplyDirect(Onode onode, in DirectWrite direct, WritePlan plan)
    {
        int done = 0;
        int checksum = 0;
        ReadOnlySpan<uint> checksums = plan.ChecksumsFrom(in direct);
        foreach (ref readonly DirectRun run in plan.RunsOf(in direct))
        {
            space.CountPlaced(run.Count);
            if (run.Blob is { } blob)
            {
                maps.InstallBlob(onode, direct.FirstBlock + done, blob);
                done += blob.Blocks;
                continue;
            }

            for (uint i = 0; i < run.Count; i++, done++)
            {
                long block = direct.FirstBlock + done;
                Chunk chunk = objects.GetChunk(onode, (int)(block / Chunk.Blocks), create: true)!;
                int index = (int)(block % Chunk.Blocks);
                maps.DropBlock(chunk, index);
                chunk.Units[index] = run.Start + i;
                chunk.Checksums[index] = checksums[checksum++];
                dirty.Mark(chunk);
            }
        }

        if (direct.Job is { } job)
        {
            for (
                long chunk = direct.FirstBlock / Chunk.Blocks;
                chunk <= (direct.FirstBlock + done - 1) / Chunk.Blocks;
                chunk++
            )
            {
                job.Chunks.Add(objects.GetChunk(onode, (int)chunk, create: false)!);
            }
        }
    }

    /// <summary>The object reaches at least to the end of a range that is not empty.</summary>
    public void Lengthen(Onode onode, long offset, long length)
    {
        if (length > 0 && offset + length > onode.Size)
        {
            onode.Size = offset + length;
            dirty.Mark(onode);
        }
    }

    /// <summary>Makes a range read as zeroes.</summary>
    public void Zero(Onode onode, long offset, long length)
    {
        long end = Math.Min(offset + length, (long)OnodeCache.ChunkCount(onode) * Chunk.Blocks * BlockSize);
        while (offset < end)
        {
            long block = offset / BlockSize;
            int within = (int)(offset % BlockSize);
            int count = (int)Math.Min(end - offset, BlockSize - within);
            Chunk? chunk = objects.GetChunk(onode, (int)(block / Chunk.Blocks), create: false);
            if (chunk is null)
            {
                offset = (block / Chunk.Blocks + 1) * Chunk.Blocks * BlockSize;
                continue;
            }

            if (BlockMaps.HasBlock(chunk, (int)(block % Chunk.Blocks)))
            {
                if (count == BlockSize)
                {
                    maps.DropBlock(chunk, (int)(block % Chunk.Blocks));
                    dirty.Mark(chunk);
                }
                else
                {
                    var piece = new Piece
                    {
                        Kind = PieceKind.Zero,
                        Start = within,
                        Length = count,
                    };
                    maps.SetPiece(onode, block, in piece);
                }
            }

            offset += count;
        }
    }

    /// <summary>Sets an object's length.</summary>
    public void Truncate(Onode onode, long size)
    {
        if (size < onode.Size)
        {
            long end = (onode.Size + BlockSize - 1) / BlockSize * BlockSize;
            Zero(onode, size, end - size);
        }

        if (size != onode.Size)
        {
            onode.Size = size;
            dirty.Mark(onode);
        }
    }
}
