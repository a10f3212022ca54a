using Storage.Block;

namespace Storage.Nbd;

/// <summary>A kind of block status that a client may ask for. On the wire its number is its place in the list that was
/// agreed on, from 1.</summary>
/// <param name="Name">As the protocol has it.</param>
/// <param name="Since">For changes: the snapshot that they are counted from; null if it is gone.</param>
internal sealed record MetaContext(string Name, VolumeSnapshot? Since = null)
{
    /// <summary>Which blocks hold data.</summary>
    public const string Allocation = "base:allocation";

    // QEMU's name for what changed since a point in time; backup tools know it.
    private const string Changes = "qemu:dirty-bitmap:";

    /// <summary>The most that a client may agree on: each of its questions is answered for all of them.</summary>
    public const int Most = 16;

    public bool IsAllocation => Name == Allocation;

    /// <summary>What can be asked about a volume.</summary>
    /// <param name="volume">The volume, or a snapshot of it: then only older ones count.</param>
    /// <returns>The contexts.</returns>
    public static IReadOnlyList<MetaContext> Of(VolumeInfo volume) =>
        [
            new MetaContext(Allocation),
            .. volume
                .Snapshots.Visible.Where(snapshot =>
                    snapshot.State == SnapshotState.Ready && snapshot.Id < (volume.Snapshot?.Id ?? ulong.MaxValue)
                )
                .Select(snapshot => new MetaContext(Changes + snapshot.Name, snapshot)),
        ];

    /// <summary>Whether a query names it.</summary>
    /// <param name="query">As the client wrote it.</param>
    /// <param name="lists">It only wants to know what there is: then the beginning of a name, up to a colon, stands for
    /// all that begin so.</param>
    public bool Matches(string query, bool lists) =>
        Name == query || (lists && query.EndsWith(':') && Name.StartsWith(query, StringComparison.Ordinal));
}
