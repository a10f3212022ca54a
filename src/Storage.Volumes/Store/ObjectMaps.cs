using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>Object maps: new volumes have one from the beginning, others get one while they are in use.</summary>
public sealed class ObjectMaps(VolumeStore store)
{
    /// <summary>Gives the volumes of all pools their object maps that have none yet. Guests go on meanwhile.</summary>
    /// <param name="failed">Told what has failed, and why; that does not stop the other volumes and pools. If null, it
    /// is thrown in the end.</param>
    /// <param name="cancellation">Gives up; the next call goes on.</param>
    /// <returns>The volumes that have a map now.</returns>
    public async ValueTask<IReadOnlyList<VolumeName>> CompleteMapsAsync(
        Action<string>? failed = null,
        CancellationToken cancellation = default
    )
    {
        ClusterMap map = await store.Client.WaitForMapAsync(Epoch.None, cancellation);
        var done = new List<VolumeName>();
        var round = new VolumeRound(failed);
        foreach (PoolInfo pool in map.Pools.Where(VolumeName.MayHoldVolumes))
        {
            await round.TryAsync($"the volumes of pool {pool.Name} were not listed", () => CompletePoolAsync(pool));
        }

        round.ThrowIfFailed();
        return done;

        async ValueTask CompletePoolAsync(PoolInfo pool)
        {
            IReadOnlyList<ListedVolume> volumes = await store.Listing.ReadAsync(pool.Name, "", cancellation);
            foreach ((VolumeName name, _, _) in volumes.Where(volume => volume.Info?.Map != ObjectMapState.Whole))
            {
                await round.TryAsync($"volume {name} has no object map yet", () => CompleteOneAsync(name));
            }
        }

        async ValueTask CompleteOneAsync(VolumeName name)
        {
            try
            {
                if (await CompleteMapAsync(name, cancellation))
                {
                    done.Add(name);
                }
            }
            catch (VolumeException)
            {
                // It was removed or is being changed as a whole: there is time until the next call.
            }
        }
    }

    /// <summary>Gives a volume its object map if it has none yet. May be called again after it was
    /// interrupted.</summary>
    /// <param name="name">The volume; it may be in use.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>False if it has one, or cannot have one yet.</returns>
    /// <exception cref="VolumeException">No such volume, or somebody is changing it as a whole.</exception>
    internal async ValueTask<bool> CompleteMapAsync(VolumeName name, CancellationToken cancellation = default)
    {
        VolumeInfo info = await store.GetWholeAsync(name, cancellation);
        if (info.Map == ObjectMapState.Whole || (await WithMapAsync(info, cancellation)).Map == ObjectMapState.None)
        {
            return false;
        }

        if (info.Map == ObjectMapState.None)
        {
            info = await store.ReplaceHeaderAsync(
                info,
                info with
                {
                    Map = ObjectMapState.Growing,
                },
                null,
                cancellation,
                unlessCommand: true
            );
        }

        // Whoever has the volume open marks what it changes from here on: OSDs refuse those who have not read the
        // header since. What was there before is found by looking.
        ClusterMap map = await store.MoveBarrierAsync([info], cancellation);
        await store.ReachGroupsAsync(info, map, cancellation);
        Volume volume = await store.OpenAsync(name, null, cancellation);
        await foreach (
            StoredStretch stretch in store.Client.EnumerateStoredAsync(
                info.PoolId,
                VolumeInfo.DataPrefixOf(info.Id),
                cancellation: cancellation
            )
        )
        {
            var found = new List<long>();
            foreach (StoredObject one in stretch.Objects)
            {
                if (VolumeContent.TryParseIndex(one.Id.Name, info, out long index))
                {
                    found.Add(index);
                }
            }

            await volume.MarkAsync(found, cancellation);
        }

        await store.ChangeHeaderAsync(
            name,
            now => now.Map == ObjectMapState.Growing ? now with { Map = ObjectMapState.Whole } : now,
            cancellation
        );
        await store.MakeAllLookAsync(volume, cancellation); // who has it open uses the map from now on
        return true;
    }

    internal async ValueTask<VolumeInfo> WithMapAsync(VolumeInfo made, CancellationToken cancellation) =>
        made with
        {
            Map =
                (await store.Client.WaitForMapAsync(Epoch.None, cancellation)).Level >= FormatLevel.VolumeMaps
                && FitsInPool(made)
                    ? ObjectMapState.Whole
                    : ObjectMapState.None,
        };

    /// <summary>Whether a volume's pool can hold its map, which is one object. Objects of an erasure-coded pool are
    /// shorter than others. Snapshots count, because a rollback brings their size back.</summary>
    internal bool FitsInPool(VolumeInfo volume) =>
        store.Client.Map?.FindPool(volume.PoolId)?.Layout is null
        || volume.Snapshots.All.Select(snapshot => snapshot.Size).Append(volume.Size).Max()
            <= StripeLayout.LargestObjectBytes / sizeof(ulong) * volume.ObjectSize;

    // Of a volume that has no data any more.
    internal async ValueTask RemoveMapAsync(VolumeInfo info, CancellationToken cancellation)
    {
        ResultCode result = await store.TryRunAsync(
            info.PoolId,
            ObjectMap.NameOf(info.Id),
            new ObjectOperation().Add(OperationCode.Remove),
            cancellation,
            evenIfFull: true
        );
        VolumeStore.ThrowUnless(
            result is ResultCode.Ok or ResultCode.NotFound,
            result,
            $"remove the object map of volume {info.Name}"
        );
    }
}
