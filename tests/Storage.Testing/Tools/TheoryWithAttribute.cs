using Xunit;

namespace Storage.Tests.Kit.Tools;

/// <summary>Like <see cref="FactWithAttribute"/>, for a theory.</summary>
/// <param name="programs">Their names.</param>
internal sealed class TheoryWithAttribute(params string[] programs) : TheoryAttribute
{
    public override string? Skip { get; set; } = Programs.WhyMissing(programs);
}
