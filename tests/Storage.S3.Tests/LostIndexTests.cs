using Microsoft.Extensions.Logging.Abstractions;
using Storage.Client;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Protocol;
using Storage.S3.Tests.Kit;
using Storage.S3.Users;
using Storage.Tests.Kit.Client;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>A shard of a bucket's index is gone, or has gone back to an older version.</summary>
public sealed class LostIndexTests
{
    private const long DataPool = 2;
    private const string Versioning =
        "<VersioningConfiguration xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"><Status>Enabled</Status>"
        + "</VersioningConfiguration>";

    private S3World _world = null!;
    private BucketRecord _bucket = null!;
    private string _shard = "";
    private string[] _lost = [];
    private string[] _others = [];

    private RawClient Client => At(_world.Cluster);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task ItsKeysAnswerErrorsUntilTheLossIsAccepted(bool isOlder)
    {
        await BeginAsync();
        await Client.DoAsync($"PUT /box/{_lost[0]}", "early");
        Dictionary<string, MemoryObject> older = _world.Save();
        RawClient remembering = Client;
        await FillAsync(remembering, [.. _lost[1..], .. _others]);
        string key = _lost[1];
        string upload = RawClient.Find(await remembering.DoAsync($"POST /box/{key}?uploads="), "UploadId");
        await _world.LoseAsync(name => name == _shard, isOlder ? older : null);

        foreach (RawClient client in (RawClient[])[remembering, Client])
        {
            foreach (
                string request in (string[])
                    [
                        $"GET /box/{key}",
                        $"HEAD /box/{key}",
                        $"DELETE /box/{key}",
                        $"PUT /box/{key}",
                        $"GET /box/{key}?tagging=",
                        $"GET /box/{key}?versionId=null",
                        $"POST /box/{key}?uploads=",
                        $"GET /box/{key}?uploadId={upload}",
                        $"DELETE /box/{key}?uploadId={upload}",
                        "GET /box",
                        "GET /box?list-type=2",
                        "GET /box?versions=",
                        "GET /box?uploads=",
                        "DELETE /box",
                    ]
            )
            {
                Assert.Equal((request, 500), (request, await client.StatusAsync(request)));
            }

            Assert.Equal(500, await client.StatusAsync($"PUT /box/{key}", "new", "if-none-match: *"));
            Assert.Equal(500, await client.StatusAsync($"PUT /box/{_others[0]}", "", $"x-amz-copy-source: box/{key}"));
            Assert.Contains(
                "storage lost ls",
                (await client.SendAsync($"GET /box/{key}")).Text,
                StringComparison.Ordinal
            );
            await FillAsync(client, _others);
            Assert.Equal(_others[0], (await client.DoAsync($"GET /box/{_others[0]}")).Text);
        }

        // A change of the settings reaches all other shards, and does not make the lost one again.
        await Client.DoAsync("PUT /box?versioning=", Versioning);
        Assert.Equal(500, await Client.StatusAsync($"GET /box/{key}"));
        Assert.Equal(
            new IndexLoss("box", _shard, isOlder, new ShardKeys("", "", 3, 1, 1)),
            Assert.Single((await _world.Audit().RunAsync(default)).Losses)
        );

        Assert.False(await _world.Audit().AcceptAsync("other", default));
        Assert.True(await _world.Audit().AcceptAsync("box", default));
        Assert.Empty((await _world.Audit().RunAsync(default)).Losses);
        Assert.Equal(404, await remembering.StatusAsync($"GET /box/{key}"));
        Assert.Equal(isOlder ? 200 : 404, await Client.StatusAsync($"GET /box/{_lost[0]}"));
        await Client.DoAsync($"PUT /box/{key}", "again", "if-none-match: *");
        Assert.Equal(
            _others.Length + (isOlder ? 2 : 1),
            (await Client.DoAsync("GET /box")).Text.Split("<Key>").Length - 1
        );
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task NoBackgroundWorkActsOnIt(bool isOlder)
    {
        await BeginAsync();

        // The older version notes the data of an object as an upload that may have been abandoned.
        Dictionary<string, MemoryObject>? older = null;
        var watched = new WatchedClient(_world.Cluster)
        {
            Before = (name, _) =>
            {
                older ??= name.StartsWith("data.", StringComparison.Ordinal) ? _world.Save() : null;
                return Task.CompletedTask;
            },
        };
        await FillAsync(At(watched), [.. _lost, .. _others]);
        Assert.Contains(older![_shard].Omap.Keys, key => key[0] == 'g');
        await _world.LoseAsync(name => name == _shard, isOlder ? older : null);

        string[] data = _world.Cluster.Names(DataPool);
        await _world.CollectAllAsync();
        Assert.Equal(data, _world.Cluster.Names(DataPool));
        Assert.False(await _world.ReshardAsync("box", default));
        var buckets = new OperatorBuckets(_world.Cluster, TimeProvider.System, NullLogger.Instance);
        await Assert.ThrowsAsync<S3Exception>(() => buckets.CountAsync("box", default));
        await Assert.ThrowsAsync<IOException>(() => buckets.RecountAsync("box", null, default));
        await _world.StoreLifecycleAsync("box", "<Filter/><Expiration><Days>3650</Days></Expiration>");
        await _world.RunLifecycleAsync(TimeSpan.FromDays(2));
        Assert.Equal(_shard, Assert.Single((await _world.Audit().RunAsync(default)).Losses).Name);

        await _world.Audit().AcceptAsync("box", default);
        Assert.Equal(_others.Length, (await buckets.RecountAsync("box", null, default)).Index.Objects);
        Assert.True(await _world.ReshardAsync("box", default));

        // The data that no entry names goes with its bucket, and no other data goes before.
        await _world.CollectAllAsync();
        foreach (string key in _others)
        {
            Assert.Equal(key, (await Client.DoAsync($"GET /box/{key}")).Text);
            await Client.DoAsync($"DELETE /box/{key}");
        }

        await Client.DoAsync("DELETE /box");
        await _world.CollectAllAsync();
        LeakCheck.Run(_world.Cluster);
    }

    [Fact]
    public async Task APutWhoseCommitIsLostWithItsAnswerLeavesTheData()
    {
        await BeginAsync();
        var watched = new WatchedClient(_world.Cluster);
        int writes = 0;
        watched.Before = async (name, operation) =>
        {
            if (name == _shard && operation.IsWrite && ++writes == 2)
            {
                (await _world.Cluster.ExecuteAsync(LossSteps.IndexPool, name, operation)).Dispose();
                await _world.LoseAsync(lost => lost == _shard);
            }
        };
        Assert.Equal(500, await At(watched).StatusAsync($"PUT /box/{_lost[0]}", "content"));
        Assert.Single(_world.Cluster.Names(DataPool));
    }

    [Fact]
    public async Task AShardThatIsLostAtAnyStepOfAReshardingHidesNoKey()
    {
        for (int step = 0, seen = 1; seen > step; step++)
        {
            await BeginAsync();
            await FillAsync(Client, [.. _lost, .. _others]);
            seen = 0;
            var watched = new WatchedClient(_world.Cluster)
            {
                Before = (_, _) =>
                    Interlocked.Increment(ref seen) == step + 1
                        ? _world.LoseAsync(name => name == _shard)
                        : Task.CompletedTask,
            };
            Exception? failure = await Record.ExceptionAsync(() =>
                _world.ReshardAsync("box", default, watched).AsTask()
            );
            Assert.True(failure is null or S3Exception, $"{failure}");
            int expected = (await _world.Audit().RunAsync(default)).Losses.Count == 0 ? 200 : 500;
            foreach (string key in _lost)
            {
                Assert.Equal((step, expected), (step, await Client.StatusAsync($"HEAD /box/{key}")));
            }

            step += 3;
        }
    }

    [Fact]
    public async Task ARemovalThatHasBegunDoesNotCloseALostShard()
    {
        await BeginAsync();
        var watched = new WatchedClient(_world.Cluster);
        watched.Before = async (name, operation) =>
        {
            if (name == "bucket.box" && operation.IsWrite)
            {
                watched.Before = (_, _) => Task.CompletedTask;
                await FillAsync(Client, _lost);
                await _world.LoseAsync(lost => lost == _shard);
            }
        };
        Assert.Equal(500, await At(watched).StatusAsync("DELETE /box"));
        await _world.CollectAllAsync();
        Assert.Equal(_shard, Assert.Single((await _world.Audit().RunAsync(default)).Losses).Name);
    }

    [Fact]
    public async Task TheCollectorEndsARemovalWhoseGatewayHasDied()
    {
        int named = 0;
        for (int write = 0; ; write++)
        {
            await BeginAsync();
            var mortal = new MortalClient(_world.Cluster, write, Fate.DiesAfter);
            await At(mortal).SendAsync("DELETE /box");
            if (!mortal.IsReached)
            {
                break;
            }

            named += (await _world.Audit().RunAsync(default)).Unfinished.Count(work => work.Work == "removal");
            await _world.CollectAllAsync();
            Assert.Equal(404, await Client.StatusAsync("HEAD /box"));
            Assert.Empty((await _world.Audit().RunAsync(default)).Unfinished);
        }

        Assert.NotEqual(0, named);
    }

    [Fact]
    public async Task AReshardingThatMeetsAFullClusterStopsNoDeleteAndIsDoneLater()
    {
        await BeginAsync();
        await FillAsync(Client, [.. _lost, .. _others]);
        var full = new FullCluster(_world.Cluster);
        var filling = new FillingCluster(_world.Cluster, full);
        await Assert.ThrowsAsync<S3Exception>(() => _world.ReshardAsync("box", default, filling).AsTask());
        Assert.Empty((await _world.Audit().RunAsync(default)).Unfinished);
        await At(full).DoAsync($"DELETE /box/{_lost[0]}");
        Assert.True(await _world.ReshardAsync("box", default));
    }

    private static async Task FillAsync(RawClient client, string[] keys)
    {
        foreach (string key in keys)
        {
            await client.DoAsync($"PUT /box/{key}", key);
        }
    }

    private RawClient At(IObjectClient client) =>
        RawClient.Of(new S3Gateway(client, _world.Options, TimeProvider.System, NullLogger.Instance), _world.User);

    private async Task BeginAsync()
    {
        _world = await S3World.CreateAsync();
        await Client.DoAsync("PUT /box");
        _bucket = await IndexSteps.IndexOf(_world.Cluster).RecordAsync("box");
        _shard = BucketIndex.ShardOf(_bucket, "key0");
        ILookup<bool, string> keys = Enumerable
            .Range(0, 12)
            .Select(number => $"key{number * 7}")
            .ToLookup(key => BucketIndex.ShardOf(_bucket, key) == _shard);
        (_lost, _others) = ([.. keys[true]], [.. keys[false]]);
        Assert.InRange(_lost.Length, 2, 10);
    }

    // It is full from the first write to a new shard on.
    private sealed class FillingCluster(IObjectClient inner, FullCluster full) : PassingClient(inner)
    {
        private volatile bool _isFull;

        public override ValueTask<OperationResult> ExecuteAsync(
            long pool,
            string objectName,
            ObjectOperation operation,
            OperationContext context,
            CancellationToken cancellation = default
        )
        {
            _isFull |= objectName.Split('.') is ["index", _, _, _];
            return (_isFull ? full : Inner).ExecuteAsync(pool, objectName, operation, context, cancellation);
        }
    }
}
