using System.Text.Json.Nodes;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Reactor;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>Shards are damaged behind the daemons' backs. Scrub has to find the wrong ones and rebuild them from the
/// others, or say that it cannot.</summary>
public sealed class ShardScrubTests
{
    private const int Block = 4096;
    private const string Name = "harmed";
    private static readonly ObjectId s_id = Placement.ObjectOf(Name);

    private OsdCluster _cluster = null!;
    private byte[] _content = [];
    private string[] _shards = [];

    public enum Damage
    {
        FlippedBit,
        Lost,
        ChangedData,
        SwappedBlocks,
        Shortened,
        Lengthened,
        OtherShardsNumber,
        GarbledMap,
        NoMap,
        Omap,
    }

    private CollectionId Collection => new(_cluster.Group);

    private OsdDaemon Primary => _cluster.Daemon(_cluster.Primary(_cluster.Group));

    private JsonNode Finding => JsonNode.Parse(Primary.ListInconsistentJson(_cluster.Group)!)!["inconsistents"]![0]!;

    [Theory]
    [InlineData(Damage.FlippedBit)]
    [InlineData(Damage.Lost)]
    [InlineData(Damage.ChangedData)]
    [InlineData(Damage.SwappedBlocks)]
    [InlineData(Damage.Shortened)]
    [InlineData(Damage.Lengthened)]
    [InlineData(Damage.OtherShardsNumber)]
    [InlineData(Damage.GarbledMap)]
    [InlineData(Damage.NoMap)]
    [InlineData(Damage.Omap)]
    public void ADeepScrubRebuildsWhicheverShardIsWrong(Damage damage)
    {
        Fill(3, 2);
        for (int shard = 0; shard < 5; shard++)
        {
            Harm(shard, damage);
            ScrubTests.Scrub(_cluster, deep: true);
            AssertRepaired();
            Assert.Equal(shard + 1, Primary.RarePaths[(int)RarePath.ScrubErrorRepaired]);
        }
    }

    [Theory]
    [InlineData(Damage.OtherShardsNumber, "wrong_shard")]
    [InlineData(Damage.NoMap, "size_mismatch")]
    [InlineData(Damage.Lost, "missing")]
    public void AShallowScrubFindsWhatTheMetadataTells(Damage damage, string error)
    {
        Fill(2, 1, autoRepair: false);
        Harm(1, damage);
        ScrubTests.Scrub(_cluster, deep: false);
        JsonNode bad = Assert.Single(Finding["bad_copies"]!.AsArray())!;
        Assert.Equal((Holder(1), error), ((int)bad["osd"]!, (string?)bad["errors"]![0]));
        ScrubTests.Scrub(_cluster, deep: true, repair: true);
        AssertRepaired();
    }

    [Theory]
    [InlineData(3, Damage.FlippedBit)]
    [InlineData(4, Damage.ChangedData)]
    public void OneWrongShardIsNotRebuiltFromAnother(int m, Damage other)
    {
        Fill(2, m);
        foreach ((int first, int second) in new[] { (0, 1), (1, 0), (0, 2), (3, 1) })
        {
            Harm(first, other);
            Harm(second, Damage.SwappedBlocks);
            ScrubTests.Scrub(_cluster, deep: true);
            AssertRepaired();
        }
    }

    [Fact]
    public void ClientsDoNotReadAShardThatIsKnownToBeWrong()
    {
        Fill(3, 2, autoRepair: false);
        for (int shard = 0; shard < 3; shard++)
        {
            Harm(shard, Damage.ChangedData);
            ScrubTests.Scrub(_cluster, deep: true);
            Assert.Equal("active+clean+inconsistent", _cluster.StateOf(_cluster.Group));
            Assert.Equal(_content, _cluster.Read(Name));
            ScrubTests.Scrub(_cluster, deep: true, repair: true);
            AssertRepaired();
        }
    }

    [Fact]
    public void AMemberDoesNotServeItsShardOnceAScrubHasBlamedIt()
    {
        Fill(3, 2, autoRepair: false);
        for (int i = 0; i < 5; i++)
        {
            ReadUnit();
            _cluster.RunFor(1);
        }

        Assert.True(_cluster.Reached(Holder(1), RarePath.DirectRead) > 0);
        Harm(1, Damage.SwappedBlocks);
        Assert.NotEqual(_content[(2 * Block)..(3 * Block)], ReadUnit());

        ScrubTests.Scrub(_cluster, deep: true);
        Assert.Equal(_content[(2 * Block)..(3 * Block)], ReadUnit());

        byte[] ReadUnit()
        {
            using OperationResult result = _cluster.Execute(
                Name,
                new ObjectOperation().Add(OperationCode.Read, 2 * Block, Block)
            );
            return result.DataOf(0).Span.ToArray();
        }
    }

