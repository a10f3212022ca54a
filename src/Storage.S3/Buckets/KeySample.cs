using Storage.S3.Backend;
using Storage.Wire;

namespace Storage.S3.Buckets;

/// <summary>A key in UTF-8, and when one of its versions or uploads was written, in Unix milliseconds.</summary>
internal readonly record struct WrittenKey(byte[] Key, long Written);

/// <summary>
/// Tells how the keys of a range lie, and where they grow. It has the keys of one shard, and those of the other shards
/// that follow them, so its last key is the range's largest. Where many of the newest keys stand side by side, keys
/// ascend. The times only guide the choice of boundaries: with wrong ones a range is copied that need not be.
/// </summary>
internal sealed class KeySample
{
    private const int PageSize = 1000;

    // One key in eight counts as new. Keys in random order have eight new ones in a row once in 16 million.
    private const int NewShare = 8;
    private const int ShortestRun = 8;

    private readonly WrittenKey[] _keys; // ascending; a key occurs once for each version

    internal KeySample(IEnumerable<WrittenKey> keys)
    {
        _keys = [.. keys];
        Array.Sort(_keys, static (one, other) => one.Key.AsSpan().SequenceCompareTo(other.Key));
    }

    /// <summary>The range's largest key if new keys keep coming behind it; else null.</summary>
    internal byte[]? AscendingEnd =>
        RunsOfNewKeys() is [.., var last] && last.End == _keys.Length ? _keys[^1].Key : null;

    private int NewKeys => Math.Max(2, _keys.Length / NewShare);

    /// <summary>Reads the key of each object and version of a shard.</summary>
    /// <param name="pool">The pool of indexes.</param>
    /// <param name="shard">The shard.</param>
    /// <param name="most">It stops soon after so many.</param>
    /// <param name="cancellation">Gives up.</param>
    internal static async ValueTask<List<WrittenKey>> ReadAsync(
        Pool pool,
        string shard,
        long most,
        CancellationToken cancellation
    )
    {
        var keys = new List<WrittenKey>();
        foreach (string kind in ShardCounters.Kinds)
        {
            await foreach ((byte[] name, byte[] value) in pool.EnumerateOmapAsync(shard, kind, PageSize, cancellation))
            {
                keys.Add(Of(name, value));
                if (keys.Count >= most && keys.Count % PageSize == 0)
                {
                    return keys;
                }
            }
        }

        return keys;
    }

    /// <summary>Reads the keys above one key that have an object, a version or an upload in some shards.</summary>
    internal static async ValueTask<List<WrittenKey>> ReadAboveAsync(
        Pool pool,
        string[] shards,
        byte[] key,
        CancellationToken cancellation
    )
    {
        string[] kinds = [.. ShardCounters.Kinds, IndexNames.Uploads];
        List<WrittenKey>[] found = await Task.WhenAll(
            shards.SelectMany(shard => kinds.Select(kind => ReadKindAsync(shard, [(byte)kind[0], (byte)kind[1]])))
        );
        return [.. found.SelectMany(keys => keys)];

        async Task<List<WrittenKey>> ReadKindAsync(string shard, byte[] kind)
        {
            // The names of the key's own versions and uploads go on with a NUL, which no key has.
            byte[] from = [.. kind, .. key, 1];
            var keys = new List<WrittenKey>();
            while (await pool.ListOmapAsync(shard, from, kind, PageSize, cancellation) is { } page)
            {
                keys.AddRange(page.Entries.Select(entry => Of(entry.Key, entry.Value)));
                if (!page.More)
                {
                    break;
                }

                from = page.NextKey();
            }

            return keys;
        }
    }

    /// <summary>The largest of a key and some others.</summary>
    internal static byte[] LargestOf(byte[] key, List<WrittenKey> others) =>
        others.Aggregate(key, (largest, one) => one.Key.AsSpan().SequenceCompareTo(largest) > 0 ? one.Key : largest);

    /// <summary>Boundaries that divide the keys into equal parts, and one behind each place where keys ascend. Later
    /// keys of such a place are then the largest of their range.</summary>
    /// <param name="parts">The number of equal parts.</param>
    /// <param name="marksPlaces">False for the equal parts alone.</param>
    /// <returns>In ascending order. Each is the shortest beginning of a key that is above the key before it.</returns>
    internal IEnumerable<byte[]> BoundariesOf(int parts, bool marksPlaces)
    {
        // The range of a place with fewer of the new keys would be so small that it is merged again.
        var positions = new SortedSet<int>(
            RunsOfNewKeys().Where(run => marksPlaces && run.End - run.Start >= NewKeys / 8).Select(EndOfFolder)
        );
        for (int part = 1, at = 0; part < parts; part++)
        {
            at = Math.Max(at + 1, (int)((long)_keys.Length * part / parts));
            while (at < _keys.Length && !BeginsKey(at))
            {
                at++;
            }

            positions.Add(at);
        }

        return positions.Where(BeginsKey).Select(at => _keys[at].Key[..(SharedBytesAt(at) + 1)]);
    }

    private static WrittenKey Of(byte[] name, byte[] value)
    {
        byte[] key = IndexNames.KeyOf(name).ToArray();
        try
        {
            return new WrittenKey(
                key,
                name[0] == IndexNames.Uploads[0]
                    ? Json.Read(value, RecordContext.Default.UploadRecord).CreatedUnixMilliseconds
                    : ObjectFacts.Read(value).ModifiedUnixMilliseconds
            );
        }
        catch (MalformedDataException)
        {
            // Requests for its key report the damage. It must not keep a whole bucket from being resharded.
            return new WrittenKey(key, 0);
        }
    }

    // Positions [Start, End) of keys that all have a new version.
    private List<(int Start, int End)> RunsOfNewKeys()
    {
        long old = _keys.Select(one => one.Written).OrderDescending().Skip(NewKeys).FirstOrDefault(long.MaxValue);
        var runs = new List<(int, int)>();
        for (int at = 0, start = 0, length = 0; at <= _keys.Length; )
        {
            // All versions of a key count as one.
            int next = at + 1;
            while (next < _keys.Length && !BeginsKey(next))
            {
                next++;
            }

            if (at < _keys.Length && Array.FindIndex(_keys, at, next - at, one => one.Written > old) >= 0)
            {
                length++;
            }
            else
            {
                if (length >= Math.Clamp(NewKeys / 2, 2, ShortestRun))
                {
                    runs.Add((start, at));
                }

                (start, length) = (next, 0);
            }

            at = next;
        }

        return runs;
    }

    // A run may go on into a few keys of the next folder that are rewritten all the time. Its own keys end where two
    // neighbours have the least in common.
    private int EndOfFolder((int Start, int End) run) =>
        Enumerable.Range(run.Start + 1, run.End - run.Start).Where(BeginsKey).Reverse().MinBy(SharedBytesAt);

    // All versions of a key stay together.
    private bool BeginsKey(int at) => at < _keys.Length && !_keys[at].Key.AsSpan().SequenceEqual(_keys[at - 1].Key);

    private int SharedBytesAt(int at) => _keys[at].Key.AsSpan().CommonPrefixLength(_keys[at - 1].Key);
}
