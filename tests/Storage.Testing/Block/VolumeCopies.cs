using Storage.Block;
using Storage.Volumes;

namespace Storage.Tests.Kit.Block;

/// <summary>Copies without a job, for tests of the layer below the services.</summary>
internal static class VolumeCopies
{
    /// <summary>Creates and fills a copy, and removes one that is refused half-way.</summary>
    public static async ValueTask<VolumeInfo> CopyAsync(
        this VolumeStore store,
        VolumeName name,
        VolumeName target,
        bool withSnapshots = false,
        Action<double>? progress = null
    )
    {
        VolumeInfo source = await store.Directory.GetWholeAsync(name, default);
        VolumeInfo copy = await store.Copier.CreateAsync(source, target, default);
        try
        {
            return await store.Copier.FillAsync(source, copy, withSnapshots, progress, null, default);
        }
        catch (VolumeException)
        {
            if (
                await store.Headers.ReadHeaderAsync(copy.PoolId, copy.Name, copy.Id, default) is
                { Maker: not null } unfinished
            )
            {
                await store.Removal.RemoveUnfinishedAsync(unfinished, default);
            }

            throw;
        }
    }
}
