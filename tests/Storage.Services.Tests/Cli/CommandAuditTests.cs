using Storage.Cli.Commands;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Cli.Tests;

public sealed class CommandAuditTests
{
    [Theory]
    [InlineData("volume rm vm1 --now --json", "volume rm vm1 --now")]
    [InlineData("--data /etc/a volume create vm1 --size 1G", "volume create vm1 --size=1G")]
    [InlineData("s3 user create ann --admin", "s3 user create ann --admin")]
    [InlineData("s3 quota --user ann --max-size 1G", "s3 quota --user=ann --max-size=1G")]
    [InlineData("volume meta set vm1 db hush", "volume meta set vm1 db (hidden)")]
    [InlineData("mirror peer import hush", "mirror peer import (hidden)")]
    [InlineData("s3 quota --user ann", "s3 quota --user=ann")] // this lifts her limits
    [InlineData("bench --pool fast", "bench --pool=fast")]
    [InlineData("volume qos vm1", null)]
    [InlineData("volume snapshot ls vm1", null)]
    [InlineData("osd out 1", null)] // the monitors see that themselves
    public void ACommandThatChangesSomethingIsDescribedWithoutItsSecrets(string line, string? expected)
    {
        System.CommandLine.ParseResult parsed = StorageCommand.Parse(line.Split(' '));

        AuditEntry? entry = CommandAudit.Describe(parsed, $"'{line}' has failed");

        Assert.Empty(parsed.Errors);
        Assert.Equal(expected, entry is null ? null : AuditText.DeedOf(entry));
        Assert.DoesNotContain("hush", entry?.Reason ?? "", StringComparison.Ordinal);
    }
}
