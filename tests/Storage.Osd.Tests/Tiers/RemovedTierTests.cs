using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Osd;
using Xunit;
using static Storage.Tests.Kit.Osd.OsdCluster;

namespace Storage.Osd.Tests;

/// <summary>What becomes of a write that has no answer when its tier is removed.</summary>
public sealed class RemovedTierTests
{
    private const string Name = "object";
    private readonly OsdCluster _cluster = new(3);
    private readonly ObjectClient _writer;
    private readonly long _successor;

    public RemovedTierTests()
    {
        _successor = _cluster.AddTier();
        _cluster.WaitClean();
        _writer = _cluster.NewClient(30);
        Assert.Equal(ResultCode.Ok, Await(Begin(1)));
        foreach (OsdInfo osd in _cluster.Monitor.Map.Osds)
        {
            _cluster.Network.Block(osd.Address.Host, "client30");
        }
    }

    [Fact]
    public void A_write_that_the_tier_may_have_done_does_not_undo_a_later_one()
    {
        Task<ResultCode> write = Begin(2);
        _cluster.RunFor(1);
        Assert.Equal([2], _cluster.Read(Name));
        Assert.Equal(ResultCode.Ok, _cluster.Write(Name, [3]));
        DrainAndWait();
        RemoveTier();

        Assert.Equal(ResultCode.InDoubt, Await(write));
        Assert.Equal([3], _cluster.Read(Name));
        Assert.Equal(ResultCode.Ok, Await(Begin(4)));
    }

    [Fact]
    public void A_repeatable_write_goes_on_in_the_new_tier()
    {
        Task<ResultCode> write = Begin(2, isRepeatable: true);
        DrainAndWait();
        RemoveTier();

        Assert.Equal(ResultCode.Ok, Await(write));
        Assert.Equal([2], _cluster.Read(Name));
    }

    [Fact]
    public void A_write_that_has_met_the_empty_tier_goes_on_in_the_new_one()
    {
        Drain();
        Task<ResultCode> write = Begin(2);
        _cluster.RunFor(1);
        RemoveTier();

        Assert.Equal(ResultCode.Ok, Await(write));
        Assert.Equal([2], _cluster.Read(Name));
    }

    private Task<ResultCode> Begin(byte value, bool isRepeatable = false) =>
        _cluster.Loop.Invoke(async () =>
        {
            ObjectOperation write = new ObjectOperation().AddData(OperationCode.Write, 0, new[] { value });
            using OperationResult result = await _writer.ExecuteAsync(
                Pool,
                Name,
                write,
                new OperationContext { IsRepeatable = isRepeatable }
            );
            return result.Result;
        });

    private T Await<T>(Task<T> task) => _cluster.Loop.Run(() => task, TimeSpan.FromSeconds(60));

    private void Drain()
    {
        ObjectMover mover = _cluster.NewMover(20);
        Assert.Equal(
            MoveOutcome.Moved,
            Await(_cluster.Loop.Invoke(() => mover.MoveAsync(Pool, Name, Pool, _successor))).Outcome
        );
    }

    private void DrainAndWait()
    {
        Drain();
        _cluster.RunFor(TierTime.GraceIn(_cluster.Monitor.Map).TotalSeconds);
    }

    private void RemoveTier()
    {
        _cluster.EditTiers(tiering => tiering with { Tiers = [tiering.Tiers[1]], Directory = _successor });
        _cluster.RunFor(1);
        _cluster.Network.HealAll();
    }
}
