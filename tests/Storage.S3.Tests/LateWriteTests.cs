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

    private static RawClient At(S3World world, IObjectClient client) =>
        RawClient.Of(new S3Gateway(client, world.Options, TimeProvider.System, NullLogger.Instance), world.User);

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
