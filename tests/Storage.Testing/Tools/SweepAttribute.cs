using System.Reflection;
using Xunit.Sdk;

namespace Storage.Tests.Kit.Tools;

/// <summary>Marks a test that takes its seeds or steps from <see cref="Effort"/>. It has the trait
/// <c>Length=sweep</c>, by which <c>tests/run --long</c> finds it to run it in full.</summary>
[AttributeUsage(AttributeTargets.Method)]
[TraitDiscoverer(TestTraits.OfSweep, TestTraits.Assembly)]
internal sealed class SweepAttribute : BeforeAfterTestAttribute, ITraitAttribute
{
    private static readonly AsyncLocal<bool> s_isRunning = new();

    /// <summary>Whether the calling test has this attribute.</summary>
    public static bool IsRunning => s_isRunning.Value;

    public override void Before(MethodInfo methodUnderTest) => s_isRunning.Value = true;

    public override void After(MethodInfo methodUnderTest) => s_isRunning.Value = false;
}
