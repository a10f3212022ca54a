namespace Storage.Files;

/// <summary>
/// Gives a salvage what lost superblocks, pages and batches would hide. It changes the tree only in memory.
/// <list type="bullet">
/// <item>Without a superblock, it takes the newest whole tree that can be found.</item>
/// <item>Below a lost branch, it takes the leaves that can be found. They may be outdated, which it reports.</item>
/// <item>The log holds whole values, so it can be replayed from any earlier batch on. That brings back the recently
/// changed entries of lost leaves. The replay also goes on behind damage.</item>
/// </list>
/// </summary>
internal sealed class TreeRebuild(ShareDisk disk, ProblemList losses, CancellationToken cancellation)
{
    /// <summary>What a gap in the log means.</summary>
    public const string MissingChanges = "files that the missing changes touched may be absent, older or wrong";

    private static readonly Comparer<byte[]> s_keys = Comparer<byte[]>.Create((a, b) => a.SequenceCompareTo(b));

    // Ranges of keys that overlap count as equal.
    private static readonly Comparer<(byte[] First, byte[] Last)> s_ranges = Comparer<(
        byte[] First,
        byte[] Last
    )>.Create(
        (a, b) =>
            s_keys.Compare(a.Last, b.First) < 0 ? -1
            : s_keys.Compare(a.First, b.Last) > 0 ? 1
            : 0
    );

    // The keys for which leaves have to be searched. An empty end is the end of all keys.
    private readonly List<(byte[] First, byte[] End)> _gaps = [];
    private PageSearch? _pages;
    private List<LogStretch>? _log;
    private ulong _nextNumber;
    private PageTree _tree = null!;
    private PageLoader _loader = null!;

    /// <summary>The superblock is a substitute, which does not know where the log begins.</summary>
    public bool LacksSuperblock { get; private set; }

    /// <summary>Makes a substitute for the superblocks; null if the volume has no trace of a share.</summary>
    public async Task<ShareSuperblock?> FindSuperblockAsync()
    {
        LacksSuperblock = true;
        PageSearch pages = await SearchAsync();

        // The share may have grown since its ring was laid out. The ring ends before the first page.
        long ringBytes = Math.Clamp(
            (pages.FirstBlock * FileLimits.BlockBytes) - ShareLayout.Ring ?? long.MaxValue,
            ShareLayout.ShortestRing,
            ShareLayout.For(disk.Size, disk.ObjectBytes).RingBytes
        );
        _log = await LogSearch.RunAsync(disk, (int)ringBytes, null, losses.Add);
        if (pages.FirstBlock is null && _log.Count == 0)
        {
            return null;
        }

        losses.Add($"both superblocks, and perhaps the last changes; {MissingChanges}");
        FoundPage? root = pages.FindNewestRoot();
        if (root is null)
        {
            _gaps.Add(([], []));
        }
        else
        {
            // A newer tree may lack pages. The files that it has added are saved nonetheless.
            _nextNumber = (ulong)root.Totals!.Value.NextNumber;
            _gaps.Add((TreeKeys.Of(_nextNumber, default), TreeKeys.Of(TreeKeys.Apart, default)));
            _gaps.Add((TreeKeys.Of(TreeKeys.Apart, KeyKind.Inline, _nextNumber), []));
        }

        return new(new ShareLayout(pages.ZoneBlocks, ShareLayout.ShortestRing), Salt: 0)
        {
            Root = root?.Pointer ?? default,
            RootLevel = root?.Level ?? 0,
        };
    }

