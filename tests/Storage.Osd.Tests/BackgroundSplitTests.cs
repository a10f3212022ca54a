using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.ObjectStore.Memory;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>PGs serve right after a split, while their objects are moved between collections in small steps.</summary>
public sealed class BackgroundSplitTests
{
    private const int Objects = 40;
    private const int ObjectsPerStep = 4;

    [Fact]
    public void GroupsServeAndAreSplitAgainWhileTheirObjectsLieWithTheirAncestors()
    {
        (OsdCluster cluster, SnapshotKit snapshots, ulong snapshot) = Fill(osds: 3, pause: 1);
        foreach (int count in new[] { 2, 3, 11 })
        {
            cluster.Split(count);
            cluster.RunFor(9.5); // the sweeps, and a few steps of the first move
            cluster.WaitGroupsClean();
            Assert.NotEqual(0, CountMisplaced(cluster, cluster.Store(0)));
            AssertContent(cluster, snapshots, snapshot);
            Assert.Equal(ResultCode.Ok, snapshots.Run(Name(count), new ObjectOperation().Add(OperationCode.Remove)));
            Assert.Null(snapshots.Read(Name(count)));
            snapshots.Write(Name(count), "two");
        }

        cluster.WaitClean();
        AssertFinished(cluster, snapshots, snapshot);
    }

    [Fact]
    public void AStepMovesFewObjectsAndACrashAfterEachLosesNone()
    {
        (OsdCluster cluster, SnapshotKit snapshots, ulong snapshot) = Fill(osds: 3, pause: 0.1);
        cluster.Split(4);
        cluster.RunUntil(() => cluster.Daemon(0).Groups.Count == 4, "the split");
        cluster.RunFor(2.8); // a restart begins a sweep anew
        int crashes = 0;
        for (int left = CountMisplaced(cluster, cluster.Store(0)); left > 0; crashes++)
        {
            cluster.Crash(0);
            cluster.Start(0);
            cluster.Loop.RunFor(TimeSpan.FromMilliseconds(crashes % 2 == 0 ? 0.01 : 20));
            int before = left;
            left = CountMisplaced(cluster, cluster.Store(0));
            Assert.InRange(before - left, -ObjectsPerStep, ObjectsPerStep);
            Assert.InRange(crashes, 0, 200);
        }

        Assert.InRange(crashes, 4, 200);
        cluster.RunFor(5);
        cluster.WaitClean();
        AssertFinished(cluster, snapshots, snapshot);
    }

    [Fact]
    public void CopiesMoveToOtherOsdsAndAreRemovedBeforeTheirSplitIsFinished()
    {
        (OsdCluster cluster, SnapshotKit snapshots, ulong snapshot) = Fill(osds: 6, pause: 0.5);
        int old = cluster.Primary(cluster.Group);
        cluster.Split(8);
        cluster.Spread();
        cluster.Monitor.Edit(new OsdId(old), info => info with { Weight = 0 });
        cluster.RunUntil(() => cluster.Daemon(old).Groups.Count == 0, "all copies leave");
        Assert.NotEqual(0, cluster.Daemon(old).SplitsUnderWay);
        cluster.WaitClean();
        cluster.RunUntil(() => Enumerable.Range(0, 6).All(osd => cluster.Daemon(osd).RemovalsUnderWay == 0), "removed");
        Assert.Equal([CollectionId.Meta], cluster.Store(old).ListCollections());
        AssertFinished(cluster, snapshots, snapshot);
    }

    [Fact]
    public void ASnapshotThatIsRemovedDuringASplitIsTrimmedInAllGroups()
    {
        (OsdCluster cluster, SnapshotKit snapshots, ulong snapshot) = Fill(osds: 3, pause: 0.5);
        cluster.Split(4);
        snapshots.Remove(snapshot);
        cluster.RunFor(1);
        cluster.WaitClean();
        cluster.RunFor(5);
        Assert.All(Stored(cluster.Store(0)), stored => Assert.Equal(ObjectId.NoSnapshot, stored.Id.Snapshot));
    }

    [Fact]
    public void AnObjectMovesWithAllItsClonesHoweverManyTheyAre()
    {
        var cluster = new OsdCluster(3, configure: options => options with { SplitObjects = 2 });
        cluster.WaitClean();
        var snapshots = new SnapshotKit(cluster);
        string name = Enumerable.Range(0, 99).Select(Name).First(name => Placement.HashName(name) % 2 == 1);
        var live = new List<ulong>();
        for (int i = 0; i < 10; i++)
        {
            snapshots.Write(name, $"version {i}");
            live.Add(snapshots.Take());
        }

        cluster.Split(2);
        cluster.RunFor(1);
        cluster.WaitClean();
        Assert.Equal(0, CountMisplaced(cluster, cluster.Store(0)));
        Assert.Null(cluster.Daemon(0).FindSnapshotFault(cluster.GroupOf(name), SnapshotIntervals.Of(live)));
    }