    [Fact]
    public void WithOneParityOnlyTheOperatorDecidesAndOnlyForTheDataShards()
    {
        Fill(2, 1);
        Harm(2, Damage.ChangedData);
        string[] harmed = Shards();
        foreach (OsdId? trusted in new OsdId?[] { null, new(Holder(2)) })
        {
            ScrubTests.Scrub(_cluster, deep: true, repair: true, trusted);
            Assert.False((bool)Finding["certain"]!);
            Assert.Equal(new[] { Holder(0), Holder(1) }.Order(), Finding["trustable"]!.AsArray().GetValues<int>());
            Assert.Equal(harmed, Shards());
        }

        // The finding is on the disks of all members.
        int primary = _cluster.Primary(_cluster.Group);
        _cluster.Crash(primary);
        _cluster.RunFor(3);
        Assert.Contains("computes the parity anew", (string?)Finding["advice"], StringComparison.Ordinal);
        _cluster.Start(primary);
        _cluster.RunFor(10);
        ScrubTests.Scrub(_cluster, deep: true, repair: true, new OsdId(Holder(1)));
        AssertRepaired();
    }

    [Theory]
    [InlineData(Damage.FlippedBit, Damage.Lost, Damage.Omap)]
    [InlineData(Damage.FlippedBit, Damage.ChangedData, null)]
    public void NothingIsMarkedWhereKSoundShardsAreNotKnown(Damage first, Damage second, Damage? third)
    {
        Fill(3, 2);
        Harm(0, first);
        Harm(1, second);
        if (third is { } damage)
        {
            Harm(4, damage);
        }

        string[] harmed = Shards();
        ScrubTests.Scrub(_cluster, deep: true, repair: true, new OsdId(Holder(2)));
        Assert.Equal("active+clean+inconsistent", _cluster.StateOf(_cluster.Group));
        Assert.Empty(Finding["trustable"]!.AsArray());
        Assert.Equal(harmed, Shards());

        // What the finding advises works.
        Assert.StartsWith("Too few", (string?)Finding["advice"], StringComparison.Ordinal);
        var write = new ObjectOperation().AddData(OperationCode.WriteFull, 0, _content);
        Assert.Equal(ResultCode.Ok, new SnapshotKit(_cluster).Run(Name, write));
        _cluster.RunFor(1);
        ScrubTests.Scrub(_cluster, deep: true);
        _cluster.WaitClean();
        Assert.Equal(_content, _cluster.Read(Name));
    }

    [Theory]
    [InlineData(0, 1)]
    [InlineData(1, 2)]
    [InlineData(0, 2)]
    [InlineData(0, 1, 2)]
    public void MoreThanMShardsAreRebuiltIfTheyAreDamagedInDifferentRows(params int[] shards)
    {
        Fill(2, 1);
        foreach (int shard in shards)
        {
            Assert.True(_cluster.Store(Holder(shard)).FlipBit(Collection, s_id, (shard * 2 * Block) + 3));
        }

        ScrubTests.Scrub(_cluster, deep: true);
        AssertRepaired();
    }

    [Fact]
    public void AShardThatAReadFindsDamagedDuringAScrubIsBlamedOnNobodyElse()
    {
        Fill(2, 1);
        for (int round = 0; round < 12; round++)
        {
            Harm(round % 2, Damage.FlippedBit);
            bool readsFirst = round % 4 < 2;
            Assert.Equal(_content, readsFirst ? _cluster.Read(Name) : _content);
            Assert.True(Primary.RequestScrub(_cluster.Group, deep: true));
            _cluster.RunFor(round * 0.03);
            Assert.Equal(_content, _cluster.Read(Name));
            _cluster.RunUntil(() => !ScrubTests.Status(_cluster).IsPending, "scrubbed");
            _cluster.RunFor(2);
            AssertRepaired();
        }
    }

    [Fact]
    public void AReceiptNamesTheCodeAndCountsWholeObjects()
    {
        Fill(3, 2);
        ScrubTests.Scrub(_cluster, deep: true);
        Receipt before = Primary.FindGroup(_cluster.Group)!.Receipts.All[^1];
        Assert.Equal((2, _content.Length + 100, 5), (before.Objects, before.Bytes, before.Copies.Length));
        Assert.EndsWith(" code=3+2", before.Text, StringComparison.Ordinal);

        // A shard that was rebuilt is checked, by a primary that has read its receipts from the disk.
        int primary = _cluster.Primary(_cluster.Group);
        _cluster.Crash(primary);
        Assert.Equal(ResultCode.Ok, _cluster.Write(Name, [1, 2, 3]));
        _cluster.Start(primary);
        _cluster.WaitClean();
        _cluster.RunUntil(
            () => Primary.FindGroup(_cluster.Group)!.Receipts.All[^1].Number > before.Number,
            "a receipt"
        );
        Receipt after = Primary.FindGroup(_cluster.Group)!.Receipts.All[^1];
        Assert.Equal((ReceiptCause.Recovery, 1), (after.Cause, after.Objects));
        Assert.True(after.Follows(before));
    }

