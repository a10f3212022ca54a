using System.Globalization;
using FsCheck.Xunit;
using Xunit;

namespace Storage.Coding.Tests;

/// <summary>Moments and time zones as people type them.</summary>
public sealed class DateTests
{
    [Theory]
    [InlineData("2026-12-24T20:50:00Z", "2026-12-24 20:50:00", false)]
    [InlineData("20261224T205000Z", "2026-12-24 20:50:00", false)]
    [InlineData("2026-12-24T20:50:00.250Z", "2026-12-24 20:50:00", false)]
    [InlineData("2026-12-24 21:50+01:00", "2026-12-24 20:50:00", false)]
    [InlineData("2026-12-24 15:50:00 -0500", "2026-12-24 20:50:00", false)]
    [InlineData("2026-12-24 20:50 UTC", "2026-12-24 20:50:00", false)]
    [InlineData("Thu, 24 Dec 2026 20:50:00 GMT", "2026-12-24 20:50:00", false)]
    [InlineData("2026-07-01 12:00 Europe/Berlin", "2026-07-01 10:00:00", false)]
    [InlineData("2026-12-24 america/new_york", "2026-12-25 04:59:59", false)]
    [InlineData("2026-12-24 20:50", "2026-12-24 20:50:00", true)]
    [InlineData("2026-12-24", "2026-12-24 23:59:59", true)]
    [InlineData("24 Dec 2026", "2026-12-24 23:59:59", true)]
    public void AMomentWithoutAZoneIsInUtcWithAWarning(string text, string utc, bool warns)
    {
        var warnings = new List<string>();
        DateTime moment = Dates.ParseMoment(text, warnings.Add).UtcDateTime;
        Assert.Equal(
            (utc, warns),
            (moment.ToString("yyyy-MM-dd HH:mm:ss", CultureInfo.InvariantCulture), warnings.Count > 0)
        );
    }

    [Theory]
    [InlineData("01/02/2027", "write 2027-02-01 for 1 February, or 2027-01-02 for 2 January")]
    [InlineData("01.02.2027 10:00Z", "two ways")]
    [InlineData("24.12.2026", "write 2026-12-24")]
    [InlineData("2026-10-25 02:30 Europe/Berlin", "02:30:00+02:00 for the time before")]
    [InlineData("2026-03-29 02:30 Europe/Berlin", "does not exist")]
    [InlineData("2026-12-24 20:50 EST", "is no time zone")]
    [InlineData("20:50", "is no time")]
    [InlineData("2026-12", "is no time")]
    [InlineData("2026-02-30", "is no time")]
    [InlineData("0001-01-01T00:00+14:00", "is no time")]
    public void ADoubtfulMomentIsRefused(string text, string advice) =>
        Assert.Contains(
            advice,
            Assert.Throws<OperatorException>(() => Dates.ParseMoment(text)).Message,
            StringComparison.Ordinal
        );

    [Theory]
    [InlineData("CET")]
    [InlineData("+01:00")]
    [InlineData("Etc/GMT-1")]
    [InlineData("localtime")]
    [InlineData("Europe/../UTC")]
    [InlineData("Europe/Berlln")]
    [InlineData("America/Argentina")]
    public void OnlyAPlaceOrUtcIsAZone(string text) =>
        Assert.Contains(
            "Europe/Berlin",
            Assert.Throws<OperatorException>(() => TimeZones.Find(text)).Message,
            StringComparison.Ordinal
        );

    [Fact]
    public void MonthsAndTimesOfDayAreRead()
    {
        Assert.Equal(new DateOnly(2026, 1, 1), Dates.ParseMonth("2026-1"));
        Assert.Equal(new TimeOnly(2, 30), Dates.ParseTimeOfDay("2:30"));
        Assert.Equal(new TimeOnly(14, 30), Dates.ParseTimeOfDay("2:30pm"));
        Assert.Throws<OperatorException>(() => Dates.ParseMonth("01/02"));
        Assert.Throws<OperatorException>(() => Dates.ParseTimeOfDay("2.30"));
    }

    [Property]
    public bool AnOffsetNeverChangesTheMoment(ushort hours, byte quarters)
    {
        DateTimeOffset moment = DateTimeOffset.UnixEpoch.AddSeconds(hours * 9_999_991L);
        DateTimeOffset local = moment.ToOffset(TimeSpan.FromMinutes(15 * ((quarters % 105) - 48)));
        return Dates.ParseMoment(local.ToString("yyyy-MM-dd'T'HH:mm:sszzz", CultureInfo.InvariantCulture)) == moment;
    }
}
