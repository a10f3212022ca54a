using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>One PG of 4+2 with units of two blocks, on seven OSDs.</summary>
public sealed class ShardTests
{
    private const int Block = StripeLayout.BlockBytes;
    private const int Stripe = 8 * Block;
    private const string Name = "object";

    private static readonly ObjectId s_id = Placement.ObjectOf(Name);

    private readonly OsdCluster _cluster = new(7, layout: new StripeLayout(4, 2, 2 * Block));
    private readonly byte[] _content = Bytes(1, 3 * Stripe);

    public ShardTests()
    {
        _cluster.WaitClean();
        Assert.Equal(ResultCode.Ok, _cluster.Write(Name, _content));
    }

    private CollectionId Collection => new(_cluster.Group);

    private int[] Acting => [.. _cluster.Monitor.Map.Locate(_cluster.Group).Acting.Select(osd => osd.Value)];

    public static TheoryData<string, int, bool> Cuts()
    {
        var cuts = new TheoryData<string, int, bool>();
        foreach (string write in (string[])["overwrite", "append", "truncate", "remove", "omap"])
        {
            cuts.Add(write, 1, false);
            cuts.Add(write, 3, false);
            cuts.Add(write, 2, true);
            cuts.Add(write, 4, true);
        }

        return cuts;
    }

    [Theory]
    [MemberData(nameof(Cuts))]
    public void AWriteThatOnlySomeShardsHaveIsUndoneUnlessKHaveIt(string kind, int unreached, bool splits)
    {
        int[] acting = Acting;
        string[] before = [.. acting.Select(osd => _cluster.CopyOf(osd, _cluster.Group, s_id))];
        ObjectOperation operation = kind switch
        {
            "overwrite" => new ObjectOperation().AddData(OperationCode.Write, Stripe, Bytes(2, Stripe)),
            "append" => new ObjectOperation().AddData(OperationCode.Append, 0, Bytes(2, 100)),
            "truncate" => new ObjectOperation().Add(OperationCode.Truncate, Stripe),
            "remove" => new ObjectOperation().Add(OperationCode.Remove),
            _ => new ObjectOperation().Add(OperationCode.SetOmap, key: "key"u8, value: "value"u8),
        };
        ObjectClient writer = _cluster.NewClient(9);
        _cluster.Loop.Run(() => OsdCluster.ReadAsync(writer, Name), TimeSpan.FromSeconds(10));
        _cluster.Network.Partition([$"host{acting[0]}"], acting[^unreached..].Select(osd => $"host{osd}"));
        Task write = _cluster.Loop.Invoke(() => writer.ExecuteAsync(OsdCluster.Pool, Name, operation).AsTask());
        _cluster.RunFor(0.3);
        Assert.False(write.IsCompleted);
        string written = _cluster.CopyOf(acting[1], _cluster.Group, s_id);
        Assert.NotEqual(before[1], written);

        _cluster.Loop.Invoke(() =>
        {
            writer.Dispose();
            return 0;
        });
        Array.ForEach(acting, _cluster.Crash);
        _cluster.Network.HealAll();
        _cluster.Split(splits ? 16 : 1);
        Array.ForEach(acting, _cluster.Start);
        _cluster.RunFor(1);
        _cluster.WaitClean();

        Assert.Equal(splits, _cluster.GroupOf(Name) != _cluster.Group);
        string[] after = [.. acting.Select(osd => _cluster.CopyOf(osd, _cluster.GroupOf(Name), s_id))];
        if (unreached > 2)
        {
            Assert.Equal(6 - unreached, Reached(RarePath.WriteUndone));
            Assert.Equal(before, after);
            Assert.Equal(_content, _cluster.Read(Name));
        }
        else
        {
            Assert.Equal(written, after[1]);
            byte[]? content = _cluster.Read(Name);
            Array.ForEach(acting[..2], _cluster.Crash); // so the rebuilt shards are needed
            Assert.Equal(content, _cluster.Read(Name));
        }

        operation.Clear();
    }

