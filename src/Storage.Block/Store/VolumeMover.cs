using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Block;

/// <summary>
/// Moving a volume to another pool while a guest uses it. The new one begins as a clone without data whose parent is
/// the old one itself: reads fall through, writes go to the new place, and flattening brings the rest. Between the two
/// lies one step: the old header says where the volume is now. Nobody has it open at that moment, and who comes
/// afterwards is led on.
/// </summary>
internal sealed class VolumeMover(VolumeStore store)
{
    private static readonly TimeSpan s_untilClientsHaveLeft = TimeSpan.FromSeconds(10);

    /// <summary>Moves a volume to another pool. Its old name goes on to lead there. Clients have to connect again, and
    /// find it in its new place; the data follows meanwhile. May be called again after it was interrupted.</summary>
    /// <param name="name">The volume, which has no snapshots.</param>
    /// <param name="target">Its new name, in another pool.</param>
    /// <param name="progress">Told the share done, 0 to 1; may be null.</param>
    /// <param name="cancellation">Stops; the volume can be used, and has its data in both places.</param>
    /// <returns>The volume in its new place, which needs the old one no longer.</returns>
    /// <exception cref="VolumeException">No such volume, or it has snapshots, or the new name is taken.</exception>
    internal async ValueTask<VolumeInfo> MoveAsync(
        VolumeName name,
        VolumeName target,
        Action<double>? progress = null,
        CancellationToken cancellation = default
    )
    {
        VolumeStore.RefuseSnapshot(name);
        VolumeStore.RefuseSnapshot(target);
        VolumeInfo source = await store.GetAsync(name, cancellation);
        if (source.MovedTo is null)
        {
            source = await SwitchAsync(source, target, cancellation);
        }

        VolumePlace place = source.MovedTo!;
        VolumeName? known = await new VolumeNames(store.Client).FindAsync(place.PoolId, place.Id, cancellation);
        if (known is null)
        {
            VolumeInfo moved = await store.ReadHeaderAsync(place.PoolId, target, place.Id, cancellation)
                ?? throw Gone(name);
            await store.EnterNameAsync(moved, cancellation);
            known = target;
        }

        return await store.Flattener.FlattenAsync(known, progress, cancellation);
    }

    /// <summary>Finds the present name of a volume that was moved.</summary>
    /// <exception cref="VolumeException">It is gone, or has no name yet.</exception>
    internal async ValueTask<VolumeName> FindMovedAsync(
        VolumeInfo old,
        VolumePlace place,
        CancellationToken cancellation = default
    ) =>
        await new VolumeNames(store.Client).FindAsync(place.PoolId, place.Id, cancellation)
        ?? (
            await store.ReadHeaderAsync(place.PoolId, old.Name, place.Id, cancellation) is null
                ? throw Gone(old.Name)
                : throw new VolumeException(
                    VolumeProblem.Interrupted,
                    $"volume {old.Name} is being moved: if nobody is at it, repeat 'storage volume move'"
                )
        );

    private static VolumeException Gone(VolumeName name) =>
        new(VolumeProblem.NotFound, $"volume {name} was moved, and is gone there: remove what is left of its name");

    private async ValueTask<VolumeInfo> SwitchAsync(
        VolumeInfo source,
        VolumeName target,
        CancellationToken cancellation
    )
    {
        store.RefuseUnlessWhole(source);
        PoolInfo pool = await store.FindPoolAsync(target, cancellation);
        if (pool.Id == source.PoolId)
        {
            throw new VolumeException(
                VolumeProblem.Invalid,
                $"volume {source.Name} is in pool {pool.Name} already: 'storage volume rename' gives it another name"
            );
        }

        await store.ExpectLevelAsync(FormatLevel.VolumeSettings, cancellation);
        if (await store.TryFindEntryAsync(pool.Id, target, cancellation) is not null)
        {
            throw new VolumeException(VolumeProblem.Exists, $"volume {target} exists");
        }

        if (source.GuaranteedOperations > 0)
        {
            throw new VolumeException(
                VolumeProblem.Invalid,
                $"the guarantee of volume {source.Name} is its pool's: lift it ('storage volume qos {source.Name} "
                    + "--min-iops none'), and ask for it again after the move"
            );
        }

        RefuseWithPast(source);
        if (source.Openers.All.Count > 0)
        {
            await store.Openers.AskAsync(source.Name, GatewayRequest.Leave, cancellation);
        }

        var volume = new Volume(store.Client, source, null, store);
        for (long began = store.Time.GetTimestamp(); ; )
        {
            try
            {
                await store.RunLockedAsync(
                    volume,
                    async () => source = await SwitchAsync(volume, target, pool.Id, cancellation),
                    cancellation
                );
                return source;
            }
            catch (VolumeException exception)
                when (exception.Problem == VolumeProblem.InUse
                    && volume.Info.Openers.All.Count > 0
                    && store.Time.GetElapsedTime(began) < s_untilClientsHaveLeft
                )
            {
                await Task.Delay(OpenerCalls.s_glance, store.Time, cancellation); // they are still leaving
            }
        }
    }

