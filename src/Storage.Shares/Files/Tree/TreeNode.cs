using Storage.Reactor;

namespace Storage.Files;

/// <summary>A page of the tree that is in memory.</summary>
/// <param name="page">Its entries.</param>
/// <param name="level">Its height above the leaves.</param>
internal sealed class TreeNode(TreePage page, int level) : ILinked<TreeNode>
{
    public TreePage Page => page;

    public int Level => level;

    public bool IsLeaf => level == 0;

    /// <summary>For each entry of a branch its child, or null if that is not in memory.</summary>
    public List<TreeNode?> Children { get; } = [];

    /// <summary>Null for the root.</summary>
    public TreeNode? Parent { get; set; }

    /// <summary>Where it lies, or will once the present checkpoint has ended; none while it is dirty.</summary>
    public PagePointer Pointer { get; set; }

    /// <summary>It was changed since the last checkpoint began. Then so was its parent.</summary>
    public bool IsDirty { get; set; }

    /// <summary>It is no longer part of the tree.</summary>
    public bool IsDropped { get; set; }

    /// <summary>The last record of the log that has changed this leaf.</summary>
    public long Record { get; set; }

    /// <summary>The number of transactions that need it when they run again.</summary>
    public int Pins { get; set; }

    /// <summary>It was used since the cache last considered it.</summary>
    public bool WasUsed { get; set; }

    /// <summary>It is in the cache's list, and so can be read again from the volume.</summary>
    public bool IsCached { get; set; }

    public TreeNode? Previous { get; set; }

    public TreeNode? Next { get; set; }

    /// <summary>The free pages that are set aside for it while it is dirty.</summary>
    public int Copies { get; set; } = level == 0 ? 1 : 2;

    /// <summary>It is an empty leaf in place of one that is lost, and whose place it still has.</summary>
    public bool IsStandIn { get; set; }

    /// <summary>Only the data of small files can lie below it.</summary>
    public bool IsApart => Parent is { } parent && TreeKeys.IsApart(parent.LowerBoundOf(IndexInParent));

    public int IndexInParent => Parent!.Children.IndexOf(this);

    /// <summary>The index of the child of a branch that has a key.</summary>
    public int IndexFor(ReadOnlySpan<byte> key) => page.Find(key) is var found && found >= 0 ? found : ~found - 1;

    /// <summary>The lowest key that a child of this branch may have.</summary>
    public ReadOnlySpan<byte> LowerBoundOf(int index) =>
        index > 0 || Parent is null ? page.KeyAt(index) : Parent.LowerBoundOf(IndexInParent);

    /// <summary>The lowest key that belongs behind a child of this branch; empty if there is none.</summary>
    public ReadOnlySpan<byte> UpperBoundOf(int index) =>
        index + 1 < page.Count ? page.KeyAt(index + 1)
        : Parent is null ? []
        : Parent.UpperBoundOf(IndexInParent);
}
