using Storage.Cluster;
using Storage.ObjectStore;
using Xunit;
using static Storage.Osd.Tests.SnapshotHistory;

namespace Storage.Osd.Tests;

/// <summary>An OSD that is healed stores what it would have stored without the fault.</summary>
public sealed class HealedSpaceTests
{
    private const int Block = SnapshotHistory.Block;

    [Theory]
    [Trait("Length", "long")]
    [InlineData("copies", 0, false)]
    [InlineData("copies", 1, false)]
    [InlineData("backfill", 0, false)]
    [InlineData("coded", 0, false)]
    [InlineData("coded", 2, false)]
    [InlineData("coded backfill", 2, true)]
    [InlineData("disk", 0, true)]
    [InlineData("disk lz4", 1, false)]
    [InlineData("disk lz4 backfill", 0, true)]
    [InlineData("disk lz4 coded", 2, true)]
    public void A_returning_member_gets_and_stores_only_what_it_has_missed(string kind, int member, bool missesAll)
    {
        using SnapshotHistory sound = Aged(kind);
        using var history = new SnapshotHistory(kind);
        int away = history.Members[member];
        Action[] steps = [history.Fill, () => history.Crash(away)];
        steps[missesAll ? 1 : 0]();
        steps[missesAll ? 0 : 1]();
        history.Age();
        history.Heal(away);

        Assert.InRange(history.UsedBytes(away), 1, sound.UsedBytes(away));
        long all = sound.Store(away).GetUse(sound.Collection).DataBytes;
        Assert.InRange(history.SentBytes, 1, missesAll || kind == "backfill" ? all : (64 + 11) * Block);
        Assert.Equal(0, history.ResharedBytes);
        Assert.Equal(sound.ListChanges(), history.ListChanges());
        history.AssertSound();
    }

    [Theory]
    [InlineData("copies", 0)]
    [InlineData("backfill", 1)]
    [InlineData("coded", 1)]
    [InlineData("coded backfill", 2)]
    public void A_new_disk_shares_across_trimmed_snapshots_and_rollbacks(string kind, int member)
    {
        using SnapshotHistory history = Aged(kind);
        history.Trim(1, 4, 5, 10);
        int osd = history.Members[member];
        long used = history.UsedBytes(osd);
        history.Crash(osd);
        history.Cluster.ReplaceDisk(osd);
        history.Heal(osd);
        Assert.Equal(used, history.UsedBytes(osd));
        Assert.InRange(history.SentBytes, used - Block, used);
        history.AssertSound();
    }

    [Theory]
    [InlineData("copies")]
    [InlineData("coded")]
    public void Versions_that_clients_want_first_share_with_those_that_come_later(string kind)
    {
        using SnapshotHistory sound = Aged(kind);
        using var history = new SnapshotHistory(kind);
        int primary = history.Members[0];
        history.Fill();
        history.Crash(primary);
        history.Age();
        history.Cluster.Monitor.ChangeNow(increment => increment.Flags = ClusterFlags.NoRecover);
        history.Cluster.Start(primary);
        history.Cluster.RunUntil(() => history.Cluster.Primary(history.Cluster.Group) == primary, "it leads");
        history.Cluster.RunFor(5);
        Array.ForEach<ulong>([8, 11, 3], history.AssertShows);
        Assert.Equal(3, history.Cluster.Reached(primary, RarePath.CloneRecovered));
        history.Cluster.Monitor.ChangeNow(increment => increment.Flags = ClusterFlags.None);
        history.Cluster.WaitClean();
        Assert.Equal((sound.UsedBytes(primary), 0), (history.UsedBytes(primary), history.ResharedBytes));
        history.AssertSound();
    }

    [Theory]
    [InlineData("copies", 0, true)]
    [InlineData("copies", 1, false)]
    [InlineData("coded", 1, true)]
    [InlineData("coded", 2, false)]
    public void The_repair_of_a_block_that_snapshots_share_takes_no_space(string kind, int member, bool isReadFirst)
    {
        using SnapshotHistory history = Aged(kind);
        int osd = history.Members[member];
        long used = history.UsedBytes(osd);
        Assert.True(history.Cluster.Store(osd).FlipBit(history.Collection, Head, 5 * Block));
        if (isReadFirst)
        {
            history.AssertShows(3);
            history.Cluster.RunUntil(
                () => history.ResharedBytes > 0 && history.UsedBytes(osd) <= used + Block,
                "the repaired version shares again"
            );
        }

        ScrubTests.Scrub(history.Cluster, deep: true);
        history.Cluster.WaitClean();
        Assert.False(history.Cluster.Disk(osd).HasDamage(Head.Name));
        history.Cluster.RunUntil(() => history.UsedBytes(osd) == used, "all is shared again");
        Assert.InRange(history.SentBytes, 1, 3 * used);
        history.AssertSound();
    }

    // No member is whole, so they are mended in place.
    [Theory]
    [InlineData("copies")]
    [InlineData("coded")]
    public void Blocks_that_are_mended_on_all_members_take_no_space(string kind)
    {
        using SnapshotHistory history = Aged(kind);
        long[] used = [.. history.Members.Select(history.UsedBytes)];
        foreach ((int index, int osd) in history.Members.Index())
        {
            Assert.True(history.Cluster.Store(osd).FlipBit(history.Collection, Head, (5 + index) * Block));
        }

        history.AssertShows(3);
        ScrubTests.Scrub(history.Cluster, deep: true);
        history.Cluster.WaitClean();
        history.Cluster.RunUntil(() => history.Members.Select(history.UsedBytes).SequenceEqual(used), "all is shared");
        history.AssertSound();
    }

