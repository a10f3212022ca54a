using Storage.Coding;

namespace Storage.Files;

/// <summary>What a page says about its age. The figures of a branch are those of all leaves below it.</summary>
/// <param name="Pointer">Where the page lies.</param>
/// <param name="Level">Its height above the leaves.</param>
internal sealed record FoundPage(PagePointer Pointer, int Level)
{
    public List<PagePointer> Children { get; } = [];

    public ShareTotals? Totals { get; set; }

    public long Entries { get; set; }

    public long Files { get; set; }

    /// <summary>The sum of the files' <see cref="Inode.Change"/>.</summary>
    public ulong Changes { get; set; }

    /// <summary>The latest <see cref="Inode.Changed"/> of a leaf.</summary>
    public long Changed { get; set; }
}

/// <summary>Finds a share's pages without the pointers that lead to them. Freed pages keep their content until they
/// are used again, so it also finds pages of older checkpoints.</summary>
internal sealed class PageSearch(ShareDisk disk, CancellationToken cancellation)
{
    private const int ReadsAtOnce = 32;
    private const long WindowBytes = 1 << 30;

    // The zones of a copy are those of its original, which need not be as long as the copy's objects.
    private readonly int _step = (int)(Math.Min(disk.ObjectBytes, 4 << 20) / FileLimits.BlockBytes);
    private readonly Dictionary<long, FoundPage> _pages = [];
    private readonly HashSet<BlockRun> _runs = [];
    private readonly HashSet<long> _scattered = [];
    private readonly HashSet<long> _stepsWithData = [];

    /// <summary>The first block that holds a page; null if there is none.</summary>
    public long? FirstBlock => _pages.Count == 0 ? null : _pages.Keys.Min();

    /// <summary>The blocks of a zone, which the tree borrows whole where it can.</summary>
    public int ZoneBlocks =>
        _runs.Select(run => run.Count).Where(count => count >= 16 && int.IsPow2(count)).DefaultIfEmpty(_step).Max();

    /// <summary>The leaves, beginning with those that seem newest. That order is a guess.</summary>
    public IEnumerable<PagePointer> Leaves =>
        _pages
            .Values.Where(page => page.Level == 0)
            .OrderByDescending(page => (page.Changed, page.Changes, page.Entries, page.Pointer.Block))
            .Select(page => page.Pointer);

    /// <summary>Reads each zone that begins with a page, and each place for pages that those pages name.</summary>
    public async Task RunAsync()
    {
        var searched = new HashSet<BlockRun>();
        for (long window = 0; window < disk.Size; window += WindowBytes)
        {
            cancellation.ThrowIfCancellationRequested();
            long end = Math.Min(disk.Size, window + WindowBytes);
            if (!await disk.IsBlankAsync(window, end - window))
            {
                long first = Math.Max(window, ShareLayout.SecondSuperblock) / FileLimits.BlockBytes;
                foreach (long[] some in Steps(first, end / FileLimits.BlockBytes, _step).Chunk(ReadsAtOnce))
                {
                    foreach ((long block, bool mayBePage) in some.Zip(await Task.WhenAll(some.Select(ReadAsync))))
                    {
                        await (mayBePage ? SearchAsync(new(block, _step)) : Task.CompletedTask);
                    }
                }
            }
        }

        var visited = new HashSet<long>();
        while (!searched.IsSupersetOf(_runs) || visited.Count < _scattered.Count)
        {
            foreach (BlockRun run in _runs.Except(searched).ToArray())
            {
                await SearchAsync(run);
            }

            foreach (long[] some in _scattered.Where(visited.Add).ToArray().Chunk(ReadsAtOnce))
            {
                await Task.WhenAll(some.Select(ReadAsync));
            }
        }

        // A file may hold the image of another share.
        HashSet<long> ofTree = [.. _runs.SelectMany(run => Steps(run.Start, run.End, TreePage.Blocks))];
        foreach (long block in _pages.Keys.Where(one => _stepsWithData.Contains(one / _step)).Except(ofTree).ToArray())
        {
            _pages.Remove(block);
        }

        async Task SearchAsync(BlockRun run)
        {
            searched.Add(run);
            foreach (long[] some in Steps(run.Start, run.End, TreePage.Blocks).Chunk(ReadsAtOnce))
            {
                await Task.WhenAll(some.Select(ReadAsync));
            }
        }
    }

