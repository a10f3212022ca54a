using System.Globalization;
using Storage.Coding;

namespace Storage.S3.Buckets;

/// <summary>The keys of a bucket from one key up to the next range's first, and the shards that hold them.</summary>
/// <param name="From">No key of the range is below these bytes; empty for the first range.</param>
/// <param name="Generation">Names its shards. It occurs once in a bucket. Its keys never change, except that a cut
/// takes away an empty end.</param>
/// <param name="Shards">Over how many shards its keys are spread, by CRC-32C.</param>
internal sealed record IndexRange(byte[] From, int Generation, int Shards);

/// <summary>
/// Which shard of a bucket's index holds which key. The keys are divided into ranges, and the keys of each range are
/// spread over its shards. So writers of neighbouring keys use many OSDs, and a page of a listing reads the shards of
/// one range only, however large the bucket is.
/// </summary>
/// <param name="bucketId">The bucket's id.</param>
/// <param name="ranges">At least one range, in ascending order.</param>
internal readonly struct IndexLayout(string bucketId, IndexRange[] ranges)
{
    /// <summary>What the names of shards begin with.</summary>
    internal const string Prefix = Cluster.BucketObjects.ShardPrefix;

    internal IndexRange[] Ranges => ranges;

    /// <summary>The shard that stands for the whole bucket where gateways take turns.</summary>
    internal string FirstShard => ShardName(bucketId, ranges[0].Generation, 0);

    internal string[] AllShards => ShardsOf(ranges);

    /// <summary>Rises with each change of the ranges.</summary>
    internal int NewestGeneration => ranges.Max(range => range.Generation);

    internal static string ShardName(string bucketId, int generation, int number) =>
        generation == 0 ? $"{Prefix}{bucketId}.{number}" : $"{Prefix}{bucketId}.{number}.{generation}";

    /// <summary>The id of the bucket that a shard's name holds.</summary>
    internal static string BucketIdOf(string shard) => shard.Split('.')[1];

    /// <summary>The generation that a shard's name holds.</summary>
    internal static int GenerationOf(string shard) =>
        shard.AsSpan().Count('.') == 3
            ? int.Parse(shard.AsSpan(shard.LastIndexOf('.') + 1), CultureInfo.InvariantCulture)
            : 0;

    internal string[] ShardsOf(params IndexRange[] some)
    {
        string id = bucketId;
        return
        [
            .. some.SelectMany(range =>
                Enumerable.Range(0, range.Shards).Select(number => ShardName(id, range.Generation, number))
            ),
        ];
    }

    /// <summary>The shard of a key, which is given in UTF-8.</summary>
    internal string ShardOf(ReadOnlySpan<byte> key)
    {
        IndexRange range = ranges[IndexOf(key)];
        return ShardName(bucketId, range.Generation, (int)(Crc32C.Compute(key) % (uint)range.Shards));
    }

    /// <summary>The position of the range that holds a key, or a place between two keys.</summary>
    internal int IndexOf(ReadOnlySpan<byte> key)
    {
        int low = 0;
        for (int high = ranges.Length - 1; low < high; )
        {
            int middle = (low + high + 1) / 2;
            (low, high) = key.SequenceCompareTo(ranges[middle].From) >= 0 ? (middle, high) : (low, middle - 1);
        }

        return low;
    }

    /// <summary>The first key of the range behind the one at a position; null if that is the last.</summary>
    internal byte[]? EndOf(int at) => at + 1 < ranges.Length ? ranges[at + 1].From : null;

    /// <summary>Where a range can be cut behind its largest key.</summary>
    /// <returns>Null if no key would lie between that place and the next range.</returns>
    internal byte[]? CutBehind(byte[] largest)
    {
        byte[] boundary = [.. largest[..^1], (byte)(largest[^1] + 1)]; // no byte of UTF-8 is 0xFF
        return IndexOf(boundary) == IndexOf(largest) ? boundary : null;
    }

    internal bool Has(int generation) => Array.Exists(ranges, range => range.Generation == generation);

    internal bool Has(string shard) => Has(GenerationOf(shard));
}
