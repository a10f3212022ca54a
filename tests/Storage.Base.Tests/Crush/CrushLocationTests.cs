using Xunit;

namespace Storage.Crush.Tests;

public sealed class CrushLocationTests
{
    [Fact]
    public void ALocationWithOneNameAtTwoLevelsIsRefused()
    {
        ArgumentException refusal = Assert.Throws<ArgumentException>(() =>
            CrushMap.CreateDefault().WithDevice(0, "osd.0", 1, "ssd", [("host", "a"), ("rack", "a")])
        );
        Assert.Contains("'a' twice", refusal.Message, StringComparison.Ordinal);
    }
}
