using System.Runtime.CompilerServices;
using System.Text;
using Storage.Client;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Import;
using Storage.S3.Lifecycle;
using Storage.S3.Replication;
using Storage.S3.Users;

namespace Storage.S3.Buckets;

/// <summary>
/// Names what may have background work, so that nobody has to list the pool for it: omap entries <c>LIST/NAME</c> of
/// the object <c>work</c>. An entry is written before the work that it stands for, so a list may name too many.
/// <see cref="WorkListSweep"/> removes those, and adds what gateways of release 1.3 left out.
/// </summary>
internal sealed class WorkLists(Pool pool)
{
    internal const string ObjectName = "work";

    /// <summary>The list of all buckets.</summary>
    internal const string Buckets = "buckets";

    /// <summary>The list of topics that have had events of late.</summary>
    internal const string Events = "events";

    /// <summary>What the names of the objects begin with that hold the events of topics.</summary>
    internal const string EventQueuePrefix = "events.";

    /// <summary>The list of index shards that may have garbage. The collector keeps it, and not the sweep.</summary>
    internal const string Garbage = "garbage";

    /// <summary>The list of all access keys.</summary>
    internal const string Keys = "keys";

    /// <summary>The list of unfinished imports, by their buckets' ids.</summary>
    internal const string Imports = "imports";

    /// <summary>The list of buckets that wait to be counted.</summary>
    internal const string Counts = "count";

    internal const string Replication = ReplicationRule.Setting;

    private const int PageSize = 1000;

    // Set when the pool was compared with the lists after the last gateway of release 1.3 had gone.
    private const string CompleteAttribute = "complete";
    private const string Shards = "shards";

    // Each of these lists has all objects of the pool whose names begin with a prefix.
    private static readonly (string List, string Prefix)[] s_ofObjects =
    [
        (Buckets, BucketNames.Prefix),
        (Shards, IndexLayout.Prefix),
        (Events, EventQueuePrefix),
        (Keys, UserStore.KeyPrefix),
        (Imports, ImportSources.Prefix),
    ];

    // Each of these lists has the buckets with a setting whose name begins with the list's.
    private static readonly string[] s_ofSettings = [Replication, LifecycleRule.Setting, "inventory"];

    /// <summary>The list in which a chore finds its buckets.</summary>
    internal static string ListOf(IBucketChore chore) => s_ofSettings.Contains(chore.Name) ? chore.Name : Buckets;

    /// <summary>The entries that a bucket needs for its settings.</summary>
    internal static IEnumerable<string> EntriesOf(BucketRecord bucket) =>
        s_ofSettings
            .Where(list => bucket.Settings.Documents.Keys.Any(name => name.StartsWith(list, StringComparison.Ordinal)))
            .Concat(NeedsCount(bucket) ? [Counts] : [])
            .Select(list => EntryOf(list, bucket.Name));

    /// <summary>The entries that a bucket needs for its name, its shards and its settings.</summary>
    internal static IEnumerable<string> AllEntriesOf(BucketRecord bucket) =>
        [EntryOf(Buckets, bucket.Name), .. bucket.Layout.AllShards.Select(EntryOfShard), .. EntriesOf(bucket)];

    internal static bool NeedsCount(BucketRecord bucket) => bucket.Settings is not { IsCounted: true, CountId: null };

    internal static string EntryOfShard(string shard) => EntryOfObject(shard)!;

    /// <summary>The entry that stands for an object of the pool; null if no list has such objects.</summary>
    internal static string? EntryOfObject(string name) =>
        Array.Find(s_ofObjects, kind => name.StartsWith(kind.Prefix, StringComparison.Ordinal))
            is ({ } list, { } prefix)
            ? EntryOf(list, name[prefix.Length..])
            : null;

    /// <summary>The object of the pool that an entry is about.</summary>
    internal static string ObjectOf(string entry)
    {
        string[] parts = entry.Split('/', 2);
        return (Array.Find(s_ofObjects, kind => kind.List == parts[0]).Prefix ?? BucketNames.Prefix) + parts[^1];
    }

