using System.Text;
using Storage.S3.Backend;
using Storage.S3.Objects;

namespace Storage.S3.Buckets;

/// <summary>A page of a bucket's listing.</summary>
/// <param name="Objects">Keys and entries, ascending; of a key the newest version first.</param>
/// <param name="Prefixes">Common prefixes, ascending.</param>
/// <param name="More">There is more after <paramref name="Last"/>.</param>
/// <param name="Last">The last key or prefix on the page.</param>
internal sealed record ListingPage(
    List<(string Key, ObjectEntry Entry)> Objects,
    List<string> Prefixes,
    bool More,
    string Last
);

/// <summary>A page of a bucket's listing, as it stands in the index.</summary>
/// <param name="Rows">Objects by key, ascending.</param>
/// <param name="Prefixes">Common prefixes, ascending.</param>
/// <param name="More">There is more after <paramref name="Last"/>.</param>
/// <param name="Last">The last key or prefix on the page.</param>
internal sealed record RowPage(List<IndexEntry> Rows, List<string> Prefixes, bool More, string Last);

/// <summary>A page of a bucket's multipart uploads.</summary>
/// <param name="Uploads">Keys, ids and records, ascending.</param>
/// <param name="Prefixes">Common prefixes, ascending.</param>
/// <param name="More">There is more after <paramref name="Last"/>.</param>
/// <param name="Last">The last key and id on the page; a prefix has no id.</param>
internal sealed record UploadPage(
    List<(string Key, string Id, UploadRecord Record)> Uploads,
    List<string> Prefixes,
    bool More,
    (string Key, string Id) Last
);

/// <summary>Lists a bucket in key order (UTF-8 bytes) by merging the shards of one range after the
/// other.</summary>
internal sealed class BucketListing(Pool pool, BucketRecord bucket)
{
    private static readonly Comparer<ReadOnlyMemory<byte>> s_byName = Comparer<ReadOnlyMemory<byte>>.Create(
        static (one, other) => one.Span.SequenceCompareTo(other.Span)
    );
    private static readonly string[] s_objects = [IndexNames.Objects];
    private static readonly string[] s_versions = [IndexNames.Objects, IndexNames.AllVersions];
    private static readonly string[] s_uploads = [IndexNames.Uploads];

    /// <summary>Lists objects.</summary>
    /// <param name="prefix">What keys begin with.</param>
    /// <param name="delimiter">Rolls up keys that have it after the prefix; or empty.</param>
    /// <param name="after">The key or common prefix that the page before ended with; or empty.</param>
    /// <param name="limit">The most objects and common prefixes wanted.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="StaleBucketException">The bucket is gone.</exception>
    internal ValueTask<ListingPage> ListAsync(
        string prefix,
        string delimiter,
        string after,
        int limit,
        CancellationToken cancellation
    )
    {
        byte[] start = after.Length == 0 ? [] : StartOf(prefix, delimiter, after) ?? [.. Bytes(after), 0];
        return ListAsync(s_objects, prefix, delimiter, start, limit, cancellation);
    }

    /// <summary>Lists objects as they stand in the index: see the other overload.</summary>
    /// <returns>Names are keys.</returns>
    internal async ValueTask<RowPage> ListRowsAsync(
        string prefix,
        string delimiter,
        string after,
        int limit,
        CancellationToken cancellation
    )
    {
        var rows = new List<IndexEntry>(limit);
        var prefixes = new List<string>();
        bool endsWithPrefix = false;
        byte[] start = after.Length == 0 ? [] : StartOf(prefix, delimiter, after) ?? [.. Bytes(after), 0];
        bool more = await WalkAsync(s_objects, prefix, start, limit, TakeRow, cancellation);
        return new RowPage(
            rows,
            prefixes,
            more,
            endsWithPrefix ? prefixes[^1]
                : rows.Count > 0 ? Encoding.UTF8.GetString(rows[^1].Name.Span)
                : ""
        );

        byte[]? TakeRow(IndexEntry entry)
        {
            string? common =
                delimiter.Length == 0
                    ? null
                    : CommonPrefix(Encoding.UTF8.GetString(entry.Name.Span), prefix, delimiter);
            endsWithPrefix = common is not null;
            if (common is null)
            {
                rows.Add(entry);
                return null;
            }

            prefixes.Add(common);
            return Beyond(common);
        }
    }

