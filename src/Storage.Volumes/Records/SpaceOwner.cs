using Storage.Block;

namespace Storage.Volumes;

/// <summary>Why a pool stores data that no list of volumes shows.</summary>
public enum HeldAs
{
    /// <summary>The volume is in the trash.</summary>
    Trash,

    /// <summary>The volume was removed, and clones need its snapshots.</summary>
    RemovedParent,

    /// <summary>A flattened clone keeps a copy of its parent for its own snapshots.</summary>
    ParentCopy,

    /// <summary>The volume has a name, but its header is lost or cannot be read.</summary>
    Damaged,

    /// <summary>Nothing leads to the data any more.</summary>
    Leftover,
}

/// <summary>Whose data it is that no list of volumes shows.</summary>
/// <param name="HeldAs">Why it is stored.</param>
/// <param name="Volume">The name that its volume has or had. For a leftover, the last part is the data's id.</param>
/// <param name="Created">When its volume was made; null if no header tells that.</param>
public sealed record SpaceOwner(HeldAs HeldAs, VolumeName Volume, DateTimeOffset? Created)
{
    /// <summary>The word for <see cref="HeldAs"/> in results and metrics.</summary>
    public string Word =>
        HeldAs switch
        {
            HeldAs.Trash => "trash",
            HeldAs.RemovedParent => "removed-parent",
            HeldAs.ParentCopy => "parent-copy",
            HeldAs.Damaged => "damaged",
            _ => "leftover",
        };
}
