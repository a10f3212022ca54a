using Storage.Invariants;

namespace Storage.Files;

/// <summary>The places for the tree's pages. The tree borrows runs of blocks from the allocator, and keeps some pages
/// in them free. So a checkpoint allocates nothing, and files can be removed in a share that has no free block.
/// </summary>
internal sealed class PageSpace
{
    // Forged runs must not fill the gateway's memory. Further free pages lie idle until a later mount.
    private const int MostLoaded = 1 << 20;

    private readonly SortedSet<long> _free = [];
    private readonly List<BlockRun> _runs = [];

    public int FreePages => _free.Count;

    /// <summary>Takes the runs of a mounted share.</summary>
    /// <param name="runs">The runs, in order.</param>
    /// <param name="used">The first blocks of the stored tree's pages. Those in the runs are removed from it.</param>
    /// <exception cref="ShareDamagedException">Runs overlap, or a page lies in none.</exception>
    public void Load(List<BlockRun> runs, HashSet<long> used)
    {
        foreach (BlockRun run in runs)
        {
            if (run.Count % TreePage.Blocks != 0 || (_runs is [.., var before] && before.End > run.Start))
            {
                throw new ShareDamagedException($"the run of pages at block {run.Start} is malformed");
            }

            _runs.Add(run);
            foreach (long page in PagesOf(run))
            {
                if (!used.Remove(page) && _free.Count < MostLoaded)
                {
                    _free.Add(page);
                }
            }
        }

        if (used.Count > 0)
        {
            throw new ShareDamagedException($"the page at block {used.Min()} lies in no run of pages");
        }
    }

    public void Add(BlockRun run)
    {
        _runs.Add(run);
        _free.UnionWith(PagesOf(run));
    }

    /// <summary>Forgets a run that holds no page; none if there is no such run.</summary>
    /// <param name="keptPages">So many free pages must be left.</param>
    public BlockRun TakeEmptyRun(int keptPages)
    {
        int index =
            FreePages <= keptPages
                ? -1
                : _runs.FindLastIndex(run =>
                    FreePages - (run.Count / TreePage.Blocks) >= keptPages && PagesOf(run).All(_free.Contains)
                );
        if (index < 0)
        {
            return default;
        }

        BlockRun empty = _runs[index];
        _runs.RemoveAt(index);
        _free.ExceptWith(PagesOf(empty));
        return empty;
    }

    /// <summary>Takes the lowest free page, so that high runs drain.</summary>
    public long Take() => Take(_free.Min);

    /// <summary>Takes a page for the copy of another one, in another object if there is one nearby.</summary>
    public long TakeApartFrom(long page, int zoneBlocks) =>
        Take(_free.GetViewBetween((page / zoneBlocks + 1) * zoneBlocks, long.MaxValue).FirstOrDefault(_free.Max));

    /// <summary>Counts the free pages that follow each other from a block on, up to a limit.</summary>
    public int CountFreeFrom(long block, int most)
    {
        int count = 0;
        while (count < most && _free.Contains(block + (count * TreePage.Blocks)))
        {
            count++;
        }

        return count;
    }

    /// <summary>Whether a block belongs to a free page.</summary>
    public bool IsFree(long block) => _free.GetViewBetween(block - TreePage.Blocks + 1, block).Count > 0;

    public void Free(List<long> pages) => _free.UnionWith(pages);

    private static IEnumerable<long> PagesOf(BlockRun run) =>
        Enumerable.Range(0, run.Count / TreePage.Blocks).Select(page => run.Start + (page * TreePage.Blocks));

    private long Take(long page)
    {
        Invariant.Holds(_free.Remove(page));
        return page;
    }
}
