namespace Storage.Files;

/// <summary>Finds and changes the extents of files, within transactions.</summary>
internal sealed class ExtentTable(ShareLayout layout, ShareDisk disk)
{
    /// <summary>The extent that holds a block of a file, or else the next one; null if there is none.</summary>
    public FileExtent? Find(TreeTransaction transaction, ulong file, long block) =>
        transaction.TrySeek(KeyOf(file, block + 1), out TreeEntry entry)
            ? FileExtent.Decode(entry, layout, disk.Size)
            : null;

    /// <summary>Stores an extent in place of whatever the file has in its blocks, and merges it with its neighbours.
    /// What it replaces must lie in the same place on the volume.</summary>
    public void Put(TreeTransaction transaction, ulong file, FileExtent extent)
    {
        Remove(transaction, file, extent.Block, extent.EndBlock, int.MaxValue);
        if (
            extent.Block > 0
            && Find(transaction, file, extent.Block - 1) is { } before
            && Join(before, extent) is { } both
        )
        {
            transaction.Delete(KeyOf(file, before.EndBlock));
            extent = both;
        }

        Store(
            transaction,
            file,
            (Find(transaction, file, extent.EndBlock) is { } after ? Join(extent, after) : null) ?? extent
        );
    }

    /// <summary>Takes some blocks out of a file.</summary>
    /// <returns>The runs that they had, in the file's order. If there are <paramref name="most"/>, more may follow.
    /// </returns>
    public List<BlockRun> Remove(TreeTransaction transaction, ulong file, long block, long endBlock, int most)
    {
        var runs = new List<BlockRun>();
        while (
            runs.Count < most
            && block < endBlock
            && Find(transaction, file, block) is { } found
            && found.Block < endBlock
        )
        {
            transaction.Delete(KeyOf(file, found.EndBlock));
            Store(transaction, file, found.Within(0, block));
            Store(transaction, file, found.Within(endBlock, long.MaxValue));
            runs.Add(found.Within(block, endBlock).Run);
            block = found.EndBlock;
        }

        return runs;
    }

    /// <summary>Lets the valid bytes of the block in which a file now ends end there too.</summary>
    public void EndAt(TreeTransaction transaction, ulong file, long size)
    {
        long end = FileExtent.BlocksFor(size);
        if (
            Find(transaction, file, size / FileLimits.BlockBytes) is { } last
            && last.Offset < size
            && size < last.ValidEnd
        )
        {
            Store(transaction, file, last.Within(end, long.MaxValue));
            Store(transaction, file, last.Within(0, end) with { ValidBytes = (int)(size - last.Offset) });
        }
    }

    private static byte[] KeyOf(ulong file, long endBlock) => TreeKeys.Of(file, KeyKind.Extent, (ulong)endBlock);

    private static void Store(TreeTransaction transaction, ulong file, FileExtent extent)
    {
        if (!extent.Run.IsEmpty)
        {
            transaction.Put(KeyOf(file, extent.EndBlock), extent.Encode());
        }
    }

    private FileExtent? Join(FileExtent first, FileExtent second) =>
        first.EndBlock == second.Block
        && first.Run.End == second.Run.Start
        && second.Run.Start % layout.ZoneBlocks != 0
        && first.ValidBytes == (second.IsUnwritten ? 0 : first.Run.Bytes)
            ? new FileExtent(
                first.Block,
                first.Run with
                {
                    Count = first.Run.Count + second.Run.Count,
                },
                first.ValidBytes + second.ValidBytes
            )
            : null;
}
