using System.Text.RegularExpressions;
using Xunit;

namespace Storage.Source.Tests;

/// <summary>What people type is read by <c>Amount</c>, <c>ByteRates</c>, <c>Durations</c>, <c>Dates</c> and
/// <c>TimeZones</c>, so that a text means the same in every face.</summary>
public sealed partial class TypedValueTests
{
    // The readers, and code that reads what a program has written, or what another standard defines.
    private static readonly string[] s_exempt =
    [
        "src/Storage.Base/Coding/Text/",
        "src/Storage.Backup/VolumeBackup.cs",
        "src/Storage.Dashboard/Show.cs",
        "src/Storage.Hosting/Incidents/LogExcerpt.cs",
        "src/Storage.Observability/Metering/UsageBucket.cs",
        "src/Storage.S3/",
        "src/Storage.Services/Schedules/ScheduledSnapshots.cs",
        "src/Storage.Simulation/",
    ];

    [Fact]
    public void OnlyTheReadersParseTimesAndUnits() =>
        Repository.ExpectNone(
            from file in Repository.Files(".cs", ".razor")
            where file.StartsWith("src/", StringComparison.Ordinal)
            where !s_exempt.Any(own => file.StartsWith(own, StringComparison.Ordinal))
            from Match call in OwnParsing().Matches(Repository.Read(file))
            select $"{file} has {call.Value}: use a reader of src/Storage.Base/Coding/Text"
        );

    [Fact]
    public void CommandsAndTheDashboardShowTheReadersWarnings() =>
        Repository.ExpectNone(
            from file in Repository.Files(".cs", ".razor")
            where file.Split('/') is ["src", "Storage.Cli" or "Storage.Dashboard", ..]
            from Match call in ReaderCall().Matches(Repository.Read(file))
            where !call.Value.Contains("Warn", StringComparison.Ordinal)
            select $"{file} drops the warnings of {call.Value}"
        );

    [GeneratedRegex(
        @"\b(DateTime(Offset)?|DateOnly|TimeOnly|TimeSpan)\.(Try)?Parse\w*|FindSystemTimeZoneById"
            + @"|\.(EndsWith|Replace)\(""([KMGT]i?B?|/s|ms)"""
    )]
    private static partial Regex OwnParsing();

    [GeneratedRegex(@"\b(Amount\.ParseBytes|ByteRates\.Parse|Durations\.Parse(Kept)?|Dates\.ParseMoment)\([^;]*")]
    private static partial Regex ReaderCall();
}
