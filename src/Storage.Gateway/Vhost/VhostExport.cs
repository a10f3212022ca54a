using System.Globalization;
using System.Text.RegularExpressions;
using Storage.Block;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>What one vhost-user socket serves. That protocol cannot name a disk, so each disk has a socket, whose name
/// says all of this. The name outlasts a volume's renaming or move, and never leads to a later namesake.</summary>
/// <param name="Volume">The volume's UUID.</param>
/// <param name="SnapshotId">The snapshot's id; 0 for the volume itself.</param>
/// <param name="IsReadOnly">The guest may only read; true for every snapshot.</param>
public sealed partial record VhostExport(Guid Volume, ulong SnapshotId, bool IsReadOnly)
{
    /// <summary>The socket's name in its folder.</summary>
    public string FileName =>
        SnapshotId == 0 ? $"vhost-{Volume:N}{(IsReadOnly ? "-ro" : "")}" : $"vhost-{Volume:N}-{SnapshotId}";

    /// <summary>Reads a <see cref="FileName"/>; null for any other text.</summary>
    public static VhostExport? TryParse(string fileName) =>
        Pattern().Match(fileName) is { Success: true, Groups: var parts }
            ? new VhostExport(
                Guid.ParseExact(parts[1].Value, "N"),
                parts[3].Success ? ulong.Parse(parts[3].Value, CultureInfo.InvariantCulture) : 0,
                parts[2].Success
            )
            : null;

    /// <summary>Finds the name that the volume or snapshot has now.</summary>
    /// <returns>Null if it was removed for good.</returns>
    /// <exception cref="SilentPoolException">It may lie in a pool that does not answer.</exception>
    public async ValueTask<(VolumeName Name, bool IsInTrash)?> FindAsync(
        VolumeStore store,
        CancellationToken cancellation
    )
    {
        using var round = new PoolRound(store);
        if (await round.Store.Lookup.FindAsync(Volume, cancellation) is not { } found)
        {
            return null;
        }

        string? snapshot = found.Info.Snapshots.Visible.FirstOrDefault(one => one.Id == SnapshotId)?.Name;
        return SnapshotId != 0 && snapshot is null
            ? null
            : (found.Info.Name with { Snapshot = snapshot }, found.IsInTrash);
    }

    [GeneratedRegex(@"^vhost-([0-9a-f]{32})(-ro|-([1-9][0-9]{0,18}))?\z")]
    private static partial Regex Pattern();
}
