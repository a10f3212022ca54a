using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.ObjectStore.Memory;
using Storage.Reactor;
using Storage.Tests.Kit.Osd;
using Storage.Wire;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>Writes that only some members have, in one PG of 2+2.</summary>
public sealed class UndoTests
{
    private const int Block = StripeLayout.BlockBytes;
    private const string Name = "object";

    private static readonly ObjectId s_id = Placement.ObjectOf(Name);

    private readonly OsdCluster _cluster = new(5, layout: new StripeLayout(2, 2, Block));
    private readonly byte[] _content = Bytes(1, 4 * Block);
    private readonly int[] _members;

    public UndoTests()
    {
        _cluster.WaitClean();
        Assert.Equal(ResultCode.Ok, _cluster.Write(Name, _content));
        _members = Acting;
    }

    private CollectionId Collection => new(_cluster.Group);

    private int[] Acting => [.. _cluster.Monitor.Map.Locate(_cluster.Group).Acting.Select(osd => osd.Value)];

    [Fact]
    public void WhatUndoesAllWritesInFlightFitsOneTransactionOfADisk()
    {
        string[] names = [.. Enumerable.Range(0, 80).Select(number => $"index{number}")];
        var kit = new SnapshotKit(_cluster);
        Assert.All(names, name => Assert.Equal(ResultCode.Ok, kit.Run(name, SetValue(Bytes(2, 240 << 10)))));
        string[] before = [.. names.Select(CopyOnSurvivor)];

        Tear(_members[3..], names, () => SetValue([3]));
        var stored = new List<ObjectId>();
        _cluster.Store(_members[1]).ListObjects(Collection, null, int.MaxValue, stored);
        long records = stored
            .SelectMany(id => _cluster.Store(_members[1]).GetAttributes(Collection, id))
            .Sum(attribute => (long)attribute.Value.Length);
        Assert.InRange(records, 1, BufferPool.LargestBuffer / 2);

        _cluster.Crash(_members[0]);
        _cluster.Network.HealAll();
        _cluster.RunUntil(() => _cluster.Reached(_members[1], RarePath.WriteUndone) == names.Length, "all undone");
        Assert.Equal(before, names.Select(CopyOnSurvivor));

        static ObjectOperation SetValue(byte[] value) =>
            new ObjectOperation().Add(OperationCode.SetOmap, key: "key"u8, value: value);

        string CopyOnSurvivor(string name) => _cluster.CopyOf(_members[1], _cluster.Group, Placement.ObjectOf(name));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void ACopyThatDoesNotServeAgainStillGivesTheShardThatATornWriteReplaced(bool isFilledAnew)
    {
        (int returning, int dead, int spare) = (
            _members[0],
            _members[1],
            Enumerable.Range(0, 5).Except(_members).Single()
        );
        Tear(_members[2..], [Name], () => new ObjectOperation().AddData(OperationCode.Write, 0, Bytes(2, 4 * Block)));
        Assert.True(_cluster.Store(_members[2]).FlipBit(Collection, s_id, 0));
        _cluster.Crash(returning);
        _cluster.Crash(dead);
        _cluster.Network.HealAll();

        // The spare takes the shard over. After a further write it is preferred to the copy that returns.
        _cluster.Monitor.Edit(new OsdId(returning), osd => osd with { Weight = 0 });
        _cluster.RunUntil(() => _cluster.StateOf(_cluster.Group).Contains("unfound"), "the object is unfound");
        Assert.Contains(spare, Acting);
        Assert.Equal(ResultCode.Ok, _cluster.Write("other", Bytes(3, Block)));

        if (isFilledAnew)
        {
            _cluster.Monitor.Edit(new OsdId(returning), osd => osd with { Weight = Weight(spare) });
            _cluster.Monitor.Edit(new OsdId(dead), osd => osd with { Weight = 0 });
        }

        _cluster.Start(returning);
        _cluster.RunFor(10);
        Assert.DoesNotContain("unfound", _cluster.StateOf(_cluster.Group), StringComparison.Ordinal);
        Assert.Equal(_content, _cluster.Read(Name));

        uint Weight(int osd) => _cluster.Monitor.Map.FindOsd(new OsdId(osd))!.Weight;
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public void ADiskThatForgetsWritesWhichItHasConfirmedDoesNotUndoThemOnTheOthers(int member)
    {
        int osd = _members[member];
        _cluster.RunFor(1);
        MemoryObjectStore store = _cluster.Store(osd);
        Assert.True(
            store.TryGetAttribute(
                Collection,
                GroupStore.MetaObject,
                GroupStore.InfoAttribute,
                out ReadOnlyMemory<byte> info
            )
        );
        var reader = new WireReader(info.Span);
        var cut = new WireWriter();
        PgLogRecord.WriteCut(cut, PgInfo.Decode(ref reader).LastUpdate);
        var forget = new Transaction();
        forget.SetAttribute(Collection, GroupStore.MetaObject, GroupStore.InfoAttribute, info.Span);
        forget.AppendLog(Collection, cut.ToArray());

        foreach (string name in (string[])["late", "last"])
        {
            Assert.Equal(ResultCode.Ok, _cluster.Write(name, _content));
            forget.Remove(Collection, Placement.ObjectOf(name));
        }

        _cluster.Crash(osd);
        var disk = new MemoryObjectStore(_cluster.Loop, new Random(1), _cluster.Disk(osd));
        disk.Submit(forget, null, 0);
        _cluster.RunFor(0.005);
        disk.Close();
        _cluster.Start(osd);
        _cluster.RunFor(1);
        _cluster.WaitClean();

        Assert.Equal(_content, _cluster.Read("late"));
        Assert.Equal(_content, _cluster.Read("last"));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void AnUnacknowledgedWriteThatKMembersKeptIsRevertedWhenOneOfThemIsLost(int lost)
    {
        Tear(_members[2..], [Name], () => new ObjectOperation().AddData(OperationCode.Write, 0, Bytes(2, 2 * Block)));
        Array.ForEach(_members[2..], _cluster.Crash);
        _cluster.Network.HealAll();
        Assert.Equal(Bytes(2, 2 * Block), _cluster.Read(Name)![..(2 * Block)]);

        _cluster.Crash(_members[lost]);
        Array.ForEach(_members[2..], _cluster.Start);
        _cluster.RunFor(5);
        _cluster.Monitor.Edit(new OsdId(_members[lost]), osd => osd with { LostAt = _cluster.Monitor.Map.Epoch.Next });
        _cluster.RunUntil(
            () => _cluster.StateOf(_cluster.Group).Contains("unfound", StringComparison.Ordinal),
            "unfound"
        );
        _cluster.RunUntil(
            () =>
                _cluster.Daemon(Acting[0]).TryGiveUpUnfound(_cluster.Group, revert: true, out string text)
                && text.Contains("1 objects are back", StringComparison.Ordinal),
            "the object is back"
        );

        _cluster.RunFor(1);
        _cluster.Crash(_members[2]); // so the shard that was rebuilt is needed
        Assert.Equal(_content, _cluster.Read(Name));
    }

    [Fact]
    public void ARevertedObjectIsNotRebuiltFromANewerCloneThatHasSurvived()
    {
        var kit = new SnapshotKit(_cluster);
        kit.Change(pool => pool with { MinSize = 2 });
        Array.ForEach(_members[2..], _cluster.Crash);
        Assert.Equal(ResultCode.Ok, _cluster.Write(Name, Bytes(2, 4 * Block)));
        ObjectId clone = s_id.WithSnapshot(kit.Take());
        Assert.Equal(
            ResultCode.Ok,
            kit.Run(Name, new ObjectOperation().AddData(OperationCode.Write, 0, Bytes(3, 2 * Block)))
        );

        // One of the two that have the live object is lost when only the clone has been recovered.
        Array.ForEach(_members[2..], _cluster.Start);
        for (int step = 0; step < 1_000_000 && !_cluster.Store(_members[3]).TryStat(Collection, clone, out _); step++)
        {
            _cluster.Loop.RunFor(TimeSpan.FromMicroseconds(50));
        }

        _cluster.Crash(_members[1]);
        _cluster.RunFor(5);
        _cluster.Monitor.Edit(new OsdId(_members[1]), osd => osd with { LostAt = _cluster.Monitor.Map.Epoch.Next });
        _cluster.RunUntil(
            () => _cluster.Daemon(Acting[0]).TryGiveUpUnfound(_cluster.Group, revert: true, out _),
            "the order is taken"
        );
        Assert.Equal(_content, _cluster.Read(Name));

        _cluster.ReplaceDisk(_members[1]);
        _cluster.Start(_members[1]);
        _cluster.WaitClean();
        Array.ForEach(_members[2..], _cluster.Crash);
        Assert.Equal(_content, _cluster.Read(Name));
    }

    private static byte[] Bytes(int seed, int length)
    {
        byte[] bytes = new byte[length];
        new Random(seed).NextBytes(bytes);
        return bytes;
    }

    // A client begins writes that some members never get, and goes away.
    private void Tear(int[] unreached, string[] names, Func<ObjectOperation> make)
    {
        ObjectClient writer = _cluster.NewClient(9);
        _cluster.Loop.Run(() => OsdCluster.ReadAsync(writer, Name), TimeSpan.FromSeconds(10));
        _cluster.Network.Partition([$"host{_members[0]}"], unreached.Select(osd => $"host{osd}"));
        ObjectOperation[] operations = [.. names.Select(_ => make())];
        Task[] writes = _cluster.Loop.Invoke(() =>
            names
                .Select((name, i) => (Task)writer.ExecuteAsync(OsdCluster.Pool, name, operations[i]).AsTask())
                .ToArray()
        );
        _cluster.RunFor(0.3);
        Assert.DoesNotContain(writes, write => write.IsCompleted);

        // Otherwise what the primary has sent may still arrive when the partition ends, even after its crash.
        Array.ForEach(unreached, osd => _cluster.Network.BreakConnections($"host{_members[0]}", $"host{osd}"));
        _cluster.Loop.Invoke(() =>
        {
            writer.Dispose();
            return 0;
        });
    }
}
