using FsCheck.Xunit;
using Storage.Cluster;
using Storage.Crush;
using Storage.Wire;
using Xunit;

namespace Storage.Cluster.Tests;

public sealed class ClusterMapTests
{
    private static readonly PgId s_group = new(1, 3);

    [Fact]
    public void A_map_and_its_increments_survive_packing()
    {
        ClusterMap map = NewMap();
        ClusterMapIncrement increment = FullIncrement(map.Epoch.Next);
        ClusterMap direct = map.Apply(increment);
        ClusterMap packed = ClusterMap.Decode(map.Encode()).Apply(ClusterMapIncrement.Decode(increment.ToArray()));
        Assert.Equal(direct.Encode(), packed.Encode());
        Assert.Equal(direct.Encode(), ClusterMap.Decode(direct.Encode()).Encode());
        Assert.Equal("5", direct.Configuration["osd_max_backfills"]);
        Assert.Equal(new Fence(77, FenceKind.LockOwner), direct.Blocklist[0xABC]);
        Assert.Equal([new OsdId(2), new OsdId(0)], direct.Locate(s_group).Acting);
    }

    [Theory]
    [InlineData(FormatLevel.First)]
    [InlineData(FormatLevel.GrowingMap)]
    public void Whoever_knows_an_older_level_gets_the_same_map_in_its_form(byte known)
    {
        ClusterMap map = NewMap().Apply(FullIncrement(new Epoch(2)));
        byte[] packed = map.Encode(known);
        Assert.Equal(known, packed[0]);
        Assert.Equal(map.Encode(FormatLevel.First), ClusterMap.Decode(packed).Encode(FormatLevel.First));
    }

    [Theory]
    [InlineData(FormatLevel.First)]
    [InlineData(FormatLevel.ErasureCodes - 1)]
    public void Older_clients_get_an_erasure_coded_pool_as_a_pool_of_so_many_copies(byte known)
    {
        var copies = new PoolInfo
        {
            Id = 7,
            Name = "cold",
            PgCount = 8,
            Size = 6,
            MinSize = 5,
        };
        PoolInfo coded = copies with { Layout = new StripeLayout(4, 2) };
        Assert.Equal(With(copies).Encode(known), With(coded).Encode(known));
        Assert.Equal(coded.Layout, ClusterMap.Decode(With(coded).Encode()).FindPool(7)!.Layout);

        static ClusterMap With(PoolInfo pool) =>
            NewMap().Apply(new ClusterMapIncrement { Epoch = new Epoch(2), Pools = { pool } });
    }

    [Fact]
    public void The_level_is_raised_by_an_increment_and_never_lowered()
    {
        ClusterMap map = NewMap(FormatLevel.First);
        Assert.Equal(FormatLevel.First, ClusterMap.Decode(map.Encode()).Level);
        var raise = new ClusterMapIncrement { Epoch = new Epoch(2), Level = FormatLevel.GrowingMap };
        map = map.Apply(ClusterMapIncrement.Decode(raise.ToArray()));
        Assert.Equal(FormatLevel.GrowingMap, ClusterMap.Decode(map.Encode()).Level);
        map = map.Apply(new ClusterMapIncrement { Epoch = new Epoch(3), Level = FormatLevel.First });
        Assert.Equal(FormatLevel.GrowingMap, map.Level);
    }

    [Fact]
    public void What_later_releases_add_is_skipped_unless_the_reader_needs_it()
    {
        ClusterMap map = NewMap().Apply(FullIncrement(new Epoch(2)));
        byte[] packed = [.. map.Encode(), 1, 2, 3];
        packed[0] = FormatLevel.Newest + 1;
        Assert.Equal(map.Encode(), ClusterMap.Decode(packed).Encode());
        packed[1] = FormatLevel.Newest + 1;
        Assert.Contains(
            "update it",
            Assert.Throws<MalformedDataException>(() => ClusterMap.Decode(packed)).Message,
            StringComparison.Ordinal
        );
    }

