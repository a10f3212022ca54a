using Storage.Nodes.Processes;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Nodes.Tests;

public sealed class DaemonProcessTests
{
    [Fact]
    public void AMonitorHasTheSameRuntimeUnderSystemd() =>
        Assert.Contains(
            "Environment=" + string.Join(' ', DaemonProcess.MonitorRuntime.Select(one => $"{one.Name}={one.Value}")),
            File.ReadAllLines(Checkout.PathOf("packaging/systemd/storage-mon@.service"))
        );

    [Fact]
    public void AnOsdHasTheSameRuntimeUnderSystemd() =>
        Assert.Contains(
            "Environment=" + string.Join(' ', DaemonProcess.OsdRuntime.Select(one => $"{one.Name}={one.Value}")),
            File.ReadAllLines(Checkout.PathOf("packaging/systemd/storage-osd@.service"))
        );

    [Theory]
    [InlineData("/opt/storage osd run --data /d/osd.1")]
    [InlineData("/usr/bin/dotnet /opt/storage.dll osd run --data /d/osd.1")]
    [InlineData("/opt/storage osd run --fault-injection --data /d/osd.1")]
    public void ADaemonIsKnownByItsCommandLine(string line) => Assert.True(IsOurs(line));

    // The last is what a process has while it becomes another program.
    [Theory]
    [InlineData("/bin/sh -c script sh /d/log /opt/storage osd run --data /d/osd.1")]
    [InlineData("setsid -- /opt/storage osd run --data /d/osd.1")]
    [InlineData("setsid -- /usr/bin/dotnet /opt/storage.dll osd run --data /d/osd.1")]
    [InlineData("/opt/storage osd run --data /d/osd.11")]
    [InlineData("/opt/storage mon run --data /d/osd.1")]
    [InlineData("/opt/storage")]
    [InlineData("")]
    public void WhatIsToBecomeTheDaemonOrIsAnotherIsNot(string line) => Assert.False(IsOurs(line));

    [Theory]
    [InlineData(
        "osd.1 runs a second time",
        "2026-01-02T03:04:05.678Z info: osd.1[1] osd.1 started with 3 PGs",
        "2026-01-02T03:04:05.678Z crit: osd.1[0] osd.1 cannot start: osd.1 runs a second time",
        ""
    )]
    [InlineData(
        "osd.1 cannot go on and ends: fsync",
        "2026-01-02T03:04:05.678Z fail: osd.1[0] Details System.IO.IOException: fsync",
        "2026-01-02T03:04:05.678Z crit: osd.1[0] osd.1 cannot go on and ends: fsync"
    )]
    [InlineData("/d/daemon.json is missing", "storage: /d/daemon.json is missing")]
    [InlineData(
        "System.InvalidOperationException: bug",
        "Unhandled exception. System.InvalidOperationException: bug",
        "   at A.B()"
    )]
    [InlineData("sh: 1: not found", "sh: 1: not found", "")]
    [InlineData(null, "")]
    public void WhyADaemonEndedIsTheLastReasonInItsLog(string? reason, params string[] lines) =>
        Assert.Equal(reason, DaemonProcess.LastReason(lines));

    private static bool IsOurs(string line) =>
        DaemonProcess.IsCommandLine(line.Replace(' ', '\0') + "\0", "osd", "/d/osd.1");
}
