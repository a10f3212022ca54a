using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.Client;
using Storage.Messaging;
using Storage.S3.Tests.Kit;
using Storage.Tests.Kit.Client;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>A gateway freezes in a request, its client goes on at another one, and the first gateway wakes.</summary>
public sealed class LateWriteTests
{
    private const string Versioning =
        "<VersioningConfiguration xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"><Status>Enabled</Status>"
        + "</VersioningConfiguration>";

    public static IEnumerable<object[]> Cases { get; } =
    [
        .. from request in (string[])["put", "small put", "delete", "completion"]
        from keepsVersions in (bool[])[false, true]
        from hangsUp in (bool[])[false, true]
        select new object[] { request, keepsVersions, hangsUp },
    ];

    // A client that still waits has a request under way, which may come last. Then it has to be told so.
    [Theory]
    [MemberData(nameof(Cases))]
    public async Task ALateWriteReplacesANewerOneOnlyIfItsClientStillWaits(
        string kind,
        bool keepsVersions,
        bool hangsUp
    )
    {
        for (int step = 1, seen = 1; seen >= step; step++)
        {
            S3World world = await S3World.CreateAsync(kind == "small put" ? 100 : -1);
            RawClient other = At(world, world.Cluster);
            await other.DoAsync("PUT /box");
            await (keepsVersions ? other.DoAsync("PUT /box?versioning=", Versioning) : Task.CompletedTask);
            await other.DoAsync("PUT /box/key", "first");
            (string request, string body) = kind switch
            {
                "delete" => ("DELETE /box/key", ""),
                "completion" => await UploadAsync(other),
                _ => ("PUT /box/key", "late"),
            };

            using var hangUp = new CancellationTokenSource();
            seen = 0;
            var frozen = new FrozenClient(world.Cluster, async () =>
            {
                if (++seen == step)
                {
                    await (hangsUp ? hangUp.CancelAsync() : Task.CompletedTask);
                    await other.DoAsync("PUT /box/key", "newer");
                }
            });
            RawClient late = At(world, frozen) with { Prepare = context => context.RequestAborted = hangUp.Token };
            int status = await late.StatusAsync(request, body);
            await world.CollectAllAsync();

            WireAnswer now = await At(world, world.Cluster).SendAsync("GET /box/key");
            string found = now.Status == 404 ? "nothing" : now.Text;
            string own = kind == "delete" ? "nothing" : "late";
            string[] explained =
                seen < step ? [own]
                : hangsUp || status >= 300 ? ["newer"]
                : ["newer", own];
            Assert.True(explained.Contains(found), $"frozen at step {step}: {status}, and then {found}");
        }
    }

    // Its client has gone, but the gateway's machine was paused, and has heard neither that nor how long it took.
    [Theory]
    [InlineData("PUT", true)]
    [InlineData("PUT", false)]
    [InlineData("DELETE", true)]
    [InlineData("DELETE", false)]
    public async Task AWriteInAPausedMachineNeverReplacesANewerOne(string method, bool hearsTimeOnWaking)
    {
        S3World world = await S3World.CreateAsync();
        RawClient other = At(world, world.Cluster);
        await other.DoAsync("PUT /box");
        var clock = new Storage.Tests.Kit.Reactor.SteppedClock(TimeProvider.System);
        for (int step = 1, seen = 1; seen >= step; step++)
        {
            (clock.Ahead, seen) = (-TimeSpan.FromMinutes(1), 0);
            await At(world, world.Cluster, clock).DoAsync("PUT /box/key", "first");
            var paused = new FrozenClient(world.Cluster, async () =>
            {
                if (++seen == step)
                {
                    await other.DoAsync("PUT /box/key", "newer");
                    clock.Ahead = hearsTimeOnWaking ? default : clock.Ahead;
                }
            }) { Confirmed = () => clock.Ahead = default };

            int status = await At(world, paused, clock)
                .StatusAsync($"{method} /box/key", method == "PUT" ? "late" : "");

            Assert.True(seen >= step || status < 300, $"an undisturbed request has ended with {status}");
            Assert.True(seen < step || (await other.SendAsync("GET /box/key")).Text == "newer", $"at step {step}");
        }
    }

