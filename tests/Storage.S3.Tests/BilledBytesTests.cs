using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.S3.Metering;
using Storage.S3.Tests.Kit;
using Storage.S3.Users;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>Each stored byte is on its bucket's bill, and each billed byte was stored or sent.</summary>
public sealed class BilledBytesTests
{
    [Theory]
    [InlineData("GET /box/k", "", 1, 0, 1000)]
    [InlineData("GET /box/k", "Range: bytes=10-19", 1, 0, 10)]
    [InlineData("GET /box/k", "Range: bytes=5000-", 1, 0, 0)]
    [InlineData("GET /box/k", "If-None-Match: *", 1, 0, 0)]
    [InlineData("GET /box/k", "If-Match: other", 1, 0, 0)]
    [InlineData("GET /box/missing", "", 1, 0, 0)]
    [InlineData("HEAD /box/k", "", 1, 0, 0)]
    [InlineData("PUT /box/n", "", 1, 4, 0)]
    [InlineData("PUT /box/k", "If-None-Match: *", 1, 0, 0)]
    [InlineData("PUT /box/n", "Content-Length: 9", 1, 0, 0)]
    [InlineData("PUT /box/n", "Content-MD5: AAAAAAAAAAAAAAAAAAAAAA==", 1, 0, 0)]
    [InlineData("PUT /box/n", "x-amz-copy-source: box/k", 1, 0, 0)]
    public async Task TrafficIsWhatWasStoredOrSent(
        string request,
        string header,
        int requests,
        int bytesIn,
        int bytesOut
    )
    {
        AccountWorld world = await AccountWorld.CreateAsync();
        await world.Bob.DoAsync("PUT /box/k", new string('x', 1000));
        RawClient bob = world.Later(world.Bob);
        bool hasBody =
            request.StartsWith("PUT", StringComparison.Ordinal) && !header.Contains("copy", StringComparison.Ordinal);
        await bob.SendAsync(request, hasBody ? "body" : "", header.Length > 0 ? [header] : []);
        S3Activity bill = await BillAsync(world, bob.Gateway);
        Assert.Equal((requests, bytesIn, bytesOut), (bill.Reads + bill.Writes, bill.BytesIn, bill.BytesOut));
    }

    [Fact]
    public async Task ADownloadThatIsCutOffCostsWhatWasSent()
    {
        AccountWorld world = await AccountWorld.CreateAsync();
        await world.Bob.DoAsync("PUT /box/k", new string('x', 1 << 20), "x-amz-acl: public-read");
        using var hangUp = new CancellationTokenSource();
        using var connection = new LeavingClient(hangUp, 128 << 10);
        var context = new DefaultHttpContext { RequestAborted = hangUp.Token };
        IHttpRequestFeature request = context.Features.GetRequiredFeature<IHttpRequestFeature>();
        (request.Method, request.Path, request.RawTarget) = ("GET", "/box/k", "/box/k");
        request.Headers.Host = "s3.test";
        context.Response.Body = connection;
        S3Gateway gateway = world.NewGateway();
        await gateway.HandleAsync(context);

        Assert.Equal(128 << 10, connection.Length);
        Assert.Equal(connection.Length, (await BillAsync(world, gateway)).BytesOut);
    }

    [Fact]
    public async Task WhatAListenerWasSentIsBilled()
    {
        AccountWorld world = await AccountWorld.CreateAsync();
        RawClient bob = world.Bob;
        await (await BucketListener.StartAsync(bob)).DisposeAsync();
        Assert.Equal("{\"Records\":[]}\n".Length, (await BillAsync(world, bob.Gateway)).BytesOut);
    }

    [Fact]
    public async Task AStrangerCannotRaiseTheBillOfAPrivateBucket()
    {
        AccountWorld world = await AccountWorld.CreateAsync();
        RawClient stranger = world.Alice;
        Assert.Equal(403, await stranger.StatusAsync("GET /box/k"));
        Assert.Equal(400, await stranger.StatusAsync("GET /box/k?versionId=no%20version"));
        Assert.Equal(412, await stranger.StatusAsync("POST /box"));
        await stranger.DoAsync("POST /box?delete", "<Delete><Object><Key>k</Key></Object></Delete>");
        Assert.Equal(default, await BillAsync(world, stranger.Gateway));
    }

    [Fact]
    public async Task OldVersionsAndPartsOfOthersCountForTheOwnerUntilTheBucketIsRemoved()
    {
        AccountWorld world = await AccountWorld.CreateAsync();
        RawClient bob = world.Bob;
        await bob.DoAsync(
            "PUT /box?versioning",
            "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        );
        await bob.DoAsync("PUT /box?acl", "", "x-amz-grant-write: id=alice");
        string old = (await world.Alice.DoAsync("PUT /box/k", new string('x', 1016))).Header("x-amz-version-id");
        string marker = (await bob.DoAsync("DELETE /box/k")).Header("x-amz-version-id");
        (string upload, _) = await RepeatedRequestTests.BeginAsync(world.Alice, "/box/u");
        await world.Alice.DoAsync($"PUT {upload}&partNumber=1", "anew"); // the replaced part stays with its upload
        await world.ReplaceAliceAsync();
        Assert.Equal([new S3Usage("box", 2, 1024)], await world.Admin.CountAsync("bob", default));

        // The meter takes the mean of two counts: 1024 bytes for an hour, then half of that until the removal.
        await At(0).ReportOnceAsync(default);
        await At(60).ReportOnceAsync(default);
        await bob.DoAsync($"DELETE /box/k?versionId={old}");
        await bob.DoAsync($"DELETE /box/k?versionId={marker}");
        var operators = new OperatorBuckets(
            world.World.Cluster,
            new TestClock(TimeSpan.FromMinutes(90), 1),
            NullLogger.Instance
        );
        await operators.RemoveAsync(await operators.FindAsync("box", default), "", default);
        Assert.Equal(1.25, (await BillAsync(world, At(90))).GibHours * (1 << 20), tolerance: 0.05);

        S3Gateway At(int minutes) =>
            new(
                world.World.Cluster,
                world.World.Options,
                new TestClock(TimeSpan.FromMinutes(minutes), 1),
                NullLogger.Instance
            );
    }

    // What one gateway has counted for bob's bucket, also across the end of a month.
    private static async Task<S3Activity> BillAsync(AccountWorld world, S3Gateway gateway)
    {
        await gateway.ReportOnceAsync(default);
        S3Activity sum = default;
        for (int month = -1; month <= 1; month++)
        {
            DateOnly day = UsageBook.MonthOf(DateTimeOffset.UtcNow).AddMonths(month);
            sum = sum.Plus((await world.Admin.ReadActivityAsync("bob", day, default)).GetValueOrDefault("box"));
        }

        return sum;
    }

    private sealed class LeavingClient(CancellationTokenSource hangUp, int bytes) : MemoryStream
    {
        public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken)
        {
            if (Length < bytes)
            {
                return base.WriteAsync(buffer, cancellationToken);
            }

            hangUp.Cancel();
            return ValueTask.FromCanceled(hangUp.Token);
        }
    }
}
