using Storage.Invariants;
using Xunit;

namespace Storage.Tests.Kit.Tools;

/// <summary>For tests that provoke a failed assertion, which would otherwise fail them.</summary>
public static class Bugs
{
    /// <summary>Asserts that work on this thread breaks an invariant, and that both the sink and the caller hear of it.
    /// </summary>
    public static InvariantException AssertBreaksInvariant(Action work)
    {
        var reported = new List<InvariantException>();
        InvariantException thrown = Invariant.Divert(reported.Add, () => Assert.Throws<InvariantException>(work));
        Assert.Equal(thrown.Message, Assert.Single(reported).Message);
        return thrown;
    }
}
