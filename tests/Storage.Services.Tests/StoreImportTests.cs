using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.Block;
using Storage.Contracts;
using Storage.S3;
using Storage.S3Client;
using Storage.S3Client.Credentials;
using Storage.Tests.Kit.Client;
using Storage.Volumes;
using Xunit;

namespace Storage.Services.Tests;

/// <summary>The import of all buckets of a store, which is a gateway on a cluster in memory.</summary>
public sealed class StoreImportTests
{
    [Fact]
    [Trait("Length", "long")]
    public async Task AllBucketsAreListedFirstAndThoseThatFailOrAppearAreNamed()
    {
        var old = new MemoryObjectClient("s3.index", "s3.data");
        (ClusterServices there, ClusterServices here) = (ServicesOf(old), ServicesOf(new("s3.index", "s3.data")));
        var options = new S3Options { Listen = new("127.0.0.1", 0) };
        await using WebApplication server = S3Server.Build(
            new S3Gateway(old, options, TimeProvider.System, NullLogger.Instance),
            options,
            _ => { }
        );
        await server.StartAsync();
        S3UserInfo user = await there.S3Users.CreateAsync(new() { Id = "alice" }, Caller.Self, default);
        var keys = new StoreKeys(user.AccessKey, user.SecretKey);
        using HttpMessageInvoker http = StoreClient.NewConnections(usesProxy: false, System.Text.Encoding.UTF8);
        await Task.WhenAll(FillAsync("first"), FillAsync("second"), FillAsync("taken"));
        await here.S3Users.CreateAsync(new() { Id = "alice" }, Caller.Self, default);
        await here.S3Users.CreateAsync(new() { Id = "bob" }, Caller.Self, default);
        await here.Buckets.CreateAsync(new() { Bucket = "taken", Owner = "bob" }, Caller.Self, default);

        List<string> course = [];
        var request = new ImportBucketsRequest(server.Urls.First(), [], keys, "us-east-1")
        {
            User = "alice",
            Notice = (_, text) => course.Add(text.Split(',')[0]),
        };
        await foreach (BucketImport result in here.BucketImports.ImportAsync(request, Caller.Self, default))
        {
            course.Add($"{result.Bucket} {result.Complete} {result.ObjectsHere}");
            if (result.Bucket == "first")
            {
                await FillAsync("late");
            }
        }

        Assert.Equal(
            ["taken False 0", "1 of 3 buckets are not listed in full", "first True 1", "second True 1", "late False 0"],
            course
        );
        Assert.Equal(
            ["first", "late", "second"],
            await here
                .BucketImports.ImportAsync(request, Caller.Self, default)
                .Where(result => result.Complete)
                .Select(result => result.Bucket)
                .Order()
                .ToListAsync()
        );

        // A finished bucket that was removed here stays away, until a whole run has succeeded.
        await there.Buckets.CreateAsync(new() { Bucket = "gone", Owner = "alice" }, Caller.Self, default);
        Assert.False(await RepeatAsync());
        await here.Buckets.RemoveAsync(new() { Bucket = "gone", MustExist = true }, Caller.Self, default);
        await here.Buckets.RemoveAsync(new() { Bucket = "taken" }, Caller.Self, default);
        Assert.True(await RepeatAsync());
        await Assert.ThrowsAsync<ServiceException>(() =>
            here.Buckets.RemoveAsync(new() { Bucket = "gone", MustExist = true }, Caller.Self, default)
        );
        Assert.True(await RepeatAsync());
        await here.Buckets.RemoveAsync(new() { Bucket = "gone", MustExist = true }, Caller.Self, default);

        async Task<bool> RepeatAsync()
        {
            List<BucketImport> all = await here.BucketImports.ImportAsync(request, Caller.Self, default).ToListAsync();
            return all.TrueForAll(one => one.Complete);
        }

        async Task FillAsync(string bucket)
        {
            var address = new BucketAddress(new Uri(server.Urls.First()), bucket, "us-east-1");
            var client = new StoreClient(http, address, keys, RetryPolicy.Brief, TimeProvider.System);
            await client.SendAsync(new(HttpMethod.Put, ""), default);
            await client.SendAsync(new(HttpMethod.Put, "key") { Body = [1, 2, 3] }, default);
        }
    }

    private static ClusterServices ServicesOf(MemoryObjectClient cluster) =>
        new(
            new ServiceContext
            {
                Store = new VolumeStore(cluster, TimeProvider.System, new Random(1), null!),
                SharedClient = cluster,
                Admin = () => throw new InvalidOperationException("this cluster has no admin API"),
                Name = "test",
            }
        );
}
