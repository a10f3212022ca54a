using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Lists shares. Only its header tells that a clone or a restored backup is one, so this reads the headers of
/// all volumes up to the end of the page.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class ShareListing(ServiceContext context)
{
    /// <summary>Lists a page of the shares that the caller may read. It goes on without pools that do not answer.
    /// </summary>
    /// <exception cref="VolumeException">There is no such pool.</exception>
    public async Task<ShareList> ListAsync(ListSharesRequest request, Caller caller, CancellationToken cancellation)
    {
        int size = Pages.SizeOf(request.PageSize);
        string[] after = Pages.KeyOf(request.PageToken).Split('/', 2);
        string? inside = ReadableVolumes.NamespaceOf(request.Namespace);
        await context.Rights.RequireAsync(caller, static (_, _) => true, "an identity", cancellation);
        ClusterMap map = await context.Client.ConfirmMapAsync(cancellation);
        ReadableVolumes readable = await ReadableVolumes.OfAsync(context, caller, cancellation);
        IEnumerable<PoolInfo> pools = map.VisiblePools.Where(VolumeName.IsListed);
        if (request.Pool.Length > 0)
        {
            string named = ReadableVolumes.PoolOf(request.Pool);
            await ReadableVolumes.RequireAnyAsync(context, caller, named, cancellation);
            pools = [await context.Store.Directory.FindPoolAsync(new VolumeName(named, ""), cancellation)];
        }

        using var round = new PoolRound(context.Store);
        List<ShareList> answers = await round.EachAsync(
            pools.Where(pool => string.CompareOrdinal(pool.Name, after[0]) >= 0 && PrefixesIn(pool).Count > 0),
            pool =>
                ReadAsync(
                    round.Store,
                    pool.Name,
                    PrefixesIn(pool),
                    pool.Name == after[0] ? after.ElementAtOrDefault(1) ?? "" : "",
                    size + 1,
                    cancellation
                )
        );
        Share[] found = [.. answers.SelectMany(one => one.Shares).OrderBy(share => share.Pool, StringComparer.Ordinal)];
        var page = new ShareList
        {
            Shares = { found.Take(size) },
            Damaged = { answers.SelectMany(one => one.Damaged).Take(Pages.Largest) },
            NextPageToken = found.Length > size ? Pages.TokenOf(KeyOf(found[size - 1])) : "",
        };
        caller.Report(round.Unread, page.UnreadPools);
        return page;

        List<string> PrefixesIn(PoolInfo pool) =>
            inside is null ? readable.PrefixesIn(pool.Name)
            : readable.Contains(pool.Name, inside) ? [inside + "/"]
            : [];
    }

    private static string KeyOf(Share share) => $"{share.Pool}/{VolumeName.Parse(share.FullName).Name}";

    private static async Task<ShareList?> ReadAsync(
        VolumeStore store,
        string pool,
        List<string> prefixes,
        string start,
        int most,
        CancellationToken cancellation
    )
    {
        var found = new ShareList();
        foreach (string prefix in prefixes)
        {
            for (string? after = start; after is not null && found.Shares.Count < most; )
            {
                (IReadOnlyList<ListedVolume> volumes, after) = await store.Listing.ReadPageAsync(
                    pool,
                    prefix,
                    after,
                    Pages.Largest,
                    cancellation
                );
                found.Damaged.AddRange(volumes.Select(volume => volume.Damage).OfType<string>());
                IEnumerable<VolumeInfo> headers = volumes.Select(volume => volume.Info).OfType<VolumeInfo>();
                foreach (
                    VolumeInfo info in headers
                        .Where(one => one is { IsShare: true, MovedTo: null })
                        .Take(most - found.Shares.Count)
                )
                {
                    found.Shares.Add(await ShareMessages.DescribeAsync(store, info, cancellation));
                }
            }
        }

        return found;
    }
}
