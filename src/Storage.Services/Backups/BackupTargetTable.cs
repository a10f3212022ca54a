using System.Text;
using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Services;

/// <summary>The stored backup targets: keys and values of an object that OSDs reserve for
/// operators. A new target goes to the pool <c>volumes</c>, or else to the oldest pool for volumes. All such pools are
/// searched, so that targets survive the renaming of theirs. Used on the client's loop.</summary>
/// <param name="client">The client.</param>
internal sealed class BackupTargetTable(IObjectClient client)
{
    /// <summary>A target's stored value, and the pool that has it.</summary>
    internal sealed record Entry(long Pool, string Name, byte[] Value);

    /// <summary>Finds a target; null if there is none of that name.</summary>
    public async Task<Entry?> FindAsync(string name, CancellationToken cancellation) =>
        (await ListAsync(name, cancellation)).Find(entry => entry.Name == name);

    /// <summary>The targets whose names begin with a text, in the order of their names.</summary>
    public async Task<List<Entry>> ListAsync(string prefix, CancellationToken cancellation)
    {
        var found = new List<Entry>();
        (string table, long[] pools) = await LocateAsync(cancellation);
        foreach (long pool in pools)
        {
            try
            {
                found.AddRange(
                    (await client.ReadOmapAsync(pool, table, "read the backup targets", cancellation, prefix)).Select(
                        entry => new Entry(pool, entry.Key, entry.Value)
                    )
                );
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

        return [.. found.DistinctBy(entry => entry.Name).OrderBy(entry => entry.Name, StringComparer.Ordinal)];
    }

    /// <summary>Stores or removes a target, if it still is what was read.</summary>
    /// <param name="name">Its name.</param>
    /// <param name="before">What was read; null if there was none.</param>
    /// <param name="value">The new value; null removes it.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>False if somebody else has changed it meanwhile.</returns>
    public async Task<bool> TryReplaceAsync(string name, Entry? before, byte[]? value, CancellationToken cancellation)
    {
        (string table, long[] pools) = await LocateAsync(cancellation);
        long pool = before?.Pool
            ?? (
                pools is [long first, ..]
                    ? first
                    : throw new ServiceException(
                        ErrorCode.Refused,
                        "targets are kept in a pool for volumes, and there is none: 'storage pool create' makes one"
                    )
            );
        byte[] key = Encoding.UTF8.GetBytes(name);
        ObjectOperation change = new ObjectOperation().Add(OperationCode.CompareOmap, key: key, value: before?.Value);
        _ = value is null
            ? change.Add(OperationCode.RemoveOmap, key: key)
            : change.Add(OperationCode.SetOmap, key: key, value: value);
        using OperationResult result = await client.ExecuteAsync(
            pool,
            table,
            change,
            new OperationContext(EvenIfFull: true),
            cancellation
        );
        if (result.Result == ResultCode.GuardFailed)
        {
            return false;
        }

        result.ThrowIfFailed($"change backup target {name}");
        return true;
    }

    private async Task<(string Table, long[] Pools)> LocateAsync(CancellationToken cancellation)
    {
        ClusterMap map = await client.WaitForMapAsync(Epoch.None, cancellation);
        map = map.Level < FormatLevel.OperatorObjects ? await client.ConfirmMapAsync(cancellation) : map;
        if (map.Level < FormatLevel.OperatorObjects)
        {
            throw new ServiceException(
                ErrorCode.Refused,
                "backup targets need an upgrade that is finished, because older OSDs would show their keys to "
                    + "tenants: run 'storage cluster finish-upgrade'"
            );
        }

        IEnumerable<PoolInfo> pools = map
            .Pools.Where(VolumeName.MayHoldVolumes)
            .OrderBy(pool => pool.Name != VolumeName.DefaultPool)
            .ThenBy(pool => pool.Id);
        return (OperatorObjects.NameIn(map, OperatorObjects.Targets), [.. pools.Select(pool => pool.Id)]);
    }
}