    /// <summary>Lists all versions and delete markers.</summary>
    /// <param name="prefix">What keys begin with.</param>
    /// <param name="delimiter">Rolls up keys that have it after the prefix; or empty.</param>
    /// <param name="after">The key or common prefix that the page before ended with; or empty.</param>
    /// <param name="place">The place of the version that it ended with, or empty for the key's last one.</param>
    /// <param name="limit">The most versions and common prefixes wanted.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="StaleBucketException">The bucket is gone.</exception>
    internal ValueTask<ListingPage> ListVersionsAsync(
        string prefix,
        string delimiter,
        string after,
        string place,
        int limit,
        CancellationToken cancellation
    )
    {
        byte[] start =
            after.Length == 0
                ? []
                : StartOf(prefix, delimiter, after)
                    ?? (place.Length == 0 ? AfterVersions(after) : [.. Bytes($"{after}\0{place}"), 0]);
        return ListAsync(s_versions, prefix, delimiter, start, limit, cancellation);
    }

    /// <summary>Lists multipart uploads by key and id.</summary>
    /// <param name="prefix">What keys begin with.</param>
    /// <param name="delimiter">Rolls up keys that have it after the prefix; or empty.</param>
    /// <param name="after">Where the page before ended; without an id all uploads of the key are left out.</param>
    /// <param name="limit">The most uploads and common prefixes wanted.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="StaleBucketException">The bucket is gone.</exception>
    internal async ValueTask<UploadPage> ListUploadsAsync(
        string prefix,
        string delimiter,
        (string Key, string Id) after,
        int limit,
        CancellationToken cancellation
    )
    {
        var uploads = new List<(string, string, UploadRecord)>();
        var prefixes = new List<string>();
        (string Key, string Id) last = ("", "");
        byte[] start =
            after.Key.Length == 0 ? []
            : after.Id.Length > 0 ? [.. Bytes($"{after.Key}\0{after.Id}"), 0]
            : StartOf(prefix, delimiter, after.Key) ?? AfterVersions(after.Key);
        bool more = await WalkAsync(s_uploads, prefix, start, limit, TakeUpload, cancellation);
        return new UploadPage(uploads, prefixes, more, last);

        byte[]? TakeUpload(IndexEntry entry)
        {
            (string key, string id) = Split(entry.Name.Span);
            if (CommonPrefix(key, prefix, delimiter) is { } common)
            {
                prefixes.Add(common);
                last = (common, "");
                return Beyond(common);
            }

            uploads.Add((key, id, Json.Read(entry.Value.Span, RecordContext.Default.UploadRecord)));
            last = (key, id);
            return null;
        }
    }

    private async ValueTask<ListingPage> ListAsync(
        string[] kinds,
        string prefix,
        string delimiter,
        byte[] start,
        int limit,
        CancellationToken cancellation
    )
    {
        var objects = new List<(string, ObjectEntry)>();
        var prefixes = new List<string>();
        string last = "";
        bool more = await WalkAsync(kinds, prefix, start, limit, TakeObject, cancellation);
        return new ListingPage(objects, prefixes, more, last);

        byte[]? TakeObject(IndexEntry entry)
        {
            string key = Split(entry.Name.Span).Key;
            if (CommonPrefix(key, prefix, delimiter) is { } common)
            {
                prefixes.Add(common);
                last = common;
                return Beyond(common);
            }

            ObjectEntry found = Json.Read(entry.Value.Span, RecordContext.Default.ObjectEntry);
            objects.Add((key, entry.Kind == 'o' ? found with { IsLatest = true } : found));
            last = key;
            return null;
        }
    }

    // Hands out entries in order. What takes them may return a name: entries before it are passed over. True if there
    // are more than wanted.
    private async ValueTask<bool> WalkAsync(
        string[] kinds,
        string prefix,
        byte[] start,
        int limit,
        Func<IndexEntry, byte[]?> take,
        CancellationToken cancellation
    )
    {
        if (limit == 0)
        {
            return false;
        }

        byte[] prefixBytes = Bytes(prefix);
        byte[] from = start.AsSpan().SequenceCompareTo(prefixBytes) > 0 ? start : prefixBytes;
        int left = limit;
        while (true)
        {
            IndexLayout layout = bucket.Layout;
            int at = layout.IndexOf(from);
            byte[]? end = layout.EndOf(at);
            if (await TryOpenAsync(layout.Ranges[at], kinds, prefixBytes, from, left, cancellation) is not { } queue)
            {
                continue;
            }

            // The shards may have told that their range was cut: the keys behind it would be passed over.
            if (bucket.Layout is var now && !now.EndOf(now.IndexOf(layout.Ranges[at].From)).AsSpan().SequenceEqual(end))
            {
                continue;
            }

            while (queue.TryPeek(out ShardCursor? cursor, out _))
            {
                if (left-- == 0)
                {
                    return true;
                }

                if (take(cursor.Entry) is { } next)
                {
                    if (end is not null && next.AsSpan().SequenceCompareTo(end) >= 0)
                    {
                        end = next; // the ranges in between hold nothing but this common prefix
                        break;
                    }

                    Enqueue(queue, await SkipAsync(queue, next, cancellation));
                }
                else if (cursor.TryAdvance())
                {
                    if (cursor.HasEntry)
                    {
                        queue.DequeueEnqueue(cursor, cursor.Entry.Name);
                    }
                    else
                    {
                        queue.Dequeue();
                    }
                }
                else if (left == 0)
                {
                    return true;
                }
                else
                {
                    queue.Dequeue();
                    await cursor.ReadOnAsync(cancellation);
                    Enqueue(queue, [cursor]);
                }
            }

            if (end is null || !end.AsSpan().StartsWith(prefixBytes))
            {
                return false;
            }

            from = end;
        }
    }

