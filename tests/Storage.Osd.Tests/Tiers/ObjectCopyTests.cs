using Storage.Client;
using Storage.Messaging;
using Storage.Tests.Kit.Osd;
using Xunit;
using static Storage.Tests.Kit.Osd.OsdCluster;

namespace Storage.Osd.Tests;

/// <summary>Whatever clients could store, a mover must be able to send.</summary>
public sealed class ObjectCopyTests
{
    private const string Name = "object";
    private const int Large = 2_900_000; // one fits into a message and into an object's attributes, and two do not

    private readonly OsdCluster _cluster = new(3);
    private readonly byte[] _large = new byte[Large];

    public ObjectCopyTests()
    {
        _cluster.EditPool(pool => pool with { SnapshotSequence = 1 });
        new Random(1).NextBytes(_large);
    }

    [Fact]
    public void An_object_moves_whose_versions_differ_by_more_attributes_than_a_message_holds()
    {
        string longName = new('n', Large);
        Change([], new ObjectOperation().AddAttribute(OperationCode.SetAttribute, longName, [1]));
        Change([1], new ObjectOperation().AddAttribute(OperationCode.RemoveAttribute, longName));
        Change([1], new ObjectOperation().AddAttribute(OperationCode.SetAttribute, "a", _large));
        MoveAndRead(new ObjectOperation().AddAttribute(OperationCode.GetAttribute, "a"));
    }

    [Fact]
    public void An_object_moves_in_which_one_attribute_has_taken_the_room_of_another()
    {
        Change([], new ObjectOperation().AddAttribute(OperationCode.SetAttribute, "a", [1]));
        Change([], new ObjectOperation().AddAttribute(OperationCode.SetAttribute, "b", _large));
        Change([1], new ObjectOperation().AddAttribute(OperationCode.SetAttribute, "b", [1]));
        Change([1], new ObjectOperation().AddAttribute(OperationCode.SetAttribute, "a", _large));
        MoveAndRead(new ObjectOperation().AddAttribute(OperationCode.GetAttribute, "a"));
    }

    [Fact]
    public void An_object_moves_whose_attributes_and_omap_fit_into_no_single_answer()
    {
        Change([], new ObjectOperation().AddAttribute(OperationCode.SetAttribute, "a", _large));
        Change([], new ObjectOperation().Add(OperationCode.SetOmap, key: [1], value: _large));
        MoveAndRead(new ObjectOperation().Add(OperationCode.GetOmap, key: [1]));
    }

    private void Change(ulong[] snapshots, ObjectOperation operation)
    {
        using OperationResult result = _cluster.Execute(Name, operation, new(new SnapshotContext(0, snapshots)));
        Assert.Equal(ResultCode.Ok, result.Result);
    }

    private void MoveAndRead(ObjectOperation read)
    {
        long tier = _cluster.AddTier();
        ObjectMover mover = _cluster.NewMover(20);
        MoveResult move = _cluster.Loop.Run(() => mover.MoveAsync(Pool, Name, Pool, tier), TimeSpan.FromSeconds(60));
        Assert.Equal(MoveOutcome.Moved, move.Outcome);
        using OperationResult result = _cluster.Execute(Name, read);
        Assert.True(result.InlineOf(0).SequenceEqual(_large));
    }
}