    [Fact]
    public async Task AnObjectThatIsDatedInTheFutureCanBeReplaced()
    {
        S3World world = await S3World.CreateAsync();
        var ahead = new Storage.Tests.Kit.Reactor.SteppedClock(TimeProvider.System) { Ahead = TimeSpan.FromMinutes(1) };
        RawClient right = At(world, world.Cluster);
        await right.DoAsync("PUT /box");
        await At(world, world.Cluster, ahead).DoAsync("PUT /box/key", "first");

        await right.DoAsync("PUT /box/key", "second");

        Assert.Equal("second", (await right.SendAsync("GET /box/key")).Text);
    }

    [Fact]
    public async Task AfterAFreezeTheWritesThatHaveWaitedAreCutOffOrRefused()
    {
        var clock = new SteppedClock();
        using var guard = new FreezeGuard(clock);
        var lifetime = new Lifetime();
        var underWay = new DefaultHttpContext { Request = { Method = "PUT" } };
        underWay.Features.Set<IHttpRequestLifetimeFeature>(lifetime);
        Task serving = guard.HandleAsync(underWay, _ => lifetime.Aborted.Task);
        clock.Pass((int)FreezeGuard.Freeze.TotalSeconds - 1);
        Assert.Equal(200, await StatusAsync("PUT"));
        Assert.False(serving.IsCompleted);

        clock.Pass((int)FreezeGuard.Freeze.TotalSeconds);
        Assert.Equal(
            (503, 503, 200),
            (await StatusAsync("PUT"), await StatusAsync("DELETE"), await StatusAsync("GET"))
        );
        await serving.WaitAsync(TimeSpan.FromMinutes(1));
        clock.Pass((int)FreezeGuard.Thaw.TotalSeconds);
        Assert.Equal(200, await StatusAsync("PUT"));

        async Task<int> StatusAsync(string method)
        {
            var context = new DefaultHttpContext { Request = { Method = method } };
            await guard.HandleAsync(context, _ => Task.CompletedTask);
            return context.Response.StatusCode;
        }
    }

    private static RawClient At(S3World world, IObjectClient client, TimeProvider? time = null) =>
        RawClient.Of(
            new S3Gateway(client, world.Options, time ?? TimeProvider.System, NullLogger.Instance),
            world.User
        );

    private static async Task<(string Request, string Body)> UploadAsync(RawClient client)
    {
        string id = RawClient.Find(await client.DoAsync("POST /box/key?uploads="), "UploadId");
        await client.DoAsync($"PUT /box/key?partNumber=1&uploadId={id}", "late");
        string tag = RawClient.Find(await client.DoAsync($"GET /box/key?uploadId={id}"), "ETag");
        return (
            $"POST /box/key?uploadId={id}",
            $"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{tag}</ETag></Part>"
                + "</CompleteMultipartUpload>"
        );
    }

    private sealed class Lifetime : IHttpRequestLifetimeFeature
    {
        public TaskCompletionSource Aborted { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public CancellationToken RequestAborted { get; set; }

        public void Abort() => Aborted.SetResult();
    }

    // The operation at which it freezes has been sent, so no cancellation holds that one back.
    private sealed class FrozenClient(IObjectClient inner, Func<Task> onItsWay) : PassingClient(inner)
    {
        public Action? Confirmed { get; init; }

        public override ValueTask<Cluster.ClusterMap> ConfirmMapAsync(CancellationToken cancellation = default)
        {
            Confirmed?.Invoke();
            return base.ConfirmMapAsync(cancellation);
        }

        public override async ValueTask<OperationResult> ExecuteAsync(
            long pool,
            string objectName,
            ObjectOperation operation,
            OperationContext context,
            CancellationToken cancellation = default
        )
        {
            cancellation.ThrowIfCancellationRequested();
            await onItsWay();
            return await Inner.ExecuteAsync(pool, objectName, operation, context, CancellationToken.None);
        }
    }
}
