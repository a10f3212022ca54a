using Storage.Invariants;
using Xunit;

namespace Storage.Base.Tests;

public sealed class InvariantTests
{
    [Fact]
    public void AFailureReachesTheSinkWithItsPlaceThoughAHandlerSwallowsIt()
    {
        var reported = new List<InvariantException>();

        Exception? caught = Invariant.Divert(reported.Add, () =>
            Record.Exception(() => Invariant.Holds(reported.Count > 0))
        );

        Assert.IsType<InvariantException>(caught);
        Assert.Equal("Invariant broken: reported.Count > 0", Assert.Single(reported).Message);
        Assert.Contains(nameof(InvariantTests), reported[0].StackTrace, StringComparison.Ordinal);
    }

    [Fact]
    public void EachTestHasASink() => Assert.NotNull(Invariant.Sink);
}