    [Fact]
    public void UntilAnUpgradeIsFinishedASplitLeavesNothingThatTheOlderReleaseWouldMiss()
    {
        (OsdCluster cluster, SnapshotKit snapshots, ulong snapshot) = Fill(3, pause: 100, FormatLevel.Receipts);
        cluster.Split(4);
        cluster.RunUntil(() => cluster.Daemon(0).Groups.Count == 4, "the split");
        Assert.Equal(0, CountMisplaced(cluster, cluster.Store(0)));
        Assert.False(cluster.Store(0).TryStat(CollectionId.Meta, SplitRecords.Object, out _));
        cluster.WaitClean();
        AssertFinished(cluster, snapshots, snapshot);
    }

    [Fact]
    public void AToolFinishesTheSplitsOfAStoppedOsd()
    {
        (OsdCluster cluster, _, ulong snapshot) = Fill(osds: 3, pause: 100);
        cluster.Split(4);
        cluster.RunFor(1);
        cluster.Crash(0);
        var store = new MemoryObjectStore(cluster.Loop, new Random(1), cluster.Disk(0));
        Assert.NotEqual(0, CountMisplaced(cluster, store));
        cluster.Loop.Run(() => OfflineSplits.FinishAsync(store, _ => { }), TimeSpan.FromSeconds(10));
        Assert.Equal((0, 2 * Objects), (CountMisplaced(cluster, store), Stored(store).Count));
        store.Close();
        cluster.Start(0);
        Assert.Equal(0, cluster.Daemon(0).SplitsUnderWay);
        Assert.All(cluster.Daemon(0).Groups, group =>
            Assert.Null(cluster.Daemon(0).FindSnapshotFault(group, SnapshotIntervals.Of([snapshot])))
        );
    }

    // Each object is "one" in the snapshot, and "two" now.
    private static (OsdCluster, SnapshotKit, ulong) Fill(int osds, double pause, byte level = FormatLevel.Newest)
    {
        var cluster = new OsdCluster(osds, level: level, configure: options =>
            options with
            {
                SplitObjects = ObjectsPerStep,
                StepPause = TimeSpan.FromSeconds(pause),
            }
        );
        cluster.WaitClean();
        var snapshots = new SnapshotKit(cluster);
        string[] names = [.. Enumerable.Range(0, Objects).Select(Name)];
        Array.ForEach(names, name => snapshots.Write(name, "one"));
        ulong snapshot = snapshots.Take();
        Array.ForEach(names, name => snapshots.Write(name, "two"));
        return (cluster, snapshots, snapshot);
    }

    private static string Name(int number) => $"object{number}";

    private static List<(PgId Group, ObjectId Id)> Stored(MemoryObjectStore store)
    {
        var stored = new List<(PgId, ObjectId)>();
        foreach (CollectionId collection in store.ListCollections().Where(one => one != CollectionId.Meta))
        {
            var ids = new List<ObjectId>();
            store.ListObjects(collection, null, int.MaxValue, ids);
            stored.AddRange(ids.Where(id => id.Name.Length > 0).Select(id => (collection.Group, id)));
        }

        return stored;
    }

    private static int CountMisplaced(OsdCluster cluster, MemoryObjectStore store) =>
        Stored(store).Count(stored => stored.Group != cluster.GroupOf(stored.Id.Name));

    private static void AssertContent(OsdCluster cluster, SnapshotKit snapshots, ulong snapshot)
    {
        string[] names = [.. Enumerable.Range(0, Objects).Select(Name)];
        Assert.All(names, name => Assert.Equal(("one", "two"), (snapshots.Read(name, snapshot), snapshots.Read(name))));
        for (uint seed = 0; seed < snapshots.Pool.PgCount; seed++)
        {
            var listed = new List<ObjectId>();
            ObjectListing page;
            do
            {
                page = cluster.Loop.Run(
                    () => cluster.Client.ListObjectsAsync(OsdCluster.Pool, seed, listed.LastOrDefault(), 3).AsTask(),
                    TimeSpan.FromSeconds(60)
                );
                listed.AddRange(page.Objects);
            } while (page.More);

            IEnumerable<string> own = names.Where(name => cluster.GroupOf(name).Seed == seed);
            Assert.Equal(own.Select(name => Placement.ObjectOf(name)).Order(), listed);
        }
    }

    private static void AssertFinished(OsdCluster cluster, SnapshotKit snapshots, ulong snapshot)
    {
        AssertContent(cluster, snapshots, snapshot);
        for (uint seed = 0; seed < snapshots.Pool.PgCount; seed++)
        {
            var group = new PgId(OsdCluster.Pool, seed);
            cluster.AssertCopiesEqual(group, Enumerable.Range(0, Objects).Select(Name));
            foreach (OsdId osd in cluster.Monitor.Map.Locate(group).Acting)
            {
                Assert.Equal(0, CountMisplaced(cluster, cluster.Store(osd.Value)));
                Assert.Null(cluster.Daemon(osd.Value).FindSnapshotFault(group, SnapshotIntervals.Of([snapshot])));
            }
        }
    }
}
