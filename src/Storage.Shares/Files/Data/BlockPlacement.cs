namespace Storage.Files;

/// <summary>Chooses the blocks for a hole of a file, so that they continue what the file has.</summary>
internal sealed class BlockPlacement(ShareLayout layout, ZoneAllocator allocator, ExtentTable extents)
{
    // The zones that writes have chosen which may still be under way, and so have no extents yet. Only a hint.
    private readonly Dictionary<(ulong File, long Zone), long> _homes = [];

    /// <summary>Takes blocks for the beginning of a hole; none if the share is full.</summary>
    public BlockRun Take(TreeTransaction transaction, ulong file, long block, long endBlock)
    {
        (long zone, long offset) = Math.DivRem(block, layout.ZoneBlocks);
        int wanted = (int)Math.Min(endBlock - block, layout.ZoneBlocks - offset);
        transaction.Grows = true;
        if (zone == 0)
        {
            long next =
                block > 0 && extents.Find(transaction, file, block - 1) is { } last && last.EndBlock == block
                    ? last.Run.End
                    : 0;
            return allocator.Take(transaction, wanted, next % layout.ZoneBlocks == 0 ? 0 : next, naturalOffset: -1);
        }

        long home =
            extents.Find(transaction, file, block - offset) is { } near
            && near.Block / layout.ZoneBlocks == zone
            && (near.Run.Start - near.Block) % layout.ZoneBlocks == 0
                ? near.Run.Start / layout.ZoneBlocks
                : _homes.GetValueOrDefault((file, zone));
        BlockRun run = allocator.Take(
            transaction,
            wanted,
            home == 0 ? 0 : (home * layout.ZoneBlocks) + offset,
            (int)offset
        );
        if (home == 0 && !run.IsEmpty && run.Start % layout.ZoneBlocks == offset)
        {
            transaction.Then += () => _homes[(file, zone)] = run.Start / layout.ZoneBlocks;
        }

        return run;
    }

    /// <summary>A write has ended, so its extents tell of the zone from now on.</summary>
    public void Forget(ulong file, long block) => _homes.Remove((file, block / layout.ZoneBlocks));
}