    // Reads the first entries of each shard of a range. Null if other ranges have taken its place.
    private async ValueTask<PriorityQueue<ShardCursor, ReadOnlyMemory<byte>>?> TryOpenAsync(
        IndexRange range,
        string[] kinds,
        byte[] prefix,
        byte[] from,
        int limit,
        CancellationToken cancellation
    )
    {
        var shards = new BucketShards(pool);
        int pageSize = PageSize(Math.Max(1, limit), range.Shards);
        ShardCursor[] cursors =
        [
            .. Enumerable
                .Range(0, range.Shards)
                .Select(shard => new ShardCursor(shards, bucket, range.Generation, shard, kinds, prefix, pageSize)),
        ];
        try
        {
            await Task.WhenAll(cursors.Select(cursor => cursor.ReadAsync(from, cancellation)));
        }
        catch (StaleBucketException) when (!bucket.Layout.Has(range.Generation))
        {
            return null;
        }

        var queue = new PriorityQueue<ShardCursor, ReadOnlyMemory<byte>>(range.Shards, s_byName);
        Enqueue(queue, cursors);
        return queue;
    }

    private static async ValueTask<List<ShardCursor>> SkipAsync(
        PriorityQueue<ShardCursor, ReadOnlyMemory<byte>> queue,
        byte[] next,
        CancellationToken cancellation
    )
    {
        var moved = new List<ShardCursor>();
        var reads = new List<Task>();
        while (
            queue.TryPeek(out ShardCursor? behind, out ReadOnlyMemory<byte> name)
            && name.Span.SequenceCompareTo(next) < 0
        )
        {
            moved.Add(queue.Dequeue());
            if (!behind.TrySeek(next))
            {
                reads.Add(behind.SkipAsync(next, cancellation));
            }
        }

        await Task.WhenAll(reads);
        return moved;
    }

    private static void Enqueue(
        PriorityQueue<ShardCursor, ReadOnlyMemory<byte>> queue,
        IReadOnlyList<ShardCursor> cursors
    )
    {
        foreach (ShardCursor cursor in cursors)
        {
            if (cursor.HasEntry)
            {
                queue.Enqueue(cursor, cursor.Entry.Name);
            }
        }
    }

    // Keys are spread by chance: so many that hardly ever a shard has more of the page.
    private static int PageSize(int limit, int shards)
    {
        double share = (double)limit / shards;
        return (int)Math.Clamp(share + (3 * Math.Sqrt(share)) + 2, 2, Math.Min(limit + 1, 1000));
    }

    // A group of keys under a common prefix is named by that prefix; it was listed if its name is not above the marker.
    private static byte[]? StartOf(string prefix, string delimiter, string after) =>
        after.StartsWith(prefix, StringComparison.Ordinal) && CommonPrefix(after, prefix, delimiter) is { } common
            ? Beyond(common)
            : null;

    private static string? CommonPrefix(string key, string prefix, string delimiter)
    {
        if (delimiter.Length == 0)
        {
            return null;
        }

        int at = key.IndexOf(delimiter, Math.Min(prefix.Length, key.Length), StringComparison.Ordinal);
        return at < 0 ? null : key[..(at + delimiter.Length)];
    }

    // Names are keys, or a key, a NUL, and what tells its versions or uploads apart.
    private static (string Key, string Id) Split(ReadOnlySpan<byte> name)
    {
        int end = name.IndexOf((byte)0);
        return end < 0
            ? (Encoding.UTF8.GetString(name), "")
            : (Encoding.UTF8.GetString(name[..end]), Encoding.UTF8.GetString(name[(end + 1)..]));
    }

    // 0xFF occurs in no UTF-8 text, so this sorts after every key with the prefix.
    private static byte[] Beyond(string common) => [.. Bytes(common), 0xFF];

    private static byte[] AfterVersions(string key) => Beyond(key + "\0");

    private static byte[] Bytes(string text) => Encoding.UTF8.GetBytes(text);
}
