using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Protocol;

namespace Storage.S3.Events;

/// <summary>
/// Keeps a mirror from deleting a live object. A change and its event are two writes, so this can happen: gateway A
/// removes a key, gateway B writes the key and its event, and only then does A write the event of the removal.
/// </summary>
/// <remarks>
/// The index is asked after the events were read. If it has no such object, the event of any later PUT follows the
/// removal in the feed. If it has one, the listener has heard or will hear of that object, and needs no removal.
/// </remarks>
internal static class OvertakenRemovals
{
    private const int LookupsAtOnce = 32;

    /// <summary>Drops each removal whose key has an object now, unless a later one of these events creates the key.
    /// </summary>
    /// <exception cref="S3Exception">The bucket is gone, or its index does not answer.</exception>
    internal static async Task<List<ObjectEvent>> DropAsync(
        BucketIndex index,
        BucketRecord bucket,
        List<ObjectEvent> events,
        CancellationToken cancellation
    )
    {
        var lastCreations = new Dictionary<string, int>(StringComparer.Ordinal);
        for (int at = 0; at < events.Count; at++)
        {
            if (events[at] is { IsRead: false, Entry: not null })
            {
                lastCreations[events[at].Key] = at;
            }
        }

        string[] keys = [.. events.Where(IsFinalRemoval).Select(what => what.Key).Distinct()];
        bool[] exist = await Tasks.MapAsync(keys, LookupsAtOnce, key => ExistsAsync(index, bucket, key, cancellation));
        HashSet<string> living = [.. keys.Where((_, at) => exist[at])];
        return [.. events.Where((what, at) => !IsFinalRemoval(what, at) || !living.Contains(what.Key))];

        bool IsFinalRemoval(ObjectEvent what, int at) =>
            what.Entry is null && at > lastCreations.GetValueOrDefault(what.Key, -1);
    }

    private static async Task<bool> ExistsAsync(
        BucketIndex index,
        BucketRecord bucket,
        string key,
        CancellationToken cancellation
    )
    {
        // The listener has just been judged, so newer settings need not end it.
        BucketRecord own = bucket with { };
        own.Confirm();
        try
        {
            return await index.GetAsync(own, key, IndexNames.Object(key), cancellation) is not null;
        }
        catch (StaleBucketException)
        {
            throw new S3Exception(S3Error.NoSuchBucket);
        }
    }
}
