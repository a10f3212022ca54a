using System.Globalization;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Volumes;
using Storage.Wire;

namespace Storage.Services;

/// <summary>Lists targets in pages, by the ids of their pools and then by their own.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class TargetListing(ServiceContext context)
{
    /// <summary>Lists the targets of the volumes that the caller may read.</summary>
    /// <exception cref="ServiceException">A field is not valid, or the caller may read nothing of the pool.</exception>
    public async Task<ListTargetsReply> ListAsync(
        ListTargetsRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        int size = Pages.SizeOf(request.PageSize);
        string after = Pages.KeyOf(request.PageToken);
        ReadableVolumes readable = await RequireAsync(request.Pool, caller, cancellation);
        PoolInfo[] pools =
        [
            .. (await context.Store.Targets.PoolsAsync(cancellation))
                .Where(pool => request.Pool.Length == 0 || request.Pool == pool.Name)
                .Where(pool => readable.PrefixesIn(pool.Name).Count > 0)
                .Where(pool => IsBegun(pool) || string.CompareOrdinal(KeysOf(pool), after) >= 0)
                .OrderBy(pool => pool.Id),
        ];
        using var round = new PoolRound(context.Store);
        round.Probe(pools.Skip(1), OperatorObjects.NameIn(context.Client.Map!, OperatorObjects.BlockTargets));
        VolumeStore store = request.Pool.Length > 0 ? context.Store : round.Store;
        var reply = new ListTargetsReply();
        int bytes = 0;
        foreach (PoolInfo pool in pools.TakeWhile(_ => reply.NextPageToken.Length == 0))
        {
            string from = IsBegun(pool) ? after[KeysOf(pool).Length..] : "";
            int most = size - reply.Targets.Count;
            List<(TargetId Id, BlockTarget? Target)> found = await round.TryAsync<List<(TargetId, BlockTarget?)>>(
                pool,
                async () =>
                    readable.Contains(pool.Name, null)
                        ? await ListPoolAsync(store, pool, from, most, caller, cancellation)
                        : await ListNamespacesAsync(store, pool.Name, readable, from, most, cancellation)
            ) ?? [];
            foreach ((int index, (TargetId id, BlockTarget? target)) in found.Index())
            {
                reply.Targets.AddRange(target is null ? [] : [target]);
                bytes += target?.CalculateSize() ?? 0;
                if (index + 1 == most || bytes >= Pages.MostBytes)
                {
                    reply.NextPageToken = Pages.TokenOf(KeysOf(pool) + id);
                    break;
                }
            }
        }

        caller.Report(round.Unread, reply.UnreadPools);
        return reply;

        bool IsBegun(PoolInfo pool) => after.StartsWith(KeysOf(pool), StringComparison.Ordinal);
        static string KeysOf(PoolInfo pool) => string.Create(CultureInfo.InvariantCulture, $"{pool.Id:x16}/");
    }

    private async Task<ReadableVolumes> RequireAsync(string pool, Caller caller, CancellationToken cancellation)
    {
        await context.Rights.RequireAsync(caller, static (_, _) => true, "an identity", cancellation);
        TargetService.RequireRecords(context);
        if (pool.Length == 0)
        {
            return await ReadableVolumes.OfAsync(context, caller, cancellation);
        }

        ReadableVolumes readable = await ReadableVolumes.RequireAnyAsync(
            context,
            caller,
            ReadableVolumes.PoolOf(pool),
            cancellation
        );
        await context.Store.Directory.FindPoolAsync(new VolumeName(pool, ""), cancellation);
        return readable;
    }

    private async Task<List<(TargetId, BlockTarget?)>> ListPoolAsync(
        VolumeStore store,
        PoolInfo pool,
        string after,
        int most,
        Caller caller,
        CancellationToken cancellation
    ) =>
        await VolumeListing.EachAsync(
            await store.Targets.TableOf(pool).ListAsync(after, most, cancellation),
            async entry =>
            {
                try
                {
                    StoredTarget? target = await store.Targets.ResolveAsync(
                        pool.Id,
                        entry.Id,
                        entry.Record,
                        cancellation
                    );
                    return (entry.Id, Describe(target));
                }
                catch (Exception e) when (e is MalformedDataException or VolumeException)
                {
                    caller.Warn($"target {entry.Id} is left out: {e.Message}");
                    return (entry.Id, null);
                }
            }
        );

    // The table has every tenant's targets. So a tenant's list goes through its own volumes instead.
    private async Task<List<(TargetId, BlockTarget?)>> ListNamespacesAsync(
        VolumeStore store,
        string pool,
        ReadableVolumes readable,
        string after,
        int most,
        CancellationToken cancellation
    )
    {
        var exported = new List<(TargetId Id, VolumeInfo Volume)>();
        foreach (string prefix in readable.PrefixesIn(pool))
        {
            exported.AddRange(
                from listed in await store.Listing.ReadAsync(pool, prefix, cancellation)
                where listed.Info is { MovedTo: null }
                from snapshot in listed.Info!.Targets.Snapshots
                select (new TargetId(listed.Info!.Uuid, snapshot), listed.Info!)
            );
        }

        return await VolumeListing.EachAsync(
            exported
                .Where(one => string.CompareOrdinal(one.Id.ToString(), after) > 0)
                .OrderBy(one => one.Id.ToString(), StringComparer.Ordinal)
                .Take(most),
            async one => (one.Id, Describe(await store.Targets.ReadAsync(one.Volume, one.Id, cancellation)))
        );
    }

    private BlockTarget? Describe(StoredTarget? target) =>
        target is null
            ? null
            : TargetMessages.Describe(context.Client.Map!, target, static _ => false, static _ => false);
}