    [Fact]
    public void ASmallWriteChangesItsShardAndTheParitiesAlone()
    {
        uint[] before = [.. Enumerable.Range(0, 6).Select(ChecksumOf)];
        Assert.Equal(ResultCode.Ok, _cluster.Write(Name, Bytes(2, Block), Stripe + (2 * Block)));
        Assert.Equal([1, 4, 5], Enumerable.Range(0, 6).Where(shard => ChecksumOf(shard) != before[shard]));
    }

    [Fact]
    public void ASequentialWriterReadsEachStripeOnce()
    {
        for (int offset = 0; offset < _content.Length; offset += Block)
        {
            Bytes(offset, Block).CopyTo(_content, offset);
            Assert.Equal(ResultCode.Ok, _cluster.Write(Name, _content[offset..(offset + Block)], offset));
        }

        // The very first write does not show yet that others will follow.
        Assert.Equal(1 + 3, Reached(RarePath.WaitedForOldBlocks));
        _cluster.Crash(HolderOf(1));
        _cluster.Crash(HolderOf(2));
        Assert.Equal(_content, _cluster.Read(Name));
    }

    [Fact]
    public void ABlockOfASparseObjectTakesOneBlockOnItsShardAndOnEachParity()
    {
        long before = UsedBytes();
        Assert.Equal(ResultCode.Ok, _cluster.Write("sparse", Bytes(2, 100), (50 * Stripe) + (3 * Block)));
        Assert.Equal(3 * Block, UsedBytes() - before);

        Assert.Equal(
            ResultCode.Ok,
            new SnapshotKit(_cluster).Run("sparse", new ObjectOperation().Add(OperationCode.Zero, 0, 60 * Stripe))
        );
        Assert.Equal(before, UsedBytes());
    }

    [Fact]
    public void WithKShardsReadsGoOnAndWritesWait()
    {
        (int first, int second) = (HolderOf(0), HolderOf(3));
        _cluster.Crash(first);
        _cluster.Crash(second);
        _cluster.RunUntil(() => Acting.Length == 4, "two OSDs down");
        ObjectClient writer = _cluster.NewClient(9);
        Task<ResultCode> write = _cluster.Loop.Invoke(() => OsdCluster.WriteAsync(writer, Name, Bytes(2, 10)));
        _cluster.RunFor(5);
        Assert.False(write.IsCompleted);
        Assert.Equal(_content, _cluster.Read(Name));

        _cluster.Start(first);
        _cluster.RunUntil(() => write.IsCompleted, "the write");
        Bytes(2, 10).CopyTo(_content, 0);
        Assert.Equal(_content, _cluster.Read(Name));
    }

    [Fact]
    public void WritesGoOnWhenAShardReturnsOnAnOsdThatIsOut()
    {
        int[] acting = Acting;
        Array.ForEach([Enumerable.Range(0, 7).Except(acting).Single(), acting[1], acting[2]], _cluster.Crash);
        _cluster.Monitor.Edit(new OsdId(acting[2]), osd => osd with { Weight = 0 });
        _cluster.RunUntil(() => _cluster.StateOf(_cluster.Group).Contains("readonly"), "only k shards serve");

        _cluster.Start(acting[2]);
        Assert.Equal(ResultCode.Ok, _cluster.Write(Name, Bytes(2, 10)));
        Epoch settled = _cluster.Monitor.Map.Epoch;
        _cluster.RunFor(5);
        Assert.Equal(settled, _cluster.Monitor.Map.Epoch);
    }

    [Fact]
    public void ASlowShardIsDecodedAround()
    {
        _cluster.Network.SlowDown($"host{HolderOf(2)}", $"host{Acting[0]}", TimeSpan.FromSeconds(2));
        TimeSpan began = _cluster.Loop.Now;
        for (int i = 0; i < 5; i++)
        {
            Assert.Equal(_content, _cluster.Read(Name));
        }

        Assert.InRange(_cluster.Loop.Now - began, TimeSpan.Zero, TimeSpan.FromSeconds(0.5));
        Assert.Equal(1, Reached(RarePath.ShardLate));
    }

