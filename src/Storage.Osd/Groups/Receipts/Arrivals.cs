using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>Recognizes the writes by which a mover brings an object from another tier, and tells when it is worth
/// comparing what they have brought.</summary>
internal sealed class Arrivals(IPlacementGroupHost host, GroupState state)
{
    private static readonly TimeSpan s_quiet = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_longestWait = TimeSpan.FromMinutes(1);

    private (TimeSpan First, TimeSpan Last)? _times;

    /// <summary>What has arrived since the last comparison began, and so is not covered by its receipt. Only the
    /// primary keeps it.</summary>
    public Doubts Fresh { get; } = new();

    /// <summary>Whether more objects are likely to come, which one comparison should cover together.</summary>
    public bool AreGoingOn => _times is { } at && host.Now - at.Last < s_quiet && host.Now - at.First < s_longestWait;

    /// <summary>Whether a write leaves content in an arriving copy. A client's write never does: it confirms the copy.
    /// </summary>
    public bool IsPartOfMove(ObjectId id, Transaction steps)
    {
        if (state.Pool.Tiering is not { HasSeveral: true })
        {
            return false;
        }

        if (!SnapshotIndex.TryFindNewSet(id, steps, out ReadOnlyMemory<byte> set))
        {
            host.Store.TryGetAttribute(state.Collection, id, SnapSet.Attribute, out set);
        }

        return SnapSet.IsOfArrivingContent(set.Span);
    }

    public void Add(ObjectId id, ReceiptCause cause)
    {
        if (state.IsPrimary)
        {
            Fresh.Include(id.SortHash, cause);
            _times = (_times?.First ?? host.Now, host.Now);
        }
    }

    public void OnComparisonBegun()
    {
        Fresh.Clear();
        _times = null;
    }
}
