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

    /// <summary>A removal takes the header first and the name last. If it was cut off in between, the identifier leads
    /// nowhere, and only the directory of the pool that it names knows the volume's id.</summary>
    /// <returns>The pool and the id, if the text is an identifier and the header that it names is gone.</returns>
    public static async ValueTask<(PoolInfo Pool, string Id)?> FindPlaceWithoutHeaderAsync(
        ServiceContext context,
        Caller caller,
        string volume,
        CancellationToken cancellation
    )
    {
        ReadableVolumes readable = await ReadableVolumes.OfAsync(context, caller, cancellation);
        return
            CallerRights.UuidOf(volume) is { } uuid
            && VolumeUuid.OriginOf(uuid) is { } place
            && context.Client.Map!.FindPool(place.PoolId) is { } pool
            && !ProtectedPools.IsOfS3(pool)
            && readable.PrefixesIn(pool.Name).Count > 0
            && await context.Store.Moved.ReadAsync(place, cancellation) is null
            ? (pool, place.Id)
            : null;
    }

    /// <summary>Ends a removal by identifier that has left only the name. This searches the part of the directory that
    /// the caller may read, and only if the header is gone.</summary>
    /// <returns>Whether there was such a name.</returns>
    public static async ValueTask<bool> TryRemoveLeftNameAsync(
        ServiceContext context,
        Caller caller,
        string volume,
        CancellationToken cancellation
    )
    {
        if (await FindPlaceWithoutHeaderAsync(context, caller, volume, cancellation) is not (var pool, var id))
        {
            return false;
        }

        byte[] entry = VolumeDirectory.EncodeEntry(id);
        foreach (string prefix in (await ReadableVolumes.OfAsync(context, caller, cancellation)).PrefixesIn(pool.Name))
        {
            (List<KeyValuePair<string, byte[]>> entries, _) = await context.Store.Tenant.ReadDirectoryAsync(
                pool.Id,
                $"list the volumes of pool {pool.Name}",
                prefix,
                cancellation
            );
            if (entries.Find(one => !one.Key.StartsWith('.') && one.Value.SequenceEqual(entry)).Key is { } key)
            {
                var name = new VolumeName(pool.Name, key);
                await context.Rights.RequireAsync(caller, name.Pool, name.Namespace, Access.All, cancellation);
                try
                {
                    await context.Store.Removal.RemoveAsync(name, withSnapshots: false, null, cancellation, entry);
                }
                catch (VolumeException e) when (e.Problem is VolumeProblem.NotFound or VolumeProblem.Conflict)
                {
                    // The removal was still under way, and has ended by itself.
                }

                return true;
            }
        }

        return false;
    }

    /// <summary>Keeps a removal by identifier, which has not found its volume under the name that it had looked up,
    /// from reporting success.</summary>
    /// <exception cref="VolumeException">The volume has another name now.</exception>
    public static async ValueTask RefuseRenamedAsync(
        ServiceContext context,
        Caller caller,
        string volume,
        VolumeName name,
        CancellationToken cancellation
    )
    {
        if (await ResolveAsync(context, caller, volume, mustExist: false, cancellation) is (var now, _) && now != name)
        {
            throw new VolumeException(VolumeProblem.Conflict, $"{name} has become {now} meanwhile: try again");
        }
    }

    /// <summary>Whether the directory has no such name. A removal that has failed with "not found" may have missed
    /// something else than the volume itself.</summary>
    public static async ValueTask<bool> IsGoneAsync(
        VolumeStore store,
        VolumeName name,
        CancellationToken cancellation
    ) =>
        await store.Directory.FindPoolAsync(name, cancellation).OrNullAsync() is not { } pool
        || await store.Directory.TryFindEntryAsync(pool.Id, name, cancellation) is null;
}