    [Fact]
    public void ShardsThatAreAllDamagedInDifferentRowsRepairEachOther()
    {
        int[] holders = [.. Enumerable.Range(0, 6).Select(HolderOf)];
        for (int shard = 0; shard < 6; shard++)
        {
            Assert.True(_cluster.Store(holders[shard]).FlipBit(Collection, s_id, shard * Block));
        }

        Assert.Equal(_content, _cluster.Read(Name));
        Assert.True(Reached(RarePath.GatherHalved) > 0);
        _cluster.RunUntil(() => holders.All(osd => !_cluster.Disk(osd).HasDamage(Name)), "all shards repaired");
        _cluster.WaitClean();
        Assert.Equal(_content, _cluster.Read(Name));
    }

    [Fact]
    public void ARowWithMoreThanMDamagedShardsIsAnErrorUntilItIsWrittenAgain()
    {
        foreach (int shard in (int[])[1, 2, 5])
        {
            Assert.True(_cluster.Store(HolderOf(shard)).FlipBit(Collection, s_id, Block));
        }

        ObjectOperation read = new ObjectOperation().Add(OperationCode.Read, 0, Stripe);
        Assert.Equal(ResultCode.IoError, new SnapshotKit(_cluster).Run(Name, read));

        _cluster.WaitClean();
        foreach (int block in (int[])[3, 5])
        {
            Assert.Equal(
                ResultCode.Ok,
                _cluster.Write(Name, _content[(block * Block)..((block + 1) * Block)], block * Block)
            );
        }

        Assert.Equal(_content, _cluster.Read(Name));
    }

    [Fact]
    public void AnOsdThatTakesAnothersPlaceCopiesItsShardAndNobodyElseMoves()
    {
        int[] before = [.. Enumerable.Range(0, 6).Select(HolderOf)];
        uint[] shards = [.. Enumerable.Range(0, 6).Select(ChecksumOf)];
        _cluster.Monitor.Edit(new OsdId(before[1]), osd => osd with { Weight = 0 });
        _cluster.RunUntil(() => !Acting.Contains(before[1]), "the OSD has left");
        _cluster.WaitClean();

        Assert.Equal([1], Enumerable.Range(0, 6).Where(shard => HolderOf(shard) != before[shard]));
        Assert.Equal(shards, Enumerable.Range(0, 6).Select(ChecksumOf));
        Assert.Equal(0, Reached(RarePath.ShardDecoded));
    }

    [Fact]
    public void AnObjectBeyondTheLimitIsRefused() =>
        Assert.Equal(ResultCode.TooLarge, _cluster.Write(Name, Bytes(2, 2), StripeLayout.LargestObjectBytes - 1));

    private static byte[] Bytes(int seed, int length)
    {
        byte[] bytes = new byte[length];
        new Random(seed).NextBytes(bytes);
        return bytes;
    }

    private int HolderOf(int shard) => Acting.Single(osd => _cluster.IsAlive(osd) && ShardOn(osd) == shard);

    private int ShardOn(int osd) => BlockMap.Of(_cluster.Store(osd), Collection, s_id).Shard;

    // The description of a copy ends with the hash of its data.
    private uint ChecksumOf(int shard) =>
        Convert.ToUInt32(_cluster.CopyOf(HolderOf(shard), _cluster.Group, s_id)[^8..], 16);

    private long Reached(RarePath path) =>
        Enumerable.Range(0, 7).Where(_cluster.IsAlive).Sum(osd => _cluster.Reached(osd, path));

    private long UsedBytes()
    {
        _cluster.RunFor(1); // undo objects go
        return Acting.Sum(osd => _cluster.Store(osd).GetUse(Collection).DataBytes);
    }
}