    internal static string EntryOf(string list, string name) => $"{list}/{name}";

    /// <summary>Adds entries, or renews them. Durable when it returns; a full cluster takes them too.</summary>
    internal async ValueTask AddAsync(IEnumerable<string> entries, CancellationToken cancellation)
    {
        foreach (string[] page in entries.Chunk(100))
        {
            var operation = new ObjectOperation();
            foreach (string entry in page)
            {
                operation.Add(OperationCode.SetOmap, key: Encoding.UTF8.GetBytes(entry), value: "wanted"u8);
            }

            (await pool.ExecuteAsync(ObjectName, operation, cancellation, evenIfFull: true)).ThrowUnlessOk(ObjectName);
        }
    }

    /// <summary>Whether the lists name everything, so that the pool need not be listed.</summary>
    internal async ValueTask<bool> AreCompleteAsync(CancellationToken cancellation)
    {
        ObjectOperation read = new ObjectOperation().AddAttribute(OperationCode.GetAttribute, CompleteAttribute);
        PoolResult result = await pool.ExecuteAsync(ObjectName, read, cancellation);
        if (result.Code != ResultCode.NotFound)
        {
            result.ThrowUnlessOk(ObjectName);
        }

        return result.IsOk;
    }

    /// <summary>Notes that the lists name everything from now on.</summary>
    internal async ValueTask MarkCompleteAsync(CancellationToken cancellation)
    {
        ObjectOperation mark = new ObjectOperation().AddAttribute(OperationCode.SetAttribute, CompleteAttribute, "1"u8);
        (await pool.ExecuteAsync(ObjectName, mark, cancellation, evenIfFull: true)).ThrowUnlessOk(ObjectName);
    }

    /// <summary>Has the lists made again from a listing of the pool, because they are lost or older.</summary>
    internal async ValueTask DoubtAsync(CancellationToken cancellation)
    {
        ObjectOperation doubt = new ObjectOperation()
            .Add(OperationCode.Create)
            .AddAttribute(OperationCode.RemoveAttribute, CompleteAttribute);
        (await pool.ExecuteAsync(ObjectName, doubt, cancellation, evenIfFull: true)).ThrowUnlessOk(ObjectName);
    }

    /// <summary>The names of the pool's buckets, shards, access keys and imports; some may not exist. Until the lists
    /// are complete, the pool is listed for them.</summary>
    internal async ValueTask<List<string>> ListObjectsAsync(CancellationToken cancellation)
    {
        if (!await AreCompleteAsync(cancellation))
        {
            return await pool.ListNamesAsync("", cancellation);
        }

        var names = new List<string>();
        foreach ((string list, string prefix) in s_ofObjects)
        {
            names.AddRange(await ListAsync(list, cancellation).Select(name => prefix + name).ToListAsync(cancellation));
        }

        return names;
    }

    /// <summary>The names of all buckets; some may not exist. Until the lists are complete, the pool is listed for
    /// them.</summary>
    internal async ValueTask<List<string>> ListBucketsAsync(CancellationToken cancellation) =>
        await AreCompleteAsync(cancellation)
            ? await ListAsync(Buckets, cancellation).ToListAsync(cancellation)
            : await pool.ListNamesAsync(BucketNames.Prefix, cancellation);

    /// <summary>The names in a list; none without the pool, before which a new cluster's gateways start.</summary>
    internal async IAsyncEnumerable<string> ListAsync(
        string list,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        if (!await pool.ExistsAsync(cancellation))
        {
            yield break;
        }

        await foreach ((byte[] key, _) in pool.EnumerateOmapAsync(ObjectName, list + "/", PageSize, cancellation))
        {
            yield return Encoding.UTF8.GetString(key.AsSpan(list.Length + 1));
        }
    }
}
