using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>Healing leaves clients their room, and deleting frees space in PGs that are not clean.</summary>
public sealed class WayOutTests
{
    private const int Objects = 40;
    private const int ObjectBytes = 16 << 10;

    private OsdCluster _cluster = null!;
    private SnapshotKit _snapshots = null!;
    private int _away;
    private int _other;

    /// <summary>Whether the pool has a code; whether the log is too short for recovery; which member is away.</summary>
    public static TheoryData<bool, bool, int> Shapes =>
        new()
        {
            { false, false, 0 },
            { false, false, 2 },
            { false, true, 2 },
            { true, false, 0 },
            { true, false, 2 },
            { true, true, 0 },
        };

    private double Fill => (double)_cluster.Disk(_away).UsedBytes / _cluster.Disk(_away).CapacityBytes;

    [Theory]
    [MemberData(nameof(Shapes))]
    public void HealingStopsAtItsLimitAndRemovingSnapshotsLetsItFinish(bool isCoded, bool backfills, int member)
    {
        long once = Begin(isCoded, backfills, member);
        ulong first = _snapshots.Take();
        WriteAll('b');
        ulong second = _snapshots.Take();
        WriteAll('c');
        Return(capacity: once * 2);
        for (int step = 0; step < 100; step++)
        {
            _cluster.RunFor(0.1);
            Assert.InRange(Fill, 0, 0.9);
        }

        AwaitState(backfills ? "backfill_toofull" : "recovery_toofull");
        _snapshots.Write("new", "clients still have room");
        _snapshots.Remove(first, second);
        _cluster.WaitClean();
        _cluster.RunFor(2); // shards keep what they remove until it is committed
        Assert.InRange(_cluster.Disk(_away).UsedBytes, once, once + ObjectBytes);
        Assert.Equal(new string('c', ObjectBytes), _snapshots.Read("object7"));
    }

    [Theory]
    [MemberData(nameof(Shapes))]
    public void AFullOsdGivesUpRemovedSnapshotsOfObjectsThatItMisses(bool isCoded, bool backfills, int member)
    {
        long once = Begin(isCoded, backfills, member, objects: 5 * Objects);
        ulong snapshot = _snapshots.Take();
        WriteAll('b');
        Return(capacity: (long)(once / 0.951));
        AwaitState("toofull");
        _snapshots.Remove(snapshot);

        _cluster.RunUntil(() => _cluster.Disk(_other).UsedBytes == once, "the clones are gone");
        Assert.InRange(_cluster.Disk(_away).UsedBytes, 0, once + ObjectBytes);
    }

