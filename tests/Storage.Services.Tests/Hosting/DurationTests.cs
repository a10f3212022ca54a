using Storage.Coding;
using Xunit;

namespace Storage.Hosting.Tests;

public sealed class DurationTests
{
    [Theory]
    [InlineData("500ms", 0.5)]
    [InlineData("30", 30)]
    [InlineData("30s", 30)]
    [InlineData(" 30 sec ", 30)]
    [InlineData("1.5m", 90)]
    [InlineData("2 Minutes", 120)]
    [InlineData("4h", 14_400)]
    [InlineData("2d", 172_800)]
    [InlineData("1w", 604_800)]
    public void TimesAreReadAsPeopleWriteThem(string text, double seconds) =>
        Assert.Equal(TimeSpan.FromSeconds(seconds), Durations.Parse(text));

    [Theory]
    [InlineData("")]
    [InlineData("s")]
    [InlineData("soon")]
    [InlineData("-5s")]
    [InlineData("5 parsecs")]
    [InlineData("1e9s")]
    [InlineData("NaN")]
    public void WhatIsNoTimeIsRefused(string text) =>
        Assert.Contains(
            "is no time",
            Assert.Throws<OperatorException>(() => Durations.Parse(text)).Message,
            StringComparison.Ordinal
        );

    [Theory]
    [InlineData("0s")]
    [InlineData("61m")]
    [InlineData("99999999999999999999999999w")]
    public void TheRangeIsNamedWhereATimeIsOutOfIt(string text)
    {
        var refusal = Assert.Throws<OperatorException>(() =>
            Durations.Parse(text, TimeSpan.FromSeconds(1), TimeSpan.FromHours(1))
        );
        Assert.EndsWith("from 1.0s to 1h 0m.", refusal.Message, StringComparison.Ordinal);
    }
}
