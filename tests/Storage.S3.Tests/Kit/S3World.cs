using Amazon.Runtime;
using Amazon.S3;
using Amazon.S3.Model;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.Client;
using Storage.Cluster;
using Storage.S3;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Users;
using Storage.Tests.Kit.Client;

namespace Storage.S3.Tests.Kit;

/// <summary>A cluster in memory with a user and any number of gateways.</summary>
internal sealed class S3World
{
    /// <summary>The storage class that lies in a pool of its own.</summary>
    internal const string Cold = "GLACIER";

    internal MemoryObjectClient Cluster { get; } = new("s3.index", "s3.data", "cold");

    internal S3Options Options { get; private init; } = new() { ChunkBytes = 64 << 10, IndexShards = 3 };

    internal S3User User { get; private set; } = null!;

    /// <summary>Makes a cluster.</summary>
    /// <param name="smallObjectBytes">Up to how many bytes objects stand in the index; the data of others can be
    /// seen.</param>
    internal static async Task<S3World> CreateAsync(int smallObjectBytes = -1)
    {
        var world = new S3World();
        world = new S3World { Options = world.Options with { SmallObjectBytes = smallObjectBytes } };
        ClusterMap map = world.Cluster.Map!;
        var increment = new ClusterMapIncrement { Epoch = map.Epoch.Next };
        increment.Configuration["s3/s3_storage_classes"] = $"{Cold}=cold";
        world.Cluster.Map = map.Apply(increment);
        world.User = await world.Users().CreateAsync("tester", "", "", "", default);
        return world;
    }

    internal UserStore Users(IObjectClient? client = null) => new(client ?? Cluster, Options, Clock());

    /// <summary>A client of a new gateway, which remembers nothing.</summary>
    internal AmazonS3Client Gateway(IObjectClient? client = null, S3User? user = null) =>
        ClientOf(new S3Gateway(client ?? Cluster, Options, Clock(), NullLogger.Instance), user);

    internal AmazonS3Client ClientOf(S3Gateway gateway, S3User? user = null) =>
        new(
            new BasicAWSCredentials((user ?? User).Keys[0].AccessKey, (user ?? User).Keys[0].SecretKey),
            new AmazonS3Config
            {
                ServiceURL = "http://s3.test",
                ForcePathStyle = true,
                AuthenticationRegion = "us-east-1",
                MaxErrorRetry = 0,
                HttpClientFactory = new InProcessHandler.Factory(gateway),
            }
        );

    /// <summary>A collector's round, some time from now.</summary>
    internal ValueTask<long> CollectAsync(TimeSpan ahead, IObjectClient? client = null) =>
        new S3Gateway(client ?? Cluster, Options, Clock(ahead), NullLogger.Instance).CollectGarbageOnceAsync(default);

    /// <summary>Carries out lifecycle rules, some time from now.</summary>
    internal ValueTask RunLifecycleAsync(TimeSpan ahead, IObjectClient? client = null) =>
        new S3Gateway(client ?? Cluster, Options, Clock(ahead), NullLogger.Instance).RunLifecycleOnceAsync(default);

    /// <summary>Gives a bucket's index more shards.</summary>
    internal ValueTask<bool> ReshardAsync(string bucket, TimeSpan ahead, IObjectClient? client = null) =>
        new Resharder(
            new Pool(client ?? Cluster, Options.IndexPool),
            Options with
            {
                MostShardEntries = 1,
                UsualRangeShards = 64,
            },
            Clock(ahead)
        ).CheckAsync(bucket, default);

    /// <summary>Goes on until everything that can be due was.</summary>
    internal async Task CollectAllAsync()
    {
        for (int days = 0; days <= 40; days += 10)
        {
            await CollectAsync(TimeSpan.FromDays(days));
        }
    }

    /// <summary>Reads an object; null if there is none.</summary>
    internal static async Task<string?> ReadAsync(AmazonS3Client client, string bucket, string key)
    {
        try
        {
            using GetObjectResponse got = await client.GetObjectAsync(bucket, key);
            using var reader = new StreamReader(got.ResponseStream);
            return await reader.ReadToEndAsync();
        }
        catch (AmazonS3Exception error) when (error.ErrorCode is "NoSuchKey" or "NoSuchBucket")
        {
            return null;
        }
    }

    /// <summary>Uploads a part, and says what the upload's completion wants to know of it.</summary>
    internal static async Task<PartETag> PutPartAsync(
        AmazonS3Client client,
        string bucket,
        string key,
        string upload,
        int number,
        byte[] content
    )
    {
        UploadPartResponse part = await client.UploadPartAsync(
            new UploadPartRequest
            {
                BucketName = bucket,
                Key = key,
                UploadId = upload,
                PartNumber = number,
                InputStream = new MemoryStream(content),
            }
        );
        return new PartETag(number, part.ETag);
    }

    private static TestClock Clock(TimeSpan ahead = default) => new(ahead, 50);
}
