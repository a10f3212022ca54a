using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>What an OSD lets each identity do.</summary>
public sealed class RightsTests
{
    private readonly OsdCluster _cluster = new(3);

    [Theory]
    [InlineData("cluster rw", Access.None, Access.None)]
    [InlineData("volumes r", Access.Read, Access.None)]
    [InlineData("volumes rw", Access.All, Access.None)]
    [InlineData("profile rbd pool=p", Access.All, Access.None)]
    [InlineData("profile rbd-read-only pool=p", Access.Read, Access.None)]
    [InlineData("volumes rw pool=other", Access.None, Access.None)]
    [InlineData("volumes rw pool=p namespace=acme", Access.None, Access.None)]
    [InlineData("objects r", Access.Read, Access.None)]
    [InlineData("objects rw pool=p", Access.All, Access.None)]
    [InlineData("s3 rw", Access.None, Access.All)]
    [InlineData("node", Access.All, Access.All)]
    [InlineData("admin", Access.All, Access.All)]
    [InlineData("monitor", Access.All, Access.All)]
    public void EachCapabilityAllowsItsOperationsAndNoOthers(string capability, Access volumes, Access secrets)
    {
        _cluster.WaitClean();
        Allow(capability);
        using ObjectClient client = _cluster.NewClient(8, new Principal("x", "key"));
        foreach ((string use, Access allowed) in ((string, Access)[])[("block", volumes), ("object", secrets)])
        {
            Change(increment =>
                increment.Pools.Add(
                    _cluster.Monitor.Map.FindPool(OsdCluster.Pool)! with
                    {
                        Name = "p",
                        Application = use,
                    }
                )
            );
            Assert.All(Enum.GetValues<OperationCode>(), code =>
                Assert.Equal(
                    allowed.HasFlag(OperationStep.Changes(code) ? Access.Write : Access.Read),
                    Try(client, code) != ResultCode.NotPermitted
                )
            );
        }
    }

    [Theory]
    [InlineData("objects rw, volumes rw, s3 rw, cluster rw", false)]
    [InlineData("admin", true)]
    [InlineData("node", true)]
    [InlineData("monitor", true)]
    public void OnlyOperatorsReachJobsSchedulesAndTargets(string capabilities, bool isAllowed)
    {
        _cluster.WaitClean();
        Allow(capabilities);
        using ObjectClient client = _cluster.NewClient(8, new Principal("x", "key"));
        Assert.NotEqual(ResultCode.NotPermitted, Try(client, OperationCode.Write, "volume_job"));
        foreach (
            string name in (string[])
                ["volume_jobs", "volume_schedules.7", "volume_targets_12ab", "volume_block_targets"]
        )
        {
            Assert.All(Enum.GetValues<OperationCode>(), code =>
                Assert.Equal(isAllowed, Try(client, code, name) != ResultCode.NotPermitted)
            );
        }
    }

    [Fact]
    public void RightsEndWithTheEpochThatEndsThem()
    {
        _cluster.WaitClean();
        Allow("objects rw");
        using ObjectClient client = _cluster.NewClient(8, new Principal("x", "key"));
        Assert.Equal(ResultCode.Ok, Run(() => OsdCluster.WriteAsync(client, "a", [1])));
        Allow("objects r");
        Assert.Equal(ResultCode.NotPermitted, Run(() => OsdCluster.WriteAsync(client, "a", [2])));
        Assert.Equal([1], Run(() => OsdCluster.ReadAsync(client, "a")));
        Allow("objects rw", key: "another");
        Assert.Equal(ResultCode.NotPermitted, Try(client, OperationCode.Read));
    }

    [Fact]
    public void AnIdentityThatIsNewerThanTheOsdsMapWaitsForIt()
    {
        _cluster.WaitClean();
        using ObjectClient client = _cluster.NewClient(
            8,
            new Principal("x", "key", Since: _cluster.Monitor.Map.Epoch.Next)
        );
        Task<ResultCode> write = Run(() => Task.FromResult(OsdCluster.WriteAsync(client, "a", [1])));
        _cluster.Loop.RunFor(TimeSpan.FromSeconds(1));
        Assert.False(write.IsCompleted);
        Allow("objects rw");
        Assert.Equal(ResultCode.Ok, Run(() => write));
    }

    private void Allow(string capability, string key = "key") =>
        Change(increment =>
            increment.Security = new ClusterSecurity { Mode = NetworkMode.Secure }
                .With(new Entity("x", Capabilities.Parse(capability), [key]))
                .ChangesSince(ClusterSecurity.None)
        );

    private void Change(Action<ClusterMapIncrement> change)
    {
        _cluster.Monitor.ChangeNow(change);
        _cluster.Loop.RunFor(TimeSpan.FromMilliseconds(100));
    }

    private ResultCode Try(ObjectClient client, OperationCode code, string name = "a") =>
        Run(async () =>
        {
            ObjectOperation operation = OperationStep.CarriesData(code)
                ? new ObjectOperation().AddData(code, 0, [1])
                : new ObjectOperation().Add(code);
            using OperationResult result = await client.ExecuteAsync(OsdCluster.Pool, name, operation, default);
            operation.Clear();
            return result.Result;
        });

    private T Run<T>(Func<Task<T>> action) => _cluster.Loop.Run(action, TimeSpan.FromSeconds(5));
}
