namespace Storage.Files;

/// <summary>A key that is stored, or removed if it has no value.</summary>
internal readonly record struct TreeChange(byte[] Key, byte[]? Value);

/// <summary>
/// One operation's view of the tree, with the changes that it wants. The operation runs without an <c>await</c>, so
/// nothing changes under it. Any read may throw <see cref="PageMissingException"/>, after which the operation runs
/// again from its start. So it must change nothing but this transaction, and leaves the rest to <see cref="Then"/>.
/// </summary>
internal sealed class TreeTransaction(PageTree tree)
{
    private readonly List<TreeNode> _leaves = [];
    private bool _isPinning;

    public List<TreeChange> Changes { get; } = [];

    /// <summary>The last record of the log whose changes it may have seen or has made.</summary>
    public long Record { get; private set; }

    /// <summary>It makes the share hold more, so it must leave alone the room that removals need.</summary>
    public bool Grows { get; set; }

    /// <summary>It takes no new space, but may make the tree larger, and can be repeated without end. So it may use
    /// only a part of the room that removals need.</summary>
    public bool EnlargesTree { get; set; }

    /// <summary>The pages that it adds to those which the tree may use.</summary>
    public int GainedPages { get; set; }

    /// <summary>Is called in the same turn of the loop in which the operation succeeds.</summary>
    public Action? Then { get; set; }

    /// <summary>The most pages that its changes can make dirty; known after <see cref="Prepare"/>.</summary>
    public int MostDirtiedPages { get; private set; }

    public bool TryGet(byte[] key, out ReadOnlySpan<byte> value)
    {
        if (IndexOfChange(key) is >= 0 and var changed)
        {
            value = Changes[changed].Value;
            return Changes[changed].Value is not null;
        }

        TreePage page = LeafOf(key).Page;
        int index = page.Find(key);
        value = index >= 0 ? page.ValueAt(index) : default;
        return index >= 0;
    }

    /// <summary>Finds the first entry from a key on that has the same owner and kind.</summary>
    public bool TrySeek(ReadOnlySpan<byte> key, out TreeEntry found) =>
        TrySeek(key, isAfter: false, key[..TreeKeys.PrefixBytes], out found);

    /// <summary>Finds the first entry behind a key that has the same owner and kind.</summary>
    public bool TrySeekAfter(ReadOnlySpan<byte> key, out TreeEntry found) =>
        TrySeek(key, isAfter: true, key[..TreeKeys.PrefixBytes], out found);

    /// <summary>Finds the first entry from or behind a key that begins with a prefix of that key.</summary>
    public bool TrySeek(ReadOnlySpan<byte> key, bool isAfter, ReadOnlySpan<byte> prefix, out TreeEntry found)
    {
        bool isFound = TrySeekStored(key, isAfter, prefix, out found);
        while (isFound && IndexOfChange(found.Key) >= 0)
        {
            isFound = TrySeekStored(found.Key, isAfter: true, prefix, out found);
        }

        foreach ((byte[] changed, byte[]? value) in Changes)
        {
            if (
                value is not null
                && changed.AsSpan().StartsWith(prefix)
                && changed.AsSpan().SequenceCompareTo(key) is var order
                && (order > 0 || (order == 0 && !isAfter))
                && (!isFound || changed.AsSpan().SequenceCompareTo(found.Key) < 0)
            )
            {
                found = new TreeEntry(changed, value);
                isFound = true;
            }
        }

        return isFound;
    }

    public void Put(byte[] key, byte[] value) => Add(new(key, value));

    public void Delete(byte[] key) => Add(new(key, null));

    /// <summary>Makes sure that all changes can be applied without a further page.</summary>
    public void Prepare()
    {
        // A removal of a missing key is left out: once its leaf is dropped, it would lead to a page that is not read.
        // A stand-in goes with the first removal. No transaction removes the data of two small files.
        Changes.RemoveAll(change =>
            LeafOf(change.Key) is { IsStandIn: false } leaf && leaf.Page.Find(change.Key) < 0 && change.Value is null
        );
        int bytes = 0;
        foreach ((byte[] key, byte[]? value) in Changes)
        {
            bytes += key.Length + (value?.Length ?? 0);
        }

        // On each level a page and its new or merged neighbour, and most pages have two copies.
        int leaves = Math.Min(_leaves.Count, Changes.Count);
        int copies = _leaves.Exists(static leaf => leaf.Copies == 2) ? 2 : 1;
        MostDirtiedPages =
            (leaves * ((2 * copies) + (4 * tree.Root.Level))) + (copies * (bytes / (TreePage.Bytes / 4))) + 2;
    }

    /// <summary>Changes the tree, after <see cref="Prepare"/>.</summary>
    public void Apply(long record)
    {
        // Removals come last, because they may drop a leaf that another key leads to.
        Record = record;
        foreach ((byte[] key, byte[]? value) in Changes)
        {
            if (value is not null)
            {
                tree.Put(key, value, record);
            }
        }

        foreach ((byte[] key, byte[]? value) in Changes)
        {
            if (value is null)
            {
                tree.Delete(key, record);
            }
        }
    }

    /// <summary>Keeps the leaves that it has read in memory until <see cref="Reset"/>, so that it gets further each
    /// time, however small the cache is.</summary>
    public void PinLeaves()
    {
        _isPinning = true;
        _leaves.ForEach(static leaf => leaf.Pins++);
    }

    public void Reset()
    {
        if (_isPinning)
        {
            _leaves.ForEach(static leaf => leaf.Pins--);
        }

        _leaves.Clear();
        Changes.Clear();
        (_isPinning, Grows, EnlargesTree) = (false, false, false);
        (GainedPages, Then, Record) = (0, null, tree.LastDropRecord);
    }

    private void Add(TreeChange change)
    {
        if (IndexOfChange(change.Key) is >= 0 and var index)
        {
            Changes[index] = change;
        }
        else
        {
            Changes.Add(change);
        }
    }

    private int IndexOfChange(ReadOnlySpan<byte> key)
    {
        int index = Changes.Count - 1;
        while (index >= 0 && !key.SequenceEqual(Changes[index].Key))
        {
            index--;
        }

        return index;
    }

    private bool TrySeekStored(ReadOnlySpan<byte> key, bool isAfter, ReadOnlySpan<byte> prefix, out TreeEntry found)
    {
        while (true)
        {
            TreeNode leaf = LeafOf(key);
            int index = leaf.Page.Find(key);
            index = index < 0 ? ~index : index + (isAfter ? 1 : 0);
            if (index < leaf.Page.Count)
            {
                found = new TreeEntry(leaf.Page.KeyAt(index), leaf.Page.ValueAt(index));
                return found.Key.StartsWith(prefix);
            }

            key = leaf.Parent is { } parent ? parent.UpperBoundOf(leaf.IndexInParent) : [];
            isAfter = false;
            if (key.IsEmpty || !key.StartsWith(prefix))
            {
                found = default;
                return false;
            }
        }
    }

    private TreeNode LeafOf(ReadOnlySpan<byte> key)
    {
        TreeNode node = tree.Descend(key);
        if (_leaves.LastIndexOf(node) < 0)
        {
            _leaves.Add(node); // a branch too, or it might be dropped while its child is read
            Record = Math.Max(Record, node.Record);
        }

        return node.IsLeaf ? node : throw new PageMissingException(key.ToArray());
    }
}
