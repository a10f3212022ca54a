using System.Text;
using Storage.Cluster;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.Tests.Kit.Client;
using Xunit;

namespace Storage.S3.Tests.Kit;

/// <summary>Checks a cluster of S3 gateways at rest, after all garbage was collected.</summary>
internal static class LeakCheck
{
    private const long IndexPool = 1;
    private const long DataPool = 2;

    /// <summary>Checks that every object of both pools is one that a user, a key, a bucket or an object in a bucket
    /// needs, and that none is missing.</summary>
    internal static void Run(MemoryObjectClient cluster)
    {
        var index = new List<string>();
        var data = new List<(long Pool, string Name)>();
        foreach (string name in cluster.Names(IndexPool))
        {
            if (name is WorkLists.ObjectName or Incarnations.ObjectName)
            {
                index.Add(name); // both outlast what they name
            }
            else if (name.StartsWith("user.", StringComparison.Ordinal))
            {
                index.Add(name);
                index.AddRange(cluster.Names(IndexPool).Where(other => other == "quota." + name["user.".Length..]));
                index.AddRange(
                    Json.Read(DataOf(cluster, name), RecordContext.Default.S3User)
                        .Keys.Select(key => "key." + key.AccessKey)
                );
                foreach (byte[] key in cluster.Find(IndexPool, name)!.Omap.Keys)
                {
                    Assert.NotNull(cluster.Find(IndexPool, "bucket." + Encoding.UTF8.GetString(key)[2..]));
                }
            }
            else if (name.StartsWith("bucket.", StringComparison.Ordinal))
            {
                index.Add(name);
                BucketRecord bucket = Json.Read(DataOf(cluster, name), RecordContext.Default.BucketRecord);
                foreach (string shard in bucket.Layout.AllShards)
                {
                    index.Add(shard);
                    data.AddRange(ChunksOf(cluster, bucket, shard));
                    CheckCounters(cluster, bucket, shard);
                }
            }
        }

        if (cluster.Map!.Level >= FormatLevel.S3SecondPlaces)
        {
            index.AddRange([.. index.Where(BucketObjects.IsRecord).Select(RecordPlace.SecondNameOf)]);
        }

        Assert.Equal(index.Order(StringComparer.Ordinal), cluster.Names(IndexPool));
        foreach (PoolInfo pool in cluster.Map!.Pools.Where(pool => pool.Id != IndexPool))
        {
            Assert.Equal(
                data.Where(one => one.Pool == pool.Id).Select(one => one.Name).Order(StringComparer.Ordinal),
                cluster.Names(pool.Id)
            );
        }
    }

    private static void CheckCounters(MemoryObjectClient cluster, BucketRecord bucket, string shard)
    {
        var omap = cluster.Find(IndexPool, shard)!.Omap;
        long[] sizes =
        [
            .. omap.Where(entry => (char)entry.Key[0] is 'o' or 'v')
                .Select(entry => Json.Read(entry.Value, RecordContext.Default.ObjectEntry).Size),
        ];
        if (bucket.Settings.IsCounted)
        {
            byte[] counters = omap.GetValueOrDefault("t:"u8.ToArray(), new byte[16]);
            Assert.Equal(
                (sizes.Length, sizes.Sum()),
                (BitConverter.ToInt64(counters), BitConverter.ToInt64(counters, 8))
            );
        }
    }

    private static IEnumerable<(long Pool, string Name)> ChunksOf(
        MemoryObjectClient cluster,
        BucketRecord bucket,
        string shard
    )
    {
        MemoryObject entries = cluster.Find(IndexPool, shard)
            ?? throw new InvalidOperationException($"{shard} is missing");
        var manifests = new Dictionary<string, ObjectEntry>();
        foreach ((byte[] key, byte[] value) in entries.Omap.Where(entry => (char)entry.Key[0] is 'o' or 'v'))
        {
            ObjectEntry entry = Json.Read(value, RecordContext.Default.ObjectEntry);
            if (entry.Apart || entry.IsSmall)
            {
                string name = Encoding.UTF8.GetString(key)[2..].Split('\0')[0];
                manifests.Add(Encoding.UTF8.GetString(IndexNames.Manifest(name, entry)), entry);
            }
        }

        Assert.Equal(
            manifests.Keys.Order(StringComparer.Ordinal),
            entries.Omap.Keys.Where(key => key[0] == 'm').Select(Encoding.UTF8.GetString).Order(StringComparer.Ordinal)
        );
        foreach ((byte[] key, byte[] value) in entries.Omap)
        {
            Assert.Contains((char)key[0], "omnvt"); // no garbage, no notes, and no unfinished upload
            Segment[] segments = (char)key[0] switch
            {
                'm' when manifests[Encoding.UTF8.GetString(key)].IsSmall => [],
                'm' => Json.Read(value, RecordContext.Default.Manifest).Segments,
                'n' or 't' => [],
                _ => Json.Read(value, RecordContext.Default.ObjectEntry).Segments,
            };
            foreach (Segment segment in segments)
            {
                for (long chunk = 0; chunk < segment.Chunks; chunk++)
                {
                    yield return (
                        segment.Pool == 0 ? DataPool : segment.Pool,
                        Chunks.Name(bucket.Id, segment.Id, chunk)
                    );
                }
            }
        }
    }

    private static byte[] DataOf(MemoryObjectClient cluster, string name)
    {
        MemoryObject found = cluster.Find(IndexPool, name)!;
        var data = new byte[found.Size];
        found.Read(0, data);
        return data;
    }
}
