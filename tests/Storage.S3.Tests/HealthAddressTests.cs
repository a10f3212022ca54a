using System.Diagnostics;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Tests.Kit;
using Storage.Tests.Kit.Client;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>What load balancers and MinIO's tools are told.</summary>
public sealed class HealthAddressTests
{
    private readonly MemoryObjectClient _cluster = new() { Map = TestMaps.Create(3, "s3.index") };

    [Theory]
    [InlineData("/_health")]
    [InlineData("/minio/health")]
    public async Task AGatewayThatIsCutOffOrFencedLivesAndIsNotReady(string path)
    {
        RawClient balancer = NewGateway(speed: 20);
        await UntilAsync(200);
        var link = new TaskCompletionSource();
        _cluster.Gate = (_, _, _) => link.Task;
        await UntilAsync(503);
        Assert.Equal(503, await balancer.StatusAsync($"GET {path}/cluster"));
        await balancer.DoAsync($"HEAD {path}/live");
        link.SetResult();
        await UntilAsync(200);
        _cluster.Fault = (_, _, _) => ResultCode.Blocklisted;
        await UntilAsync(503);

        Task UntilAsync(int status) =>
            BucketSteps.UntilAsync(async () => await balancer.StatusAsync($"GET {path}/ready") == status);
    }

    [Fact]
    public async Task OnePgThatIsDownTakesNoGatewayOutOfService()
    {
        RawClient balancer = NewGateway(speed: 5);
        _cluster.Gate = (_, name, _) => name == "health.0" ? new TaskCompletionSource().Task : Task.CompletedTask;
        await BucketSteps.UntilAsync(async () => await balancer.StatusAsync("GET /_health/ready") == 200);
    }

    [Theory]
    [InlineData(2, false, 200, 200)]
    [InlineData(1, false, 503, 503)]
    [InlineData(3, true, 503, 200)]
    public async Task TheClusterIsReadyWhileAllItsPgsCanServe(int osds, bool isFull, int writes, int reads)
    {
        ClusterMap map = TestMaps.Create(osds, "s3.index");
        var increment = new ClusterMapIncrement { Epoch = map.Epoch.Next };
        increment.Pools.Add(map.FindPool("s3.index")! with { Size = 3, MinSize = 2, IsFull = isFull });
        _cluster.Map = map.Apply(increment);
        RawClient balancer = NewGateway();
        Assert.Equal(writes, await balancer.StatusAsync("GET /minio/health/cluster"));
        Assert.Equal(reads, await balancer.StatusAsync("GET /minio/health/cluster/read"));
        Assert.Equal(503, await balancer.StatusAsync("GET /minio/health/cluster?maintenance=true"));
    }

    [Fact]
    public async Task AFloodCostsOneReadASecond()
    {
        RawClient balancer = NewGateway();
        var watch = Stopwatch.StartNew();
        await Task.WhenAll(Enumerable.Range(0, 1000).Select(_ => balancer.DoAsync("GET /_health/ready")));
        Assert.InRange(_cluster.Operations, 1, 1 + (long)watch.Elapsed.TotalSeconds);
    }

    [Fact]
    public async Task AGatewayThatDrainsServesAndIsNotReady()
    {
        TwoAccounts accounts = await TwoAccounts.CreateAsync();
        await accounts.Anonymous.DoAsync("GET /_health/ready");
        await accounts.Owner.Gateway.DrainAsync(default);
        Assert.Equal(503, await accounts.Anonymous.StatusAsync("GET /_health/ready"));
        await accounts.PutAsync("k", "content");
    }

    [Fact]
    public async Task ObjectsWithTheSamePathsAreStillServed()
    {
        TwoAccounts accounts = await TwoAccounts.CreateAsync();
        (RawClient owner, RawClient anybody) = (accounts.Owner, accounts.Anonymous);
        await owner.DoAsync("PUT /minio");
        foreach (string path in (string[])["/minio/health/live", "/minio/admin/v3/info", "/box/_health/live"])
        {
            await owner.DoAsync("PUT " + path, "content", "x-amz-acl: public-read");
            Assert.Equal("content", (await owner.DoAsync("GET " + path)).Text);
            Assert.Equal("content", (await anybody.DoAsync("GET " + owner.Presign("GET", path))).Text);
        }

        Assert.Equal("content", (await (anybody with { Host = "box.s3.test" }).DoAsync("GET /_health/live")).Text);
        Assert.Equal("ok\n", (await anybody.DoAsync("GET /minio/health/live")).Text);
        WireAnswer admin = await owner.SendAsync("GET /minio/admin/v3/info", "", "User-Agent: MinIO madmin-go/3.0");
        Assert.Equal(501, admin.Status);
        Assert.Contains("storage status", admin.Text, StringComparison.Ordinal);
    }

    private RawClient NewGateway(int speed = 1) =>
        new(new S3Gateway(_cluster, new S3Options(), new TestClock(default, speed), NullLogger.Instance));
}