    /// <summary>Adds to a tree what can be found of its lost parts.</summary>
    public async Task CompleteAsync(ShareSuperblock superblock, PageTree tree, PageLoader loader)
    {
        (_tree, _loader) = (tree, loader);
        await FindGapsAsync(superblock.Root, superblock.RootLevel, [], [], []);
        if (_gaps.Count > 0 && await AddLeavesAsync(await SearchAsync()) is > 0 and var leaves)
        {
            losses.Add(
                $"the way to {leaves} pages, which were found by a search; their files may be older or wrong, and "
                    + "removed files may be back"
            );
        }

        // A stretch that ends before the checkpoint would bring back values that were replaced in the gap behind it.
        _log ??= await LogSearch.RunAsync(disk, superblock.Layout.RingBytes, superblock.Salt, losses.Add);
        var latest = new SortedDictionary<byte[], byte[]?>(s_keys);
        foreach (LogStretch stretch in _log)
        {
            if (
                latest.Count > 0
                || (LacksSuperblock ? await IsNewerAsync(stretch) : stretch.End.Position >= superblock.Log.Position)
            )
            {
                losses.Expect(LacksSuperblock || stretch.Start <= superblock.Log.Position, () =>
                    $"the log before {stretch.Start}; {MissingChanges}"
                );
                stretch.Changes.ForEach(change => latest[change.Key] = change.Value);
            }
        }

        foreach ((byte[] key, byte[]? value) in latest)
        {
            byte[]? stored = await GetAsync(key);
            if (value is null)
            {
                tree.Delete(key, record: 0);
            }
            else if (stored is null || !stored.SequenceEqual(value))
            {
                tree.Put(key, value, record: 0);
            }
        }
    }

    private async Task<PageSearch> SearchAsync()
    {
        if (_pages is null)
        {
            await (_pages = new PageSearch(disk, cancellation)).RunAsync();
        }

        return _pages;
    }

    // A lost leaf is no gap: all that a search could find for it is outdated.
    private async Task FindGapsAsync(PagePointer pointer, int level, byte[] first, byte[] end, HashSet<long> seen)
    {
        if (level == 0 || !seen.Add(pointer.Block))
        {
            return;
        }

        if (await _loader.TryReadAsync(pointer, level) is not { Page: var page })
        {
            _gaps.Add((first, end));
            return;
        }

        for (int i = 0; i < page.Count && level > 1; i++)
        {
            await FindGapsAsync(
                PagePointer.Read(page.ValueAt(i)),
                level - 1,
                i == 0 ? first : page.KeyAt(i).ToArray(),
                i + 1 < page.Count ? page.KeyAt(i + 1).ToArray() : end,
                seen
            );
        }
    }

    // Each leaf hides the older ones between its first and its last key. Returns the number of leaves that were used.
    private async Task<int> AddLeavesAsync(PageSearch pages)
    {
        var covered = new SortedSet<(byte[] First, byte[] Last)>(s_ranges);
        int used = 0;
        foreach (PagePointer pointer in pages.Leaves)
        {
            cancellation.ThrowIfCancellationRequested();
            TreePage? page = (await _loader.TryReadAsync(pointer, level: 0))?.Page;
            (byte[]? first, byte[]? last) = (null, null);
            for (int i = 0; i < page?.Count; i++)
            {
                byte[] key = page.KeyAt(i).ToArray();
                if (IsInGap(key) && !covered.Contains((key, key)) && await GetAsync(key) is null)
                {
                    _tree.Put(key, page.ValueAt(i), record: 0);
                    (first, last) = (first ?? key, key);
                }
            }

            if (first is not null)
            {
                covered.Add((first, last!));
                used++;
            }
        }

        return used;
    }

    private bool IsInGap(byte[] key) =>
        _gaps.Exists(gap => s_keys.Compare(key, gap.First) >= 0 && (gap.End is [] || s_keys.Compare(key, gap.End) < 0));

    // Whether a stretch creates, changes or removes a file of which the tree does not know that.
    private async Task<bool> IsNewerAsync(LogStretch stretch)
    {
        foreach ((byte[] key, byte[]? value) in stretch.Changes.Where(one => TreeKeys.KindOf(one.Key) == KeyKind.Inode))
        {
            ulong file = TreeKeys.OwnerOf(key);
            if (
                await GetAsync(key) is { } stored
                    ? value is null || Inode.Decode(file, value).Change > Inode.Decode(file, stored).Change
                    : file >= _nextNumber
            )
            {
                return true;
            }
        }

        return false;
    }

    // It leaves the key's leaf in memory.
    private async ValueTask<byte[]?> GetAsync(byte[] key)
    {
        cancellation.ThrowIfCancellationRequested();
        while (!_tree.Descend(key).IsLeaf)
        {
            await _loader.LoadAsync(_tree, key);
        }

        TreePage leaf = _tree.Descend(key).Page;
        return leaf.Find(key) is >= 0 and var index ? leaf.ValueAt(index).ToArray() : null;
    }
}