    /// <summary>The root of the newest tree that lacks no page; null if there is none. Pages have no generation, but
    /// each change of a file either creates one, or else removes one, or else raises one's counter of changes.
    /// </summary>
    public FoundPage? FindNewestRoot()
    {
        var whole = new Dictionary<(uint Checksum, int Level), FoundPage>();
        foreach (FoundPage page in _pages.Values.OrderBy(page => (page.Level, page.Pointer.Block)))
        {
            List<FoundPage?> children = page.Children.ConvertAll(child =>
                Holds(child.Block, child) || Holds(child.Copy, child)
                    ? whole.GetValueOrDefault((child.Checksum, page.Level - 1))
                    : null
            );
            if (!children.Contains(null) && whole.TryAdd((page.Pointer.Checksum, page.Level), page))
            {
                foreach (FoundPage child in children.OfType<FoundPage>())
                {
                    page.Totals ??= child.Totals;
                    page.Entries += child.Entries;
                    page.Files += child.Files;
                    page.Changes += child.Changes;
                }
            }
        }

        return whole
            .Values.Where(page => page.Totals?.Files == page.Files)
            .MaxBy(page => (page.Totals!.Value.NextNumber, -page.Files, page.Changes, page.Level, page.Entries));

        bool Holds(long block, PagePointer pointer) =>
            _pages.GetValueOrDefault(block)?.Pointer.Checksum == pointer.Checksum;
    }

    private static IEnumerable<long> Steps(long first, long end, int step) =>
        first < end ? Enumerable.Sequence(first, end - 1, step) : [];

    // Returns false if the blocks are known to hold something else than a page.
    private async Task<bool> ReadAsync(long block)
    {
        cancellation.ThrowIfCancellationRequested();
        if (_pages.ContainsKey(block))
        {
            return true;
        }

        var page = new TreePage();
        if (!await ScatteredPage.TryReadAsync(disk, block, page.Memory))
        {
            return true;
        }

        int level = page.Memory[0];
        if (
            level > TreePage.HighestLevel
            || !page.TryParse(level)
            || page.Memory.AsSpan(page.UsedBytes).ContainsAnyExcept((byte)0)
        )
        {
            return false;
        }

        var found = new FoundPage(new(block, 0, Crc32C.Compute(page.Memory)), level);
        try
        {
            for (int i = 0; i < page.Count; i++)
            {
                Note(found, new TreeEntry(page.KeyAt(i), page.ValueAt(i)));
            }
        }
        catch (ShareDamagedException)
        {
            return false; // no file system has written this
        }

        _pages[block] = found;
        return true;
    }

    private void Note(FoundPage page, TreeEntry entry)
    {
        if (page.Level > 0)
        {
            page.Children.Add(PagePointer.Read(entry.Value));
            return;
        }

        page.Entries++;
        switch (TreeKeys.KindOf(entry.Key))
        {
            case KeyKind.Totals:
                page.Totals = ShareTotals.Decode(entry.Value);
                break;
            case KeyKind.PageRun when TreeKeys.NumberOf(entry.Key) < disk.Size / FileLimits.BlockBytes:
                _runs.Add(new(TreeKeys.NumberOf(entry.Key), (int)Math.Clamp(TreeKeys.Unpack(entry), 0, 2048)));
                break;
            case KeyKind.ScatteredPage:
                _scattered.Add(ScatteredPage.PlaceOf(TreeKeys.NumberOf(entry.Key)));
                break;
            case KeyKind.Extent when entry.Value.Length >= sizeof(long):
                _stepsWithData.Add(TreeKeys.Unpack(new(entry.Key, entry.Value[..sizeof(long)])) / _step);
                break;
            case KeyKind.Inode:
                Inode file = Inode.Decode(TreeKeys.OwnerOf(entry.Key), entry.Value);
                page.Files++;
                page.Changes += file.Change;
                page.Changed = Math.Max(page.Changed, file.Changed);
                break;
        }
    }
}
