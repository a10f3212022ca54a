using Xunit;
using Xunit.Sdk;

namespace Storage.Tests.Kit.Tools;

/// <summary>A test that runs foreign programs. Where one is missing it is skipped, with the Debian package that has it;
/// <c>tests/run</c> installs them where it may, and leaves the test out with <c>--quick</c>.</summary>
/// <param name="programs">Their names, as on a command line, or <c>python:MODULE</c> for a module of Debian's Python,
/// or the file name of a shared library, or a constant of <see cref="Programs"/>.</param>
[TraitDiscoverer(TestTraits.OfPrograms, TestTraits.Assembly)]
internal sealed class FactWithAttribute(params string[] programs) : FactAttribute, ITraitAttribute
{
    public override string? Skip { get; set; } = Programs.WhyMissing(programs);
}
