using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>A client that sleeps through the whole life of its fence stays fenced.</summary>
public sealed class EndedFenceTests
{
    private const ulong Sleeper = 50;
    private const ulong Owner = 77;
    private const ulong Stranger = 78;

    private readonly OsdCluster _cluster = new(3);
    private readonly ObjectClient _client;

    public EndedFenceTests()
    {
        _cluster.WaitClean();
        _client = _cluster.NewClient(Sleeper);
        Assert.Equal(ResultCode.Ok, ResultOf(Write("one", Owner)));
        _cluster.Network.Partition([$"client{Sleeper}"], [.. Osds, _cluster.Monitor.Address.Host]);
    }

    private string[] Osds => [.. _cluster.Monitor.Map.Osds.Select(osd => osd.Address.Host)];

    [Theory]
    [InlineData(Owner)]
    [InlineData(Sleeper)]
    public void AWriteThatWasOnItsWayIsRefused(ulong fenced)
    {
        Task<ResultCode> late = Write("old", Owner);
        FenceAndForget(fenced);

        _cluster.Network.HealAll();

        Assert.Equal(ResultCode.Blocklisted, ResultOf(late));
        Assert.Equal("new"u8.ToArray(), _cluster.Read("x"));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void AWriteThatBeginsAfterTheClientHasTheNewestMapIsRefused(bool skipsMaps)
    {
        if (skipsMaps)
        {
            _cluster.Network.BreakConnections($"client{Sleeper}", _cluster.Monitor.Address.Host);
        }

        FenceAndForget(Owner);
        _cluster.Monitor.OldestKept = skipsMaps ? _cluster.Monitor.Map.Epoch : new Epoch(1);
        _cluster.Network.HealAll();
        _cluster.RunUntil(() => _client.Map!.Epoch == _cluster.Monitor.Map.Epoch, "the client has the newest map");

        Assert.Equal(ResultCode.Blocklisted, ResultOf(Write("old", Owner)));
        Assert.Equal("new"u8.ToArray(), _cluster.Read("x"));
        Assert.Equal(ResultCode.Ok, ResultOf(Write("under a new lock", Owner + 100)));
        Assert.Equal(ResultCode.Ok, ResultOf(Write("under none", 0)));
    }

    [Fact]
    public void TheEndOfAnothersFenceCostsNoWriteAndKeepsTheirOrder()
    {
        Task<ResultCode>[] waiting = [Write("two", Owner), Write("six", 0)];
        FenceAndForget(Stranger);
        _cluster.Network.Heal($"client{Sleeper}", _cluster.Monitor.Address.Host);
        _cluster.RunUntil(() => _client.Map!.Epoch == _cluster.Monitor.Map.Epoch, "the client has the newest map");
        Task<ResultCode> last = Write("ten", Owner);

        _cluster.Network.HealAll();

        Assert.All([.. waiting, last], write => Assert.Equal(ResultCode.Ok, ResultOf(write)));
        Assert.Equal("ten"u8.ToArray(), _cluster.Read("x"));
    }

    private void FenceAndForget(ulong fenced)
    {
        _cluster.Monitor.ChangeNow(increment => increment.Blocklisted[fenced] = long.MaxValue);
        Assert.Equal(ResultCode.Ok, _cluster.Write("x", "new"u8.ToArray()));
        _cluster.Monitor.ChangeNow(increment => increment.Unblocklisted.Add(fenced));
        _cluster.RunUntil(
            () => Enumerable.Range(0, 3).All(osd => _cluster.Daemon(osd).Map!.EndedFences.Count == 1),
            "all OSDs know that the fence has ended"
        );
    }

    private Task<ResultCode> Write(string content, ulong owner) =>
        _cluster.Loop.Invoke(async () =>
        {
            var write = new ObjectOperation().AddData(OperationCode.Write, 0, Encoding.UTF8.GetBytes(content));
            var context = new OperationContext(LockOwner: owner);
            using OperationResult result = await _client.ExecuteAsync(OsdCluster.Pool, "x", write, context);
            return result.Result;
        });

    private ResultCode ResultOf(Task<ResultCode> write) => _cluster.Loop.Run(() => write, TimeSpan.FromSeconds(30));
}