    [Theory]
    [Trait("Length", "long")]
    [InlineData("copies")]
    [InlineData("coded")]
    [InlineData("disk")]
    [InlineData("disk lz4")]
    public void Clones_that_came_in_full_during_an_upgrade_are_shared_again(string kind)
    {
        using SnapshotHistory sound = Aged(kind);
        using var history = new SnapshotHistory(kind, FormatLevel.SharedHistories - 1);
        int osd = history.Members[0];
        history.Crash(osd);
        history.Fill();
        history.Age();
        history.Heal(osd);
        long need = sound.UsedBytes(osd);
        Assert.True(history.SentBytes > 5 * need);
        history.Cluster.RunUntil(() => history.UsedBytes(osd) <= need * 1.1, "all is shared again");
        Assert.Equal(sound.ListChanges(), history.ListChanges());
        history.AssertSound();
    }

    [Fact]
    public void A_full_disk_of_an_earlier_release_frees_itself_once_and_without_its_peers()
    {
        using SnapshotHistory history = Aged("copies");
        int osd = history.Members[1];
        long used = history.UsedBytes(osd);
        Unshare(history, osd, forgetsCursor: true);
        Assert.True(history.UsedBytes(osd) > 5 * used);
        history.Cluster.Disk(osd).CapacityBytes = history.Cluster.Disk(osd).UsedBytes;
        Array.ForEach(history.Members, history.Cluster.Crash);
        history.Cluster.Start(osd);
        PlacementGroup copy = history.Cluster.Daemon(osd).FindGroup(history.Cluster.Group)!;
        Assert.True(copy.IsResharing);
        history.Cluster.RunUntil(() => history.UsedBytes(osd) == used && !copy.IsResharing, "all is shared again");
        history.Cluster.Start(history.Members[0]);
        history.Heal(history.Members[2]);
        history.AssertSound();

        history.Cluster.Disk(osd).CapacityBytes = 1L << 30;
        Unshare(history, osd, forgetsCursor: false);
        history.Crash(osd);
        history.Heal(osd);
        history.Cluster.RunFor(30);
        Assert.Equal(0, history.ResharedBytes);
    }

    [Fact]
    public void Blocks_with_the_same_checksum_and_other_bytes_stay_apart()
    {
        using SnapshotHistory history = Aged("copies");
        int osd = history.Members[1];
        byte[] twin = history.Cluster.Store(osd).PeekBlock(history.Collection, Head, 0).ToArray();
        uint checksum = Coding.Crc32C.Compute(twin);
        byte[] polynomial = [0xF1, 0x76, 0xEC, 0x05, 0x01];
        foreach ((int at, byte bits) in polynomial.Index())
        {
            twin[at] ^= bits;
        }

        Assert.Equal(checksum, Coding.Crc32C.Compute(twin));
        Overwrite(history, osd, Head, 0, twin);
        Unshare(history, osd, forgetsCursor: true);
        history.Crash(osd);
        history.Heal(osd);
        history.Cluster.RunUntil(
            () =>
                history.Cluster.Store(osd).Measure(history.Collection, Head.WithSnapshot(12), Head).OwnBytes
                < 9 * Block,
            "the live object shares again"
        );
        Assert.Equal(twin, history.Cluster.Store(osd).PeekBlock(history.Collection, Head, 0).ToArray());
    }

    private static SnapshotHistory Aged(string kind)
    {
        var history = new SnapshotHistory(kind);
        history.Fill();
        history.Age();
        return history;
    }

    // Gives each clone blocks of its own, as the recovery of release 1.4 did.
    private static void Unshare(SnapshotHistory history, int osd, bool forgetsCursor)
    {
        foreach (ObjectId clone in Enumerable.Range(1, 12).Select(id => Head.WithSnapshot((ulong)id)))
        {
            for (int block = 0; block * Block < Length; block++)
            {
                if (history.Cluster.Store(osd).PeekBlock(history.Collection, clone, block) is { IsEmpty: false } bytes)
                {
                    Overwrite(history, osd, clone, block, bytes.Span[..Math.Min(Block, Length - (block * Block))]);
                }
            }
        }

        if (forgetsCursor)
        {
            var transaction = new Transaction();
            UnsharedObjects.Reset(transaction, history.Collection);
            history.Store(osd).Submit(transaction, null, 0);
        }

        history.Cluster.RunUntil(() => history.Cluster.Store(osd).Uncommitted == 0, "it is durable");
    }

    private static void Overwrite(SnapshotHistory history, int osd, ObjectId id, int block, ReadOnlySpan<byte> bytes)
    {
        Reactor.PageBuffer buffer = Reactor.BufferPool.Shared.Rent(Block);
        bytes.CopyTo(buffer.Span);
        var transaction = new Transaction();
        transaction.Write(history.Collection, id, (long)block * Block, buffer.Slice(0, bytes.Length));
        history.Store(osd).Submit(transaction, null, 0);
        transaction.Clear();
        buffer.Release();
    }
}
