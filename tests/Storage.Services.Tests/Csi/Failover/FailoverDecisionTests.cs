using Storage.Coding;
using Storage.Csi.Failover;
using Xunit;

namespace Storage.Csi.Tests.Failover;

public sealed class FailoverDecisionTests
{
    private readonly NodeTable _table = new(TimeSpan.FromSeconds(60));

    [Fact]
    public void AnOutageCountsFromWhenItIsSeenAndEndsWithTheSilenceOfTheMaps()
    {
        Apply(100, isComplete: true, Node("a", "long ago"), Node("b"));
        Assert.Empty(Judge(144));
        Assert.Equal(["a Examine"], Judge(145));

        // Neither another list nor another change of the node begins the wait anew.
        Apply(150, isComplete: true, Node("a", "long ago") with { Version = "2" }, Node("b"));
        Assert.True(_table.MayFree(Node("a", "long ago"), TimeSpan.FromSeconds(160)));

        // It has reported in between.
        Assert.False(_table.MayFree(Node("a", "just now"), TimeSpan.FromSeconds(160)));
        Apply(160, isComplete: false, Node("a", "just now"));
        Assert.Empty(Judge(204));
        Assert.Equal(["a Examine"], Judge(205));
    }

    [Fact]
    public void ANodeIsLeftIfItIsExemptOrHasNoVolumesAndOneThatReturnsLosesItsMarkedPods()
    {
        KubernetesNode exempt = Node("exempt", "x") with { IsExempt = true };
        Apply(0, isComplete: true, exempt, Node("empty", "x") with { Volumes = [] }, Node("b"));
        Apply(0, isComplete: false, Node("back") with { MarkedPods = ["uid"] });
        Assert.Equal(["back RestartPods"], Judge(1000));
    }

    [Fact]
    public void NothingIsFreedWhileMoreThanHalfOfTheNodesSeemDead()
    {
        Apply(0, isComplete: true, Node("a", "x"), Node("b"), Node("c"), Node("d"));
        Apply(1, isComplete: false, Node("b", "x"));
        Assert.Equal(["b Examine", "a Examine"], Judge(100));

        _table.Apply(new([(Node("d"), true)], false, ""), TimeSpan.FromSeconds(100));
        Assert.Equal(["b Hold", "a Hold"], Judge(100));
        Assert.False(_table.MayFree(Node("a", "x"), TimeSpan.FromSeconds(100)));

        Apply(101, isComplete: true, Node("a", "x"), Node("c"));
        Assert.Equal(["a Examine"], Judge(101));
    }

    [Fact]
    public void APodThatStaysKeepsAllThatHangsTogetherWithItByVolumes()
    {
        string[] volumes = ["a", "b", "c", "d", "unused"];
        KubernetesPod[] pods =
        [
            Pod("far", "b", "c"),
            Pod("near", "a", "b"),
            Pod("static", "a") with
            {
                Controller = "Node",
            },
            Pod("free", "d", "not attached yet"),
            Pod("stateless"),
        ];
        var plan = EvictionPlan.Of(pods, volumes, volumes);
        Assert.Equal(["free"], plan.Pods.Select(pod => pod.Id.Name));
        Assert.Equal(["d", "unused"], plan.Volumes);
        Assert.Equal(["far", "near", "static"], plan.Staying.Keys.Select(pod => pod.Name).Order());
        Assert.Single(plan.PodsBehind(["d"]));
        Assert.Empty(plan.PodsBehind(["unused"]));
    }

    [Theory]
    [InlineData("5s", "https://127.0.0.1:1", "15")]
    [InlineData("30s", "http://127.0.0.1:1", "https://HOST:PORT")]
    [InlineData("30s", "https://user:secret@127.0.0.1:1", "https://HOST:PORT")]
    [InlineData(null, "https://127.0.0.1:1", "need --failover-after")]
    public void WrongOptionsAreRefused(string? after, string api, string advice) =>
        Assert.Contains(
            advice,
            Assert.Throws<OperatorException>(() => FailoverOptions.Parse(after, api, null)).Message,
            StringComparison.Ordinal
        );

    private static KubernetesNode Node(string name, string? unknownSince = null) =>
        new(new("Node", "", name, name), "1", unknownSince) { Volumes = ["v"] };

    private static KubernetesPod Pod(string name, params string[] volumes) =>
        new(new("Pod", "shop", name, name), "ReplicaSet", volumes);

    private void Apply(int seconds, bool isComplete, params KubernetesNode[] nodes) =>
        _table.Apply(new([.. nodes.Select(node => (node, false))], isComplete, ""), TimeSpan.FromSeconds(seconds));

    private string[] Judge(int seconds) =>
        [.. _table.JudgeAll(TimeSpan.FromSeconds(seconds)).Select(one => $"{one.Node.Id.Name} {one.Verdict}")];
}
