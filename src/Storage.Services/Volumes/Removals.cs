using Storage.Block;
using Storage.Cluster;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Lets the removal of what is gone succeed.</summary>
internal static class Removals
{
    /// <summary>Requires the right to write a volume.</summary>
    /// <returns>As <see cref="CallerRights.ResolveAsync"/>; null if no volume has the identifier and the request
    /// accepts that.</returns>
    public static async ValueTask<(VolumeName Name, string? Id)?> ResolveAsync(
        ServiceContext context,
        Caller caller,
        string volume,
        bool mustExist,
        CancellationToken cancellation
    )
    {
        try
        {
            return await context.Rights.ResolveAsync(caller, volume, Access.All, cancellation);
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.NotFound && !mustExist)
        {
            return null;
        }
    }

    /// <summary>Whether the directory has no such name. A removal that has failed with "not found" may have missed
    /// something else than the volume itself.</summary>
    public static async ValueTask<bool> IsGoneAsync(
        VolumeStore store,
        VolumeName name,
        CancellationToken cancellation
    ) =>
        await store.FindPoolAsync(name, cancellation).OrNullAsync() is not { } pool
        || await store.TryFindEntryAsync(pool.Id, name, cancellation) is null;
}
