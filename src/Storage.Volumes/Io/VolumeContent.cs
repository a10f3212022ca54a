using System.Globalization;
using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>
/// Finds out which data objects a volume has, by listing what its pool stores: a huge volume with little in it need not
/// be asked object by object. What it finds is whole as long as nobody writes.
/// </summary>
internal static class VolumeContent
{
    // An operation costs as much as looking at so many objects in a listing.
    private const int LookedAtPerOperation = 8;

    /// <summary>Lists the indexes of the objects that exist, or are kept for snapshots.</summary>
    /// <param name="client">The client.</param>
    /// <param name="volume">The volume.</param>
    /// <param name="operations">What the alternative costs: objects that would have to be asked one by one.</param>
    /// <param name="advance">Called now and then while it goes on; may be null.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The objects, also those beyond the volume's end; null if the pool has so much else in it that asking
    /// one by one is cheaper, or if the cluster cannot list.</returns>
    public static async ValueTask<ObjectIndexes?> TryListAsync(
        IObjectClient client,
        VolumeInfo volume,
        long operations,
        Func<ValueTask>? advance,
        CancellationToken cancellation
    )
    {
        if (!await IsWorthItAsync(client, volume.PoolId, operations, cancellation))
        {
            return null;
        }

        string prefix = VolumeInfo.DataPrefixOf(volume.Id);
        var indexes = new ObjectIndexes();
        double share = 0;
        long lookedAt = 0;
        try
        {
            await foreach (
                StoredStretch stretch in client.EnumerateStoredAsync(volume.PoolId, prefix, cancellation: cancellation)
            )
            {
                foreach (StoredObject found in stretch.Objects)
                {
                    if (TryParseIndex(found.Id.Name, volume, out long index))
                    {
                        indexes.Add(index);
                    }
                }

                // Hashes are spread evenly: a part of the pool tells how much there is in all of it.
                share += stretch.Share;
                lookedAt += stretch.LookedAt;
                if (IsTooMuch(share, lookedAt, operations))
                {
                    return null;
                }

                if (advance is not null)
                {
                    await advance();
                }
            }
        }
        catch (Exception exception)
            when (exception
                    is NotSupportedException
                        or ObjectOperationException { Result: ResultCode.NotSupported or ResultCode.NotPermitted }
            )
        {
            return null;
        }

        return indexes;
    }

    /// <summary>Reads the index at the end of a data object's name; false if it is not the volume's.</summary>
    public static bool TryParseIndex(string name, VolumeInfo volume, out long index)
    {
        string prefix = VolumeInfo.DataPrefixOf(volume.Id);
        index = -1;
        return name.StartsWith(prefix, StringComparison.Ordinal)
            && long.TryParse(
                name.AsSpan(prefix.Length),
                NumberStyles.AllowHexSpecifier,
                CultureInfo.InvariantCulture,
                out index
            )
            && index is >= 0 and < VolumeInfo.LargestSize >> VolumeInfo.SmallestObjectOrder;
    }

    /// <summary>Whether it is cheaper to ask objects one by one than to go on listing their pool.</summary>
    /// <param name="share">The part of the pool that was listed, 0 to 1.</param>
    /// <param name="lookedAt">Objects that were in it.</param>
    /// <param name="operations">Objects to ask.</param>
    public static bool IsTooMuch(double share, long lookedAt, long operations) =>
        share < 0.5 && lookedAt / share / LookedAtPerOperation > operations;

    // Each PG has to be asked at least once.
    private static async ValueTask<bool> IsWorthItAsync(
        IObjectClient client,
        long pool,
        long operations,
        CancellationToken cancellation
    )
    {
        ClusterMap map = await client.WaitForMapAsync(Epoch.None, cancellation);
        return map.FindPool(pool) is { } info && map.DirectoryOf(info).PgCount < operations;
    }
}
