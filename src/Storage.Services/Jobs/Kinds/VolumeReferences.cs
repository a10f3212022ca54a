using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Contracts.Records;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Lets jobs and schedules follow a volume by its id, because its name may pass to another volume.</summary>
internal static class VolumeReferences
{
    public static VolumeReference Of(VolumeInfo volume) =>
        new()
        {
            PoolId = volume.PoolId,
            Id = volume.Id,
            Name = (volume.Name with { Snapshot = null }).ToString(),
        };

    /// <summary>Reads the volume that a request names, whatever snapshot it names.</summary>
    /// <returns>The volume, and the snapshot's name if the request has one.</returns>
    public static async ValueTask<(VolumeInfo Volume, string? Snapshot)> ResolveAsync(
        this ServiceContext context,
        Caller caller,
        string text,
        Access access,
        CancellationToken cancellation
    )
    {
        (VolumeName name, string? id) = await context.Rights.ResolveAsync(caller, text, access, cancellation);
        VolumeInfo volume = await context.Store.GetAsync(name with { Snapshot = null }, cancellation);
        return volume.Id == (id ?? volume.Id)
            ? (volume, name.Snapshot)
            : throw new ServiceException(ErrorCode.Conflict, $"volume {volume.Name} was renamed meanwhile: try again");
    }

    /// <summary>Reads a volume under its present name; null if it was removed or is in the trash.</summary>
    public static async ValueTask<VolumeInfo?> TryFindAsync(
        this VolumeStore store,
        VolumeReference volume,
        CancellationToken cancellation
    ) =>
        await new VolumeNames(store).FindAsync(volume.PoolId, volume.Id, cancellation) is (VolumeName name, false)
            ? await store.Headers.ReadHeaderAsync(volume.PoolId, name, volume.Id, cancellation)
            : null;

    /// <summary>Reads a job's volume under its present name, which may lie in another namespace by now.</summary>
    /// <exception cref="ServiceException">It is gone, or the submitter lacks the access there.</exception>
    public static async ValueTask<VolumeInfo> FindAsync(
        this JobRun run,
        VolumeReference volume,
        Access access,
        CancellationToken cancellation
    )
    {
        VolumeInfo info = await run.Store.TryFindAsync(volume, cancellation)
            ?? throw new ServiceException(ErrorCode.NotFound, $"volume {volume.Name} was removed meanwhile");
        await new CallerRights(run.Store).RequireAsync(
            run.Caller,
            info.Name.Pool,
            info.Name.Namespace,
            access,
            cancellation
        );
        return info;
    }

    /// <summary>The result of a job that ends with a volume.</summary>
    public static Job ResultOf(VolumeInfo volume) => new() { Volume = VolumeMessages.Describe(volume) };
}
