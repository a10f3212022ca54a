using Storage.Block;
using Storage.Cli.Volumes;
using Storage.Coding;
using Storage.Services;
using Xunit;

namespace Storage.Cli.Tests;

/// <summary>Sizes and names as users write them for volume commands.</summary>
public sealed class VolumeInputTests
{
    private static readonly Contracts.Volume s_disk = new() { FullName = "disk", Size = 20L << 30 };

    [Theory]
    [InlineData("10", 10, true)]
    [InlineData("10240", 10240, true)]
    [InlineData("10B", 10, false)]
    [InlineData("64K", 65536, false)]
    [InlineData("1048576", 1 << 20, false)]
    [InlineData("0", 0, false)]
    public void ASmallSizeWithoutAUnitIsBytesAndTheUserIsTold(string text, long bytes, bool isTold)
    {
        List<string> told = [];
        Assert.Equal(bytes, VolumeSizes.Parse(text, told.Add));
        Assert.Equal(isTold, told.Exists(line => line.Contains($"{text}MiB", StringComparison.Ordinal)));
    }

    [Theory]
    [InlineData("2PiB")]
    [InlineData("9223372036854775807")]
    [InlineData("-1")]
    [InlineData("")]
    public void ASizeOutOfRangeIsRefused(string text) =>
        Assert.Throws<OperatorException>(() => VolumeSizes.Parse(text, Assert.Fail));

    [Theory]
    [InlineData("10240", "write 10240B if you mean that, or 10240MiB")]
    [InlineData("10240B", null)]
    [InlineData("10737418240", null)]
    [InlineData("30G", null)]
    public void ShrinkingToANumberThatMayMeanMebibytesIsRefused(string text, string? advice)
    {
        Exception? refusal = Record.Exception(() => VolumeSizes.RefuseAmbiguous(s_disk, text));
        Assert.Equal(advice is null, refusal is null);
        Assert.Contains(advice ?? "", refusal?.Message ?? "", StringComparison.Ordinal);
    }

    [Fact]
    public void APurgeLooksForItsVolumeInThePoolOfTheOption()
    {
        Assert.Equal(new VolumeName("fast", "disk"), VolumeTrashCommands.InPool("disk", "fast"));
        Assert.Equal(new VolumeName("fast", "disk"), VolumeTrashCommands.InPool("fast/disk", null));
        Assert.Throws<OperatorException>(() => VolumeTrashCommands.InPool("slow/disk", "fast"));
    }
}
