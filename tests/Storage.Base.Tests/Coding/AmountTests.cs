using FsCheck.Xunit;
using Xunit;

namespace Storage.Coding.Tests;

/// <summary>Sizes, rates and counts as people type them.</summary>
public sealed class AmountTests
{
    [Theory]
    [InlineData("10G", 10L << 30, false)]
    [InlineData("10Gi", 10L << 30, false)]
    [InlineData(" 10 GiB ", 10L << 30, false)]
    [InlineData("10 gb", 10_000_000_000, false)]
    [InlineData("100MB", 100_000_000, false)]
    [InlineData("1.1G", 1_181_116_007, false)]
    [InlineData("512 bytes", 512, false)]
    [InlineData("1048576", 1 << 20, false)]
    [InlineData("9223372036854775807", long.MaxValue, false)]
    [InlineData("0", 0, false)]
    [InlineData("100", 100, true)]
    [InlineData("10Gb", 10_000_000_000, true)]
    [InlineData("1.500GB", 1_500_000_000, true)]
    public void ASizeIsReadAndADoubtfulOneIsPointedOut(string text, long bytes, bool warns)
    {
        var warnings = new List<string>();
        Assert.Equal((bytes, warns), (Amount.ParseBytes(text, warnings.Add), warnings.Count > 0));
    }

    [Theory]
    [InlineData("", "is no size")]
    [InlineData("+10G", "is no size")]
    [InlineData("-1", "is no size")]
    [InlineData("1e9", "is no size")]
    [InlineData("10 000", "is no size")]
    [InlineData("8Gbit", "is no size")]
    [InlineData("8EiB", "is no size")]
    [InlineData("1.5", "not a whole number")]
    [InlineData("1,5TiB", "write 1.5TiB.")]
    [InlineData("1,000,000", "write 1000000.")]
    [InlineData("1,000G", "write 1000G if the comma groups thousands, or 1G if")]
    public void WhatIsNoSizeIsRefusedWithAdvice(string text, string advice) =>
        ExpectRefusal(advice, () => Amount.ParseBytes(text));

    [Theory]
    [InlineData("100MiB", 100 << 20, false)]
    [InlineData("100Mi", 100 << 20, false)]
    [InlineData("100 MB/s", 100_000_000, false)]
    [InlineData("100MBps", 100_000_000, false)]
    [InlineData("800Mbit/s", 100_000_000, false)]
    [InlineData("1gbit", 125_000_000, false)]
    [InlineData("1Gbps", 125_000_000, false)]
    [InlineData("100M", 100 << 20, true)]
    [InlineData("100", 100, true)]
    public void ARateCountsBytesUnlessItSaysBits(string text, long bytes, bool warns)
    {
        var warnings = new List<string>();
        Assert.Equal((bytes, warns), (ByteRates.Parse(text, warnings.Add), warnings.Count > 0));
    }

    [Theory]
    [InlineData("100Mb")]
    [InlineData("100mb/s")]
    [InlineData("100mbps")]
    [InlineData("100MBPS")]
    public void ARateThatMayBeBitsIsRefusedWithBothReadings(string text) =>
        ExpectRefusal("write 100MB for bytes, or 100Mbit for bits", () => ByteRates.Parse(text));

    [Fact]
    public void ALetterAloneIsRefusedWhereKubernetesReadsItOtherwise()
    {
        ExpectRefusal("100Mi for powers of 1024, or 100MB for", () => ByteRates.ParseForKubernetes("100M"));
        Assert.Equal(200 << 20, ByteRates.ParseForKubernetes("200Mi"));
    }

    [Fact]
    public void ACountIsWholeAndItsPrefixesAreDecimal()
    {
        Assert.Equal([2000, 2500, 1_000_000], ((string[])["2000", "2.5k", "1M"]).Select(one => Amount.ParseCount(one)));
        ExpectRefusal("2000 if the point groups thousands, or 2 if", () => Amount.ParseCount("2.000"));
        ExpectRefusal("two ways", () => Amount.ParseCount("2,000"));
        ExpectRefusal("no number of objects", () => Amount.ParseCount("2.5", "objects"));
    }

    [Property]
    public bool EveryPrefixScalesSizesAndRatesAlike(ushort number, byte choice)
    {
        int power = (choice % 5) + 1;
        string stem = $"{number}{"KMGTP"[power - 1]}";
        long decimalBytes = number * (long)Math.Pow(1000, power);
        return Amount.ParseBytes(stem + "iB") == (long)number << (10 * power)
            && Amount.ParseBytes(stem + "B") == decimalBytes
            && ByteRates.Parse(stem + "B/s") == decimalBytes
            && ByteRates.Parse(stem + "bit") == decimalBytes / 8;
    }

    [Property]
    public bool WhatAnAnswerShowsIsReadAsNearlyTheSameSize(ushort number, byte shift)
    {
        long bytes = (long)number << (shift % 44);
        return Math.Abs(Amount.ParseBytes(Amount.Bytes(bytes)) - bytes) <= (bytes / 100) + 1;
    }

    private static void ExpectRefusal(string words, Func<long> read) =>
        Assert.Contains(words, Assert.Throws<OperatorException>(() => read()).Message, StringComparison.Ordinal);
}