    [Theory]
    [MemberData(nameof(Shapes))]
    public void ObjectsAreReadAndRemovedThoughAnOsdHasNoRoomForThem(bool isCoded, bool backfills, int member)
    {
        long once = Begin(isCoded, backfills, member);
        WriteAll('b', "later");
        Return(capacity: (long)(once / 0.97));
        AwaitState("toofull");
        _cluster.RunFor(2); // for a heartbeat, which tells the primary of the full disk
        Assert.Equal(new string('b', ObjectBytes), _snapshots.Read("later0"));
        Assert.Equal(ResultCode.NoSpace, _cluster.Write("later0", [1], ObjectBytes));
        foreach (string name in Names("later").Skip(5).Concat(Names("object")).Append("later0"))
        {
            Assert.Equal(ResultCode.Ok, _snapshots.Run(name, new ObjectOperation().Add(OperationCode.Remove)));
        }

        _cluster.WaitClean();
        _cluster.RunUntil(() => _cluster.Disk(_away).UsedBytes == once / Objects * 4, "four objects are left");
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AnUndersizedGroupTrims(bool isCoded)
    {
        long once = Begin(isCoded, backfills: false, member: 2);
        ulong snapshot = _snapshots.Take();
        WriteAll('b');
        _snapshots.Remove(snapshot);
        _cluster.RunUntil(() => _cluster.Disk(_other).UsedBytes == once, "the clones are gone");

        // What only replaces old data is recovered beyond the limit.
        Return(capacity: (long)(once / 0.92));
        _cluster.WaitClean();
        Assert.Equal(once, _cluster.Disk(_away).UsedBytes);
    }

    [Theory]
    [MemberData(nameof(Shapes))]
    public void SnapshotsAreFreedThoughAnOsdHasNoRoomForTheirObjects(bool isCoded, bool backfills, int member)
    {
        long once = Begin(isCoded, backfills, member);
        WriteAll('b', "later", Objects / 2);
        ulong first = _snapshots.Take();
        WriteAll('c', "later", Objects / 2);
        ulong second = _snapshots.Take();
        WriteAll('d', "later", Objects / 2);
        Return(capacity: (long)(once / 0.92));
        AwaitState("toofull");

        _snapshots.Remove(second);
        _cluster.RunUntil(() => _cluster.Disk(_other).UsedBytes == 2 * once, "its clones are gone");
        Assert.Equal(once, _cluster.Disk(_away).UsedBytes);

        _cluster.Disk(_away).CapacityBytes *= 4;
        _cluster.WaitClean();
        _cluster.RunFor(5); // the lead goes back
        ScrubTests.Scrub(_cluster, deep: true);
        Assert.Equal("active+clean", _cluster.StateOf(_cluster.Group));
        Assert.Equal(new string('b', ObjectBytes), _snapshots.Read("later7", first));
    }

    [Fact]
    public void ADiscardThatFindsNoRoomEndsAndLetsItsObjectBeRemoved()
    {
        long once = Begin(isCoded: false, backfills: false, member: 2);
        WriteAll('b', "later", count: 1);
        Return(capacity: (long)(once / 0.97));
        AwaitState("toofull");
        Assert.Equal(
            ResultCode.NoSpace,
            _snapshots.Run("later0", new ObjectOperation().Add(OperationCode.Zero, 0, 4096))
        );
        Assert.Equal(ResultCode.Ok, _snapshots.Run("later0", new ObjectOperation().Add(OperationCode.Remove)));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AStrayGivesItsRoomUpWhileTheBackfillWaitsUnlessCopiesAreLacking(bool isDegraded)
    {
        _cluster = new OsdCluster(5, configure: options => options with { LogEntries = 5 });
        _cluster.WaitClean();
        _snapshots = new SnapshotKit(_cluster);
        WriteAll('a');
        OsdId[] first = _cluster.Monitor.Map.Locate(_cluster.Group).Acting;
        int stray = first[2].Value;
        _cluster.Crash(stray);
        _cluster.Monitor.Edit(first[2], osd => osd with { Weight = 0 });
        WriteAll('b');
        _cluster.WaitClean();

        int spare = Enumerable.Range(0, 5).Single(osd => _cluster.Disk(osd).UsedBytes == 0);
        _cluster.Disk(spare).CapacityBytes = 10 * ObjectBytes;
        _cluster.Monitor.Edit(first[1], osd => osd with { Weight = 0 });
        if (isDegraded)
        {
            _cluster.Crash(first[1].Value);
        }

        AwaitState("backfill_toofull");
        _cluster.Start(stray);
        _cluster.RunFor(20);
        Assert.Equal(isDegraded ? Objects * ObjectBytes : 0, _cluster.Disk(stray).UsedBytes);
    }

    [Fact]
    public void TheLogStaysBoundedWhileRecoveryWaitsForRoom()
    {
        long once = Begin(isCoded: false, backfills: true, member: 2);
        _snapshots.Write("missed", new string('b', ObjectBytes));
        Return(capacity: (long)(once / 0.92));
        AwaitState("recovery_toofull");
        Array.ForEach(['c', 'd', 'e', 'f'], letter => WriteAll(letter));
        CopyInfo info = _cluster.Daemon(_other).ViewOf(_cluster.Group)!.Info;
        Assert.InRange(info.LastUpdate.Number - info.LogTail.Number, 1UL, 60UL);

        _cluster.Disk(_away).CapacityBytes *= 2;
        _cluster.WaitClean();
        _snapshots.AssertAllEqual();
    }

    private static IEnumerable<string> Names(string prefix, int count = Objects) =>
        Enumerable.Range(0, count).Select(i => prefix + i);

    // Fills the pool and stops one member. Returns what each OSD holds.
    private long Begin(bool isCoded, bool backfills, int member, int objects = Objects)
    {
        _cluster = new OsdCluster(
            3,
            layout: isCoded ? new StripeLayout(2, 1, StripeLayout.BlockBytes) : null,
            configure: options => backfills ? options with { LogEntries = 5 } : options
        );
        _cluster.EditPool(pool => pool with { MinSize = 2 });
        _cluster.WaitClean();
        _snapshots = new SnapshotKit(_cluster);
        WriteAll('a', count: objects);
        _cluster.RunFor(1);
        OsdId[] acting = _cluster.Monitor.Map.Locate(_cluster.Group).Acting;
        (_away, _other) = (acting[member].Value, acting[1].Value);
        _cluster.Crash(_away);
        AwaitState("degraded");
        return _cluster.Disk(_other).UsedBytes;
    }

    private void WriteAll(char letter, string prefix = "object", int count = Objects)
    {
        foreach (string name in Names(prefix, count))
        {
            _snapshots.Write(name, new string(letter, ObjectBytes));
        }
    }

    private void Return(long capacity)
    {
        _cluster.Disk(_away).CapacityBytes = capacity;
        _cluster.Start(_away);
    }

    private void AwaitState(string word) =>
        _cluster.RunUntil(() => _cluster.StateOf(_cluster.Group).Contains(word, StringComparison.Ordinal), word);
}
