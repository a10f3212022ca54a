using Storage.Cluster;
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

    private readonly OsdCluster _cluster = new(2, size: 2, minSize: 1, pgCount: 2);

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
