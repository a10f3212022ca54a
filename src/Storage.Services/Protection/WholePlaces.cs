using Storage.Block;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Which volumes count when snapshots or backups are made of a whole pool or namespace.</summary>
internal static class WholePlaces
{
    /// <summary>Shares and clones count. What is being removed or imported does not, nor do the old names of moved
    /// volumes, a mirror's copies, the volumes that Kubernetes has deleted, and a benchmark's scratch volumes.
    /// </summary>
    public static bool Counts(VolumeInfo volume) =>
        volume is { IsRemoving: false, IsImporting: false, MovedTo: null, Mirror.IsCopy: false }
        && !IsDeletedClaim(volume)
        && !BenchNames.IsVolume(volume.Name);

    /// <summary>Whether Kubernetes has deleted a volume. Any tenant can give its volume the name of a deleted one, and
    /// go on using it.</summary>
    public static bool IsDeletedClaim(VolumeInfo volume) =>
        DriverVolumes.IsDeleted(volume)
        && volume.Attachments.Active is []
        && !volume.Targets.Contains(0)
        && !volume.Openers.All.Any(opener => opener.Writes);

    /// <summary>Reads a volume of a listing; null if it does not count, or was removed since.</summary>
    public static async ValueTask<VolumeInfo?> TryReadAsync(
        VolumeStore store,
        VolumeName name,
        CancellationToken cancellation
    )
    {
        try
        {
            return await store.GetAsync(name, cancellation) is var volume && Counts(volume) ? volume : null;
        }
        catch (VolumeException e) when (e.Problem is VolumeProblem.NotFound or VolumeProblem.Removing)
        {
            return null;
        }
    }

    /// <summary>Whether a volume has ceased to count while its work waited or ran, which is then no failure.</summary>
    public static async ValueTask<bool> IsGoneAsync(
        VolumeStore store,
        VolumePlace place,
        CancellationToken cancellation
    ) =>
        await new VolumeNames(store).FindAsync(place.PoolId, place.Id, cancellation) is not (var name, false)
        || await store.Headers.ReadHeaderAsync(place.PoolId, name, place.Id, cancellation) is not { } volume
        || !Counts(volume);
}
