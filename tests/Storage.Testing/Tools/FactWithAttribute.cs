using Xunit;

namespace Storage.Tests.Kit.Tools;

/// <summary>A test that runs foreign programs. Where one is missing it is skipped, with the Debian package that has it;
/// <c>tests/run</c> installs them where it may.</summary>
/// <param name="programs">Their names, as on a command line, or <c>python:MODULE</c>, or the file name of a
/// shared library.</param>
internal sealed class FactWithAttribute(params string[] programs) : FactAttribute
{
    public override string? Skip { get; set; } = Programs.WhyMissing(programs);
}