    // Two objects: a short one, and one with a hole that ends within a block and within a stripe.
    private void Fill(int k, int m, bool autoRepair = true)
    {
        _cluster = new OsdCluster(k + m, layout: new StripeLayout(k, m, 2 * Block), configure: options =>
            options with
            {
                ScrubInterval = TimeSpan.Zero,
                DeepScrubInterval = TimeSpan.Zero,
                ScrubAutoRepair = autoRepair,
            }
        );
        _cluster.WaitClean();
        _content = new byte[(23 * Block) + 77];
        new Random(k).NextBytes(_content);
        _content.AsSpan(12 * Block, 7 * Block).Clear();
        Assert.Equal(ResultCode.Ok, _cluster.Write("short", _content[..100]));
        Assert.Equal(ResultCode.Ok, _cluster.Write(Name, _content[..(12 * Block)]));
        Assert.Equal(ResultCode.Ok, _cluster.Write(Name, _content[(19 * Block)..], 19 * Block));
        _cluster.RunFor(1);
        _shards = Shards();
    }

    private int Holder(int shard) =>
        _cluster
            .Monitor.Map.Locate(_cluster.Group)
            .Acting.Single(osd => StoredShards.ShardOf(_cluster.Store(osd.Value), Collection) == shard)
            .Value;

    // A shard's length means nothing, so each is read as far as any reaches.
    private string[] Shards() =>
        [
            .. Enumerable
                .Range(0, _cluster.Monitor.Map.FindPool(OsdCluster.Pool)!.Size)
                .Select(shard =>
                {
                    IObjectStore store = _cluster.Store(Holder(shard));
                    (ReadStatus status, BufferSegment data) = _cluster.Loop.Run(
                        () => ObjectStore.Offline.StoreAwait.ReadAsync(store, Collection, s_id, 0, 64 * Block),
                        TimeSpan.FromSeconds(1)
                    );
                    string text =
                        $"{status} {Coding.Crc32C.Compute(data.Span.TrimEnd((byte)0))} "
                        + $"{store.AllOmap(Collection, s_id).Count()} "
                        + string.Concat(
                            store.GetAttributes(Collection, s_id).Select(one => Convert.ToHexString(one.Value.Span))
                        );
                    data.Buffer?.Release();
                    return text;
                }),
        ];

    private void AssertRepaired()
    {
        _cluster.WaitClean();
        Assert.Equal(_shards, Shards());
        Assert.Equal(_content, _cluster.Read(Name));
        Assert.Equal(0, Primary.RarePaths[(int)RarePath.ScrubStatisticsWrong]);
    }

    private void Harm(int shard, Damage damage)
    {
        int osd = Holder(shard);
        _cluster.Store(osd).TryGetAttribute(Collection, s_id, BlockMap.Attribute, out ReadOnlyMemory<byte> packed);
        byte[] map = packed.ToArray();
        var transaction = new Transaction();
        switch (damage)
        {
            case Damage.SwappedBlocks:
                ObjectId spare = Placement.ObjectOf("spare");
                transaction.Clone(Collection, s_id, spare);
                transaction.CloneRange(Collection, spare, s_id, 0, Block, Block);
                transaction.CloneRange(Collection, spare, s_id, Block, Block, 0);
                transaction.Remove(Collection, spare);
                break;
            case Damage.Lengthened:
                ObjectId copy = Placement.ObjectOf("spare");
                transaction.Clone(Collection, s_id, copy);
                transaction.CloneRange(Collection, copy, s_id, 0, Block, 40 * Block);
                transaction.Remove(Collection, copy);
                break;
            case Damage.OtherShardsNumber:
                map[BlockMap.ShardAt] = (byte)(shard == 0 ? 1 : 0);
                transaction.SetAttribute(Collection, s_id, BlockMap.Attribute, map);
                break;
            case Damage.GarbledMap:
                transaction.SetAttribute(Collection, s_id, BlockMap.Attribute, map.AsSpan(0, 7));
                break;
            case Damage.NoMap:
                transaction.RemoveAttribute(Collection, s_id, BlockMap.Attribute);
                break;
            default:
                ScrubTests.Harm(_cluster, osd, Name, Enum.Parse<ScrubTests.Damage>(damage.ToString()));
                return;
        }

        _cluster.Store(osd).Submit(transaction, null, 0);
    }
}
