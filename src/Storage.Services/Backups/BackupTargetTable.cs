using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>
/// The stored backup targets: keys and values of an object that OSDs reserve for operators. A new target goes to the
/// pool <c>volumes</c>, or else to the oldest pool for volumes. All such pools are searched, so that targets survive
/// the renaming of theirs. While a target's pool does not answer, its <see cref="BackupTargetCopies"/> stand in for it.
/// Used on the client's loop.
/// </summary>
/// <param name="store">The volumes.</param>
internal sealed class BackupTargetTable(VolumeStore store)
{
    /// <summary>A target's stored value, and the pool that has it.</summary>
    internal sealed record Entry(long Pool, string Name, byte[] Value);

    /// <summary>Finds a target; null if there is none of that name.</summary>
    /// <exception cref="SilentPoolException">It may be in a pool that does not answer.</exception>
    public async Task<Entry?> FindAsync(string name, CancellationToken cancellation)
    {
        while (true)
        {
            using var round = new PoolRound(store);
            PoolInfo[] pools = await LocateAsync(cancellation);
            Entry? found = await round.FirstAsync(pools, async pool =>
                (await ReadAsync(round, pool, name, cancellation)).Find(entry => entry.Name == name)
            );
            found ??= (await BackupTargetCopies.ReadOfUnreadAsync(round, pools, cancellation)).Find(copy =>
                copy.Name == name
            );
            if (found is not null || round.Unread.Count == 0)
            {
                return found;
            }

            // While no pool answers, as just after the loss of a disk, the request waits like any other.
            if (round.Unread.Count < pools.Length)
            {
                round.ThrowIfUnread($"a backup target {name}");
            }
        }
    }

    /// <summary>Lists the targets in the order of their names, and the pools that do not answer.</summary>
    public async Task<(List<Entry> Targets, IReadOnlyList<string> Unread)> ListAsync(CancellationToken cancellation)
    {
        using var round = new PoolRound(store);
        return (await ListAsync(round, await LocateAsync(cancellation), cancellation), round.Unread);
    }

    /// <summary>Makes the copies in all pools that answer equal to the targets.</summary>
    /// <returns>The pools that do not answer.</returns>
    public async Task<IReadOnlyList<string>> RenewCopiesAsync(CancellationToken cancellation)
    {
        using var round = new PoolRound(store);
        PoolInfo[] pools = await LocateAsync(cancellation);
        await BackupTargetCopies.RenewAsync(round, pools, () => ListAsync(round, pools, cancellation), cancellation);
        return round.Unread;
    }

    /// <summary>Stores a target in another pool, and then takes it out of its own if that answers. It can be repeated.
    /// </summary>
    /// <param name="target">The target as it was read.</param>
    /// <param name="value">Its value in the other pool.</param>
    /// <param name="pool">That pool's id.</param>
    /// <param name="cancellation">Gives up.</param>
    public async Task MoveAsync(Entry target, byte[] value, long pool, CancellationToken cancellation)
    {
        // An interrupted move may have left an older value there.
        if (!await RecordsIn(pool).TryChangeAsync(new RecordChanges().Set(target.Name, value), cancellation))
        {
            throw new ServiceException(ErrorCode.Conflict, $"the next pool of backup target {target.Name} was removed");
        }

        using var round = new PoolRound(store);
        await round.EachAsync<Entry>(store.Client.Map!.Pools.Where(own => own.Id == target.Pool), async _ =>
            await new BackupTargetTable(round.Store).TryReplaceAsync(target.Name, target, null, cancellation)
                ? null
                : target
        );
        await RenewCopiesAsync(cancellation);
    }

    /// <summary>Stores or removes a target, if it still is what was read.</summary>
    /// <param name="name">Its name.</param>
    /// <param name="before">What was read; null if there was none.</param>
    /// <param name="value">The new value; null removes it.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>False if somebody else has changed it meanwhile.</returns>
    public async Task<bool> TryReplaceAsync(string name, Entry? before, byte[]? value, CancellationToken cancellation)
    {
        long pool = before?.Pool
            ?? (await LocateAsync(cancellation)).FirstOrDefault()?.Id
            ?? throw new ServiceException(
                ErrorCode.Refused,
                "targets are kept in a pool for volumes, and there is none: 'storage pool create' makes one"
            );
        RecordChanges change = new RecordChanges().Expect(name, before?.Value);
        return await RecordsIn(pool)
            .TryChangeAsync(value is null ? change.Remove(name) : change.Set(name, value), cancellation);
    }

    private static async Task<List<Entry>> ListAsync(PoolRound round, PoolInfo[] pools, CancellationToken cancellation)
    {
        List<List<Entry>> found = await round.EachAsync<List<Entry>>(pools, async pool =>
            await ReadAsync(round, pool, "", cancellation)
        );
        found.Add(await BackupTargetCopies.ReadOfUnreadAsync(round, pools, cancellation));
        return
        [
            .. found
                .SelectMany(some => some)
                .DistinctBy(entry => entry.Name)
                .OrderBy(entry => entry.Name, StringComparer.Ordinal),
        ];
    }

    private static async Task<List<Entry>> ReadAsync(
        PoolRound round,
        PoolInfo pool,
        string prefix,
        CancellationToken cancellation
    )
    {
        IObjectClient client = round.Store.Client;
        string table = OperatorObjects.NameIn(client.Map!, OperatorObjects.Targets);
        try
        {
            return (
                await client.ReadOmapAsync(pool.Id, table, "read the backup targets", cancellation, prefix)
            ).ConvertAll(entry => new Entry(pool.Id, entry.Key, entry.Value));
        }
        catch (ObjectOperationException e) when (e.Result == ResultCode.NotPermitted)
        {
            throw new ServiceException(
                ErrorCode.NotPermitted,
                "only operators and gateways may read the keys of a backup target: name a bucket of your own with "
                    + "--bucket, or use the target through a gateway's API"
            );
        }
    }

    private RecordObject RecordsIn(long pool) =>
        new(store.Client, pool, OperatorObjects.NameIn(store.Client.Map!, OperatorObjects.Targets));

    private async Task<PoolInfo[]> LocateAsync(CancellationToken cancellation)
    {
        ClusterMap map = await store.Client.WaitForMapAsync(Epoch.None, cancellation);
        map = map.Level < FormatLevel.OperatorObjects ? await store.Client.ConfirmMapAsync(cancellation) : map;
        if (map.Level < FormatLevel.OperatorObjects)
        {
            throw new ServiceException(
                ErrorCode.Refused,
                "backup targets need an upgrade that is finished, because older OSDs would show their keys to "
                    + "tenants: run 'storage upgrade finish'"
            );
        }

        return
        [
            .. map
                .Pools.Where(VolumeName.MayHoldVolumes)
                .OrderBy(pool => pool.Name != VolumeName.DefaultPool)
                .ThenBy(pool => pool.Id),
        ];
    }
}