    // Releases that knew no kinds of fences wrote the end alone, and read it so.
    [Fact]
    public void A_fence_of_an_older_release_keeps_its_end()
    {
        var old = new ClusterMapIncrement { Epoch = new Epoch(2) };
        old.Blocklisted[7] = 1_900_000_000_000;
        byte[] packed = old.ToArray();
        Assert.True(packed.AsSpan().IndexOf(BitConverter.GetBytes(1_900_000_000_000)) > 0);
        Assert.Equal(
            new Fence(1_900_000_000_000, FenceKind.Unknown),
            NewMap().Apply(ClusterMapIncrement.Decode(packed)).Blocklist[7]
        );
    }

    [Fact]
    public void What_a_newer_release_may_put_into_the_map_is_refused_by_name()
    {
        var increment = new ClusterMapIncrement { Epoch = new Epoch(2), Flags = (ClusterFlags)(1 << 20) };
        Assert.Contains(
            "flags 0x100000",
            Assert.Throws<MalformedDataException>(() => ClusterMapIncrement.Decode(increment.ToArray())).Message,
            StringComparison.Ordinal
        );
        increment = new ClusterMapIncrement { Epoch = new Epoch(2) };
        increment.Pools.Add(new PoolInfo { Id = 1, Name = "coded" });
        byte[] packed = increment.ToArray();
        packed[packed.AsSpan().IndexOf("coded"u8) + "coded".Length] = 3;
        Assert.Contains(
            "kind 3",
            Assert.Throws<MalformedDataException>(() => ClusterMapIncrement.Decode(packed)).Message,
            StringComparison.Ordinal
        );
    }

    // 5 000 snapshots are kept, of which every other one was removed: as many runs are in the map.
    [Theory]
    [InlineData(FormatLevel.First, false)]
    [InlineData(FormatLevel.GrowingMap, true)]
    public void Removing_a_snapshot_of_many_says_what_changed(byte level, bool isShort)
    {
        PoolInfo before = new()
        {
            Id = 1,
            Name = "volumes",
            SnapshotSequence = 20_000,
            RemovedSnapshots = SnapshotIntervals.Of(7, 9),
            PurgedSnapshots = SnapshotIntervals.Of(Enumerable.Range(10, 5_000).Select(i => (ulong)i * 2)),
        };
        PoolInfo after = before with
        {
            RemovedSnapshots = SnapshotIntervals.Of(9, 15_001),
            PurgedSnapshots = before.PurgedSnapshots.Add(7),
        };
        var create = new ClusterMapIncrement { Epoch = new Epoch(2), Level = level };
        create.Pools.Add(before);
        ClusterMap map = NewMap(level).Apply(ClusterMapIncrement.Decode(create.ToArray()));
        var change = new ClusterMapIncrement { Epoch = new Epoch(3), Level = level };
        change.Pools.Add(after);
        change.Snapshots[1] = SnapshotChange.Between(map.FindPool(1)!, after);
        byte[] packed = change.ToArray();
        Assert.Equal(isShort, packed.Length < 500);
        foreach (ClusterMap next in (ClusterMap[])[map.Apply(change), map.Apply(ClusterMapIncrement.Decode(packed))])
        {
            Assert.Equal(after.RemovedSnapshots, next.FindPool(1)!.RemovedSnapshots);
            Assert.Equal(after.PurgedSnapshots, next.FindPool(1)!.PurgedSnapshots);
        }
    }

    [Fact]
    public void An_increment_applies_to_the_epoch_before_it_only() =>
        Assert.Throws<ArgumentException>(() => NewMap().Apply(new ClusterMapIncrement { Epoch = new Epoch(7) }));

    [Fact]
    public void Applying_leaves_the_old_map_as_it_was()
    {
        ClusterMap map = NewMap();
        byte[] before = map.Encode();
        map.Apply(FullIncrement(map.Epoch.Next));
        Assert.Equal(before, map.Encode());
    }

