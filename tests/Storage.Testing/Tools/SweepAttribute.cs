using System.Reflection;
using Xunit.Abstractions;
using Xunit.Sdk;

namespace Storage.Tests.Kit.Tools;

/// <summary>Marks a test that takes its seeds or steps from <see cref="Effort"/>. It has the trait
/// <c>Length=sweep</c>, by which <c>tests/run --long</c> finds it to run it in full.</summary>
[AttributeUsage(AttributeTargets.Method)]
[TraitDiscoverer("Storage.Tests.Kit.Tools.SweepAttribute+Discoverer", "Storage.Testing")]
internal sealed class SweepAttribute : BeforeAfterTestAttribute, ITraitAttribute
{
    private static readonly AsyncLocal<bool> s_isRunning = new();

    /// <summary>Whether the calling test has this attribute.</summary>
    public static bool IsRunning => s_isRunning.Value;

    public override void Before(MethodInfo methodUnderTest) => s_isRunning.Value = true;

    public override void After(MethodInfo methodUnderTest) => s_isRunning.Value = false;

    /// <summary>Made by xUnit, which knows it by its name.</summary>
    public sealed class Discoverer : ITraitDiscoverer
    {
        public IEnumerable<KeyValuePair<string, string>> GetTraits(IAttributeInfo traitAttribute) =>
            [new("Length", "sweep")];
    }
}
