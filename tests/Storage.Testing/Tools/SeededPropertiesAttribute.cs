using FsCheck.Xunit;

namespace Storage.Tests.Kit.Tools;

/// <summary>Gives all FsCheck properties of an assembly a fixed seed, or a soak's fresh one, in place of one from the
/// clock. <c>tests/Directory.Build.props</c> applies it.</summary>
[AttributeUsage(AttributeTargets.Assembly)]
internal sealed class SeededPropertiesAttribute : PropertiesAttribute
{
    // The second number is the generator's increment, which has to be odd.
    public SeededPropertiesAttribute() => Replay = $"{Effort.FreshSeed ?? 1},11400714819323198485";
}
