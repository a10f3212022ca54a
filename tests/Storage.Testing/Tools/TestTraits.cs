using Xunit.Abstractions;
using Xunit.Sdk;

namespace Storage.Tests.Kit.Tools;

/// <summary>The traits that attributes give their tests, and by which <c>tests/run</c> chooses. xUnit makes these
/// classes by their names.</summary>
internal static class TestTraits
{
    public const string Assembly = "Storage.Testing";
    public const string OfSweep = "Storage.Tests.Kit.Tools.TestTraits+Sweep";
    public const string OfPrograms = "Storage.Tests.Kit.Tools.TestTraits+NeedsPrograms";

    public sealed class Sweep : ITraitDiscoverer
    {
        public IEnumerable<KeyValuePair<string, string>> GetTraits(IAttributeInfo traitAttribute) =>
            [new("Length", "sweep")];
    }

    public sealed class NeedsPrograms : ITraitDiscoverer
    {
        public IEnumerable<KeyValuePair<string, string>> GetTraits(IAttributeInfo traitAttribute) =>
            [new("Needs", "programs")];
    }
}
