using Xunit;

namespace Storage.Tests.Kit.Tools;

/// <summary>A test that mounts file systems or gives files away, and is skipped for other users than root.</summary>
internal sealed class FactAsRootAttribute : FactAttribute
{
    public override string? Skip { get; set; } = Environment.IsPrivilegedProcess ? null : "needs root";
}