    [Fact]
    public void Osds_that_are_down_leave_the_up_set_and_pg_temp_is_kept_to_those_up()
    {
        ClusterMap map = NewMap().Apply(FullIncrement(new Epoch(2)));
        var down = new ClusterMapIncrement { Epoch = map.Epoch.Next };
        down.Osds.Add(map.FindOsd(new OsdId(2))! with { IsUp = false });
        PgMapping mapping = map.Apply(down).Locate(s_group);
        Assert.Equal([new OsdId(0)], mapping.Acting);
        Assert.DoesNotContain(new OsdId(2), mapping.Up);
    }

    [Fact]
    public void Removing_a_pool_takes_its_exceptions_along_and_never_reuses_its_id()
    {
        ClusterMap map = NewMap().Apply(FullIncrement(new Epoch(2)));
        var remove = new ClusterMapIncrement { Epoch = map.Epoch.Next };
        remove.RemovedPools.Add(1);
        map = map.Apply(remove);
        Assert.Empty(map.PgTemp);
        Assert.False(map.Contains(s_group));
        Assert.Equal(1, map.LastPoolId);
    }

    [Fact]
    public void Damaged_bytes_are_refused_and_never_crash()
    {
        byte[] good = NewMap().Apply(FullIncrement(new Epoch(2))).Encode();
        for (int length = 0; length < good.Length; length++)
        {
            Exception? error = Record.Exception(() => ClusterMap.Decode(good.AsSpan(0, length)));
            Assert.True(error is MalformedDataException or CrushFormatException, $"{length} bytes: {error}");
        }
    }

    [Property]
    public bool Random_bytes_are_refused(byte[] data)
    {
        Exception? error = Record.Exception(() => ClusterMapIncrement.Decode(data));
        return error is null or MalformedDataException;
    }

    [Property]
    public bool Objects_sort_like_their_packed_keys(uint left, uint right)
    {
        var a = new ObjectId("a", left);
        var b = new ObjectId("b", right);
        return Math.Sign(a.CompareTo(b)) == -Math.Sign(b.CompareTo(a))
            && (left == right || Math.Sign(a.CompareTo(b)) == Math.Sign(a.SortHash.CompareTo(b.SortHash)));
    }

    private static ClusterMap NewMap(byte level = FormatLevel.Newest) =>
        ClusterMap.Create(
            Guid.Parse("0e4dbf5a-8f0b-4a3c-9f1e-1d2c3b4a5f60"),
            1,
            [new MonitorInfo(1, "a", new NodeAddress("127.0.0.1", 1), new NodeAddress("127.0.0.1", 2))],
            CrushMap.CreateFlat(1, 3),
            level: level
        );

    private static ClusterMapIncrement FullIncrement(Epoch epoch)
    {
        var increment = new ClusterMapIncrement
        {
            Epoch = epoch,
            Level = FormatLevel.Newest,
            ModifiedUnixMilliseconds = 5,
            Flags = ClusterFlags.NoOut,
        };
        for (int osd = 0; osd < 3; osd++)
        {
            increment.Osds.Add(
                new OsdInfo
                {
                    Id = new OsdId(osd),
                    IsUp = true,
                    Weight = OsdInfo.FullWeight,
                    Uuid = Guid.NewGuid(),
                    Address = new NodeAddress("127.0.0.1", 10 + osd),
                    Instance = 7,
                    UpFrom = epoch,
                }
            );
        }

        increment.Pools.Add(
            new PoolInfo
            {
                Id = 1,
                Name = "volumes",
                PgCount = 12,
                RemovedSnapshots = SnapshotIntervals.Of(4, 5, 9),
                SnapshotSequence = 11,
                SnapshotBarrier = 3,
                SnapshotAllocations = [new(77, 11)],
            }
        );
        increment.PgTemp[s_group] = [new OsdId(2), new OsdId(0)];
        increment.UpmapItems[new PgId(1, 4)] = [(new OsdId(0), new OsdId(1))];
        increment.Blocklisted[0xABC] = new Fence(77, FenceKind.LockOwner);
        increment.Configuration["osd_max_backfills"] = "5";
        return increment;
    }
}
