using Xunit;
using Xunit.Sdk;

namespace Storage.Tests.Kit.Tools;

/// <summary>Like <see cref="FactWithAttribute"/>, for a theory.</summary>
/// <param name="programs">Their names.</param>
[TraitDiscoverer(TestTraits.OfPrograms, TestTraits.Assembly)]
internal sealed class TheoryWithAttribute(params string[] programs) : TheoryAttribute, ITraitAttribute
{
    public override string? Skip { get; set; } = Programs.WhyMissing(programs);
}
