using Storage.Cli.Nodes;
using Storage.Cluster;
using Storage.Nodes.Results;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Nodes.Tests;

/// <summary>What <c>upgrade status</c>, <c>next</c> and <c>finish</c> end with.</summary>
public sealed class UpgradeAdviceTests
{
    private readonly UpgradeStatus _status = new() { Build = "1.5", FormatLevel = FormatLevel.Newest };

    [Fact]
    public void TheSecondRoundAndTheOldDisksAreNamedWithTheirNodes()
    {
        string[] lines = Advise(
            new UpgradeSteps
            {
                WithNodeRights = { On("c", "osd.2"), On("b", "osd.1"), On("b", "s3.b:80") },
                Unconverted = { On("a", "osd.0") },
            }
        );

        Assert.Equal("b", _status.NextNode);
        Assert.Equal(["osd.0"], _status.UnconvertedOsds);
        Assert.Collection(
            lines,
            line => Assert.Matches("^next: run 'storage upgrade next' on b, .* osd.1, s3.b:80$", line),
            line => Assert.StartsWith("then: run 'storage upgrade next' on c", line),
            line => Assert.StartsWith("then: run 'storage osd convert' on a for osd.0", line)
        );

        static NodeDaemon On(string node, string name) => new() { Node = node, Name = name };
    }

    [Fact]
    public void OldBuildsComeBeforeTheFinish()
    {
        (_status.NextNode, _status.FormatLevel) = ("a", FormatLevel.Tiers);
        Assert.Collection(
            Advise(new UpgradeSteps()),
            line => Assert.StartsWith("next: install 1.5 on a", line),
            line => Assert.StartsWith("then: 'storage upgrade finish'", line)
        );
    }

    [Fact]
    public void OnlyAnUpgradeWithoutStepsLooksComplete() =>
        Assert.StartsWith("all daemons run 1.5", Assert.Single(Advise(new UpgradeSteps())));

    private string[] Advise(UpgradeSteps steps)
    {
        UpgradeSurvey.AddSteps(_status, steps);
        return UpgradeCommands.AdviceFor(_status).Split('\n');
    }
}