    private void RefuseWithPast(VolumeInfo volume)
    {
        store.RefuseWithDependents(volume);
        if (volume.Snapshots.All.Count > 0)
        {
            throw new VolumeException(
                VolumeProblem.HasSnapshots,
                $"clones need removed snapshots of volume {volume.Name}: flatten them first "
                    + $"('storage volume children {volume.Name}')"
            );
        }
    }

    // With a command's lock: nobody else has the volume open.
    private async ValueTask<VolumeInfo> SwitchAsync(
        Volume volume,
        VolumeName target,
        long pool,
        CancellationToken cancellation
    )
    {
        VolumeInfo before = await store.GetWholeAsync(volume.Info.Name, cancellation);
        RefuseWithPast(before);
        if (before.UnflushedBy != 0)
        {
            throw UnflushedMark.Lost(before.Name);
        }

        var place = new VolumePlace(pool, MovedIdOf(before, pool));
        VolumeInfo after = before with
        {
            Name = target,
            Id = place.Id,
            PoolId = pool,
            Parent = new VolumeParent(before.PoolId, before.Id, 0, before.Size),
            FormerParent = null,
            HasClones = false,
            Snapshots = VolumeSnapshots.None,
        };

        // What an earlier try has left is nobody's yet. It is removed as it is: the source stays.
        ulong owner = volume.Maintenance?.Owner ?? 0;
        ResultCode result = await store.TryRunAsync(
            pool,
            after.HeaderObject,
            new ObjectOperation().Add(OperationCode.Remove),
            cancellation,
            owner: owner
        );
        VolumeStore.ThrowUnless(
            result is ResultCode.Ok or ResultCode.NotFound,
            result,
            $"prepare the place of volume {target}"
        );
        await store.WriteHeaderAsync(after, cancellation, owner);
        await CopyNotesAsync(before, after, owner, cancellation);

        // From this step on the volume is there.
        before = await store.ReplaceHeaderAsync(
            before,
            before with
            {
                RollingBackTo = place.ToString(),
            },
            volume.Maintenance,
            cancellation
        );
        await store.MakeAllLookAsync(volume, cancellation);
        return before;
    }

    // Limits, the cache, and what users have noted.
    private async ValueTask CopyNotesAsync(VolumeInfo from, VolumeInfo to, ulong owner, CancellationToken cancellation)
    {
        ObjectOperation operation = new ObjectOperation().Add(OperationCode.AssertExists);
        VolumeStore.Put(operation, VolumeLimits.Attribute, from.Limits.Packed);
        VolumeStore.Put(operation, VolumeInfo.CacheAttribute, HeaderNumber.Encode((ulong)from.CacheBytes));
        foreach (
            (string key, byte[] value) in await store.Client.ReadOmapAsync(
                from.PoolId,
                from.HeaderObject,
                $"read the notes about volume {from.Name}",
                cancellation,
                VolumeMetadata.MetadataKeys
            )
        )
        {
            operation.Add(OperationCode.SetOmap, key: Encoding.UTF8.GetBytes(key), value: value);
        }

        ResultCode result = await store.TryRunAsync(to.PoolId, to.HeaderObject, operation, cancellation, owner: owner);
        VolumeStore.ThrowUnless(result == ResultCode.Ok, result, $"copy the notes about volume {from.Name}");
    }

    // What is left of a volume that was moved holds data until the other one has all of it.
    internal async ValueTask RefuseWhileNeededAsync(VolumeInfo info, CancellationToken cancellation)
    {
        if (
            info.MovedTo is { } place
            && await store.ReadHeaderAsync(place.PoolId, info.Name, place.Id, cancellation) is { } moved
            && (moved.Parent?.VolumeId == info.Id || moved.FormerParent?.VolumeId == info.Id)
        )
        {
            throw new VolumeException(
                VolumeProblem.InUse,
                $"volume {info.Name} is still being moved: repeat 'storage volume move' to its end first"
            );
        }
    }

    // Follows from the volume and its new pool: who is interrupted need not have written it down.
    private static string MovedIdOf(VolumeInfo volume, long pool)
    {
        string text = string.Create(CultureInfo.InvariantCulture, $"{volume.PoolId}/{volume.Id}/{pool}");
        return Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(text)).AsSpan(0, 8));
    }
}
