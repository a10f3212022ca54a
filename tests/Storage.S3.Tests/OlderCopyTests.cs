using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Objects;
using Storage.S3.Protocol;
using Storage.S3.Tests.Kit;
using Storage.S3.Users;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>Real OSDs go on with an older copy of PGs of the index pool.</summary>
public sealed class OlderCopyTests
{
    private static readonly S3Options s_options = new()
    {
        IndexPool = "pool",
        IndexShards = 1,
        WaitsForEver = true,
    };

    private OsdCluster _cluster = new(2, size: 2, minSize: 1, pgCount: 2);

    private TimeProvider Time => _cluster.Loop.TimeProvider;

    private Pool Index => Pool.OfIndex(_cluster.Client, s_options, Time);

    private LossAudit Audit => new(_cluster.Client, s_options, Time);

    [Fact]
    public void AShardAndARecordOfAPgWithALostLogAreNotTakenForTheNewest()
    {
        _cluster.EditPool(pool => pool with { Application = ProtectedPools.S3Application });
        var changes = new ObjectChanges(new BucketIndex(Index), s_options, Time);
        BucketRecord bucket = null!;
        Run(async () =>
        {
            await new UserStore(Index, Time).CreateAsync("tester", "", "", "", default);
            await new BucketStore(Index, s_options, Time).CreateAsync("box", "tester", default);
            bucket = await Index.RecordAsync("box");
            await changes.EnterAsync(bucket, "early", 1);
        });
        _cluster.Crash(0);
        Run(() => changes.EnterAsync(bucket, "late", 1));
        _cluster.Crash(1);
        _cluster.Monitor.Edit(new OsdId(1), osd => osd with { IsUp = false });
        _cluster.RunFor(1);
        _cluster.Monitor.Edit(new OsdId(1), osd => osd with { Weight = 0, LostAt = _cluster.Monitor.Map.Epoch.Next });
        _cluster.Start(0);
        _cluster.RunFor(20);
        Run(() => Assert.ThrowsAsync<S3Exception>(() => changes.Index.FindAsync(bucket, "late", default).AsTask()));

        Run(() => Audit.MarkOlderAsync(_ => true, default));
        Assert.All((uint[])[0, 1], seed => Assert.True(_cluster.Daemon(0).TryEndInventory(new PgId(1, seed))));
        _cluster.RunFor(1);
        Run(async () =>
        {
            await Assert.ThrowsAsync<S3Exception>(() => changes.Index.FindAsync(bucket, "late", default).AsTask());

            // Both PGs have gone back, so no record has a place that is known to be the newest.
            Assert.Contains(new("box", "bucket.box", true, null), (await Audit.RunAsync(default)).Losses);
            while ((await Audit.RunAsync(default)).Losses is [var loss, ..])
            {
                Assert.True(await Audit.AcceptAsync(loss.Bucket.Length > 0 ? loss.Bucket : loss.Name, default));
            }

            Assert.Null(await changes.Index.FindAsync(bucket, "late", default));
            Assert.NotNull(await changes.Index.FindAsync(bucket, "early", default));
            Assert.NotNull(await UserStore.ReadAsync(Index, "tester", default));
        });
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void AShardThatWasWrittenAgainAfterItsDisksForgotKeysAnswersErrorsUntilTheLossIsAccepted(bool isAskedAtOnce)
    {
        BucketRecord bucket = BeginOnThreeDisks();
        var changes = new ObjectChanges(new BucketIndex(Index), s_options, Time);
        Fork(() => changes.EnterAsync(bucket, "forgotten", 1), () => changes.EnterAsync(bucket, "later", 1));
        _cluster.RunFor(isAskedAtOnce ? 0 : 20);

        Run(() => Assert.ThrowsAsync<S3Exception>(() => FindAsync("forgotten")));
        _cluster.RunFor(20);
        Assert.DoesNotContain(bucket.Layout.AllShards[0], NamedByPgs());
        Run(async () =>
        {
            IndexLoss loss = Assert.Single((await Audit.RunAsync(default)).Losses);
            Assert.Equal(("box", bucket.Layout.AllShards[0], true), (loss.Bucket, loss.Name, loss.IsOlder));
            Assert.True(await Audit.AcceptAsync("box", default));
        });

        int[] all = [0, 1, 2];
        Array.ForEach(all, _cluster.Crash);
        Array.ForEach(all, _cluster.Start);
        _cluster.RunFor(20);
        Run(async () => Assert.Equal((false, true), (await FindAsync("forgotten"), await FindAsync("later"))));

        async Task<bool> FindAsync(string key) => await changes.Index.FindAsync(bucket, key, default) is not null;
    }

    [Fact]
    public void AnOutdatedRecordIsNotRestoredFromItsSecondPlace()
    {
        BeginOnThreeDisks();
        const string Record = "remotes";
        Run(() => SetAsync("early"));
        Fork(() => SetAsync("forgotten"), () => SetAsync("later"));
        _cluster.RunFor(20);
        Assert.DoesNotContain(Record, NamedByPgs());
        Run(async () =>
        {
            // As if the PG of the second place had forgotten nothing, and had taken the later change.
            RecordPlace second = await RecordPlace.LookAsync(Index, RecordPlace.SecondNameOf(Record), default);
            Assert.True(second.IsOlder);
            Assert.True(await second.TryTurnAsync("copy 1", default));

            Assert.Equal(S3Error.DataLost, (await Assert.ThrowsAsync<S3Exception>(() => SetAsync("refused"))).Error);
            Assert.Equal(new("", Record, true, null), Assert.Single((await Audit.RunAsync(default)).Losses));
            Assert.True(await Audit.AcceptAsync(Record, default));
            await SetAsync("accepted");
            Assert.Empty((await Audit.RunAsync(default)).Losses);
        });

        async Task SetAsync(string key)
        {
            var set = new ObjectOperation().Add(OperationCode.SetOmap, key: Encoding.UTF8.GetBytes(key), value: "1"u8);
            (await Index.ExecuteAsync(Record, set, default)).ThrowUnlessOk(Record);
        }
    }

    private BucketRecord BeginOnThreeDisks()
    {
        _cluster = new(3, size: 3, minSize: 2, pgCount: 2);
        _cluster.EditPool(pool => pool with { Application = ProtectedPools.S3Application });
        BucketRecord bucket = null!;
        Run(async () =>
        {
            await new UserStore(Index, Time).CreateAsync("tester", "", "", "", default);
            await new BucketStore(Index, s_options, Time).CreateAsync("box", "tester", default);
            bucket = await Index.RecordAsync("box");
        });
        return bucket;
    }

    private void Fork(Func<Task> forgotten, Func<Task> later) =>
        OldDisks.Fork(_cluster, () => Run(forgotten), () => Run(later));

    private string[] NamedByPgs() => OldDisks.ListOutdated(_cluster);

    private void Run(Func<Task> step) =>
        _cluster.Loop.Run(
            async () =>
            {
                await step();
                return true;
            },
            TimeSpan.FromMinutes(3)
        );
}
