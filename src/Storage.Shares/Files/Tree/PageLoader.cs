using Storage.Coding;

namespace Storage.Files;

/// <summary>Reads pages of the tree, and checks them. A tenant can write its volume's objects, so a page is believed
/// only after it has proved to fit into its place.</summary>
/// <param name="disk">The volume.</param>
/// <param name="cache">Takes the pages.</param>
/// <param name="skip">Null if damage ends the operation that meets it. Otherwise it hears of each damaged page, and the
/// tree goes on without that page's keys.</param>
internal sealed class PageLoader(ShareDisk disk, PageCache cache, Action<string>? skip)
{
    private readonly Dictionary<long, Task> _loading = [];

    /// <summary>Reads the root.</summary>
    /// <exception cref="ShareDamagedException">The page is damaged.</exception>
    public async ValueTask<PageTree> OpenAsync(PagePointer root, int level)
    {
        TreeNode? node = root.IsNone ? new TreeNode(cache.Rent(), 0) : await TryReadAsync(root, level);
        return new PageTree(cache, node ?? InPlaceOf(root));
    }

    /// <summary>Reads the next page that is missing on the way to a key.</summary>
    /// <exception cref="ShareDamagedException">The page is damaged.</exception>
    public Task LoadAsync(PageTree tree, byte[] key)
    {
        TreeNode parent = tree.Descend(key);
        if (parent.IsLeaf)
        {
            return Task.CompletedTask;
        }

        PagePointer pointer = PointerFor(parent, key);
        if (!_loading.TryGetValue(pointer.Block, out Task? loading))
        {
            loading = AttachAsync(tree, key, pointer, parent.Level - 1);
            if (!loading.IsCompleted)
            {
                _loading.Add(pointer.Block, loading);
            }
        }

        return loading;
    }

    /// <summary>Lists the first blocks of all pages of a stored tree. It reads only the branches, of which there is one
    /// for some hundred leaves. So the places of the tree's own pages need no record that could be wrong.</summary>
    /// <exception cref="ShareDamagedException">A branch is damaged, or a page has two parents.</exception>
    public async ValueTask<HashSet<long>> ListPagesAsync(PagePointer root, int rootLevel)
    {
        const int ReadsAtOnce = 32;
        var used = new HashSet<long>();
        List<PagePointer> pointers = root.IsNone ? [] : [root];
        pointers.ForEach(Note);
        for (int level = rootLevel; level > 0; level--)
        {
            var below = new List<PagePointer>();
            foreach (PagePointer[] some in pointers.Chunk(ReadsAtOnce))
            {
                TreeNode?[] branches = await Task.WhenAll(some.Select(one => TryReadAsync(one, level)));
                foreach ((PagePointer pointer, TreeNode? branch) in some.Zip(branches))
                {
                    TreePage page = (branch ?? InPlaceOf(pointer)).Page;
                    for (int i = 0; i < page.Count; i++)
                    {
                        below.Add(PagePointer.Read(page.ValueAt(i)));
                        Note(below[^1]);
                    }

                    cache.Return(page);
                    await (skip is null || branch is null ? Task.CompletedTask : CompareCopiesAsync(pointer, level));
                }
            }

            pointers = below;
        }

        return used;

        void Note(PagePointer pointer)
        {
            if (
                !IsInVolume(pointer.Block)
                || !used.Add(pointer.Block)
                || (pointer.Copy != 0 && !used.Add(pointer.Copy))
            )
            {
                throw new ShareDamagedException($"the page at block {pointer.Block} is misplaced, or used twice");
            }
        }
    }

    /// <summary>Reads a page or its copy, without adding it to a tree; null if both are damaged.</summary>
    public async Task<TreeNode?> TryReadAsync(PagePointer pointer, int level)
    {
        TreePage page = cache.Rent();
        foreach (long block in (long[])[pointer.Block, pointer.Copy])
        {
            if (
                IsInVolume(block)
                && await disk.TryReadAsync(block * FileLimits.BlockBytes, page.Memory)
                && Crc32C.Compute(page.Memory) == pointer.Checksum
                && page.TryParse(level)
            )
            {
                var node = new TreeNode(page, level) { Pointer = pointer };
                node.Children.AddRange(new TreeNode?[level == 0 ? 0 : page.Count]);
                return node;
            }
        }

        return null;
    }

    private static PagePointer PointerFor(TreeNode branch, byte[] key) =>
        PagePointer.Read(branch.Page.ValueAt(branch.IndexFor(key)));

    private static bool FitsBelow(TreeNode parent, int index, TreeNode node)
    {
        int first = node.IsLeaf ? 0 : 1;
        ReadOnlySpan<byte> upper = parent.UpperBoundOf(index);
        return first == node.Page.Count
            || (
                node.Page.KeyAt(first).SequenceCompareTo(parent.LowerBoundOf(index)) >= 0
                && (upper.IsEmpty || node.Page.KeyAt(node.Page.Count - 1).SequenceCompareTo(upper) < 0)
            );
    }

    private bool IsInVolume(long block) => block > 0 && block <= disk.Size / FileLimits.BlockBytes - TreePage.Blocks;

    private async Task AttachAsync(PageTree tree, byte[] key, PagePointer pointer, int level)
    {
        TreeNode? node;
        try
        {
            node = await TryReadAsync(pointer, level);
        }
        finally
        {
            _loading.Remove(pointer.Block);
        }

        // The branch may have been split or dropped from memory meanwhile. Whoever waits then asks again.
        TreeNode parent = tree.Descend(key);
        if (parent.IsLeaf || parent.IsDropped || parent.Level != level + 1 || PointerFor(parent, key) != pointer)
        {
            return;
        }

        int index = parent.IndexFor(key);
        if (node is not null && FitsBelow(parent, index, node))
        {
            cache.Add(node);
        }
        else
        {
            node = InPlaceOf(pointer);
        }

        (parent.Children[index], node.Parent) = (node, parent);
        node.Pins++;
        cache.Trim();
        node.Pins--;
    }

    private async Task CompareCopiesAsync(PagePointer branch, int level)
    {
        foreach (long block in (long[])[branch.Block, branch.Copy])
        {
            if (await TryReadAsync(branch with { Block = block, Copy = 0 }, level) is null)
            {
                skip!($"the page at block {block} is lost or damaged, but its copy is sound");
            }
        }
    }

    // An empty leaf that stays in memory, so that the damage is told once.
    private TreeNode InPlaceOf(PagePointer pointer)
    {
        string problem = $"the page at block {pointer.Block} is lost or damaged";
        (skip ?? throw new ShareDamagedException(problem))(problem);
        return new TreeNode(cache.Rent(), 0);
    }
}
