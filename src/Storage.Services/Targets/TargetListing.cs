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
        var reply = new ListTargetsReply();
        int bytes = 0;
        foreach (TargetTable table in (await context.Store.Targets.TablesAsync(cancellation)).OrderBy(one => one.Pool))
        {
            string keys = string.Create(CultureInfo.InvariantCulture, $"{table.Pool:x16}/");
            bool isBegun = after.StartsWith(keys, StringComparison.Ordinal);
            if (
                context.Client.Map!.FindPool(table.Pool)?.Name is not { } pool
                || (request.Pool.Length > 0 && request.Pool != pool)
                || (!isBegun && string.CompareOrdinal(keys, after) < 0)
            )
            {
                continue;
            }

            string from = isBegun ? after[keys.Length..] : "";
            int most = size - reply.Targets.Count;
            List<(TargetId Id, BlockTarget? Target)> found = readable.Contains(pool, null)
                ? await ListPoolAsync(table, from, most, caller, cancellation)
                : await ListNamespacesAsync(pool, readable.PrefixesIn(pool), from, most, cancellation);
            foreach ((int index, (TargetId id, BlockTarget? target)) in found.Index())
            {
                reply.Targets.AddRange(target is null ? [] : [target]);
                bytes += target?.CalculateSize() ?? 0;
                if (index + 1 == most || bytes >= Pages.MostBytes)
                {
                    reply.NextPageToken = Pages.TokenOf(keys + id);
                    return reply;
                }
            }
        }

        return reply;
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
        TargetTable table,
        string after,
        int most,
        Caller caller,
        CancellationToken cancellation
    ) => await VolumeListing.EachAsync(await table.ListAsync(after, most, cancellation), async entry =>
        {
            try
            {
                StoredTarget? target = await context.Store.Targets.ResolveAsync(
                    table.Pool,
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
        });

    // The table has every tenant's targets. So a tenant's list goes through its own volumes instead.
    private async Task<List<(TargetId, BlockTarget?)>> ListNamespacesAsync(
        string pool,
        List<string> prefixes,
        string after,
        int most,
        CancellationToken cancellation
    )
    {
        var exported = new List<(TargetId Id, VolumeInfo Volume)>();
        foreach (string prefix in prefixes)
        {
            exported.AddRange(
                from listed in await context.Store.Listing.ReadAsync(pool, prefix, cancellation)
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
            async one => (one.Id, Describe(await context.Store.Targets.ReadAsync(one.Volume, one.Id, cancellation)))
        );
    }

    private BlockTarget? Describe(StoredTarget? target) =>
        target is null
            ? null
            : TargetMessages.Describe(context.Client.Map!, target, static _ => false, static _ => false);
}
