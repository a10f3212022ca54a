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
    [InlineData("osd out 1", "osd out 1")]
    [InlineData("config set mon x_note 7", "config set mon x_note 7")]
    [InlineData("daemon stop s3.0", "daemon stop s3.0")]
    [InlineData("node stop", "node stop")]
    [InlineData("--data osd.3 store grow --size 2G", "store grow --size=2G --data=osd.3")]
    [InlineData("store fsck --data osd.3 --repair", "store fsck --repair --data=osd.3")]
    [InlineData("cluster shutdown", "cluster shutdown")]
    [InlineData("cluster export state.bin --key-file /dev/null", "cluster export state.bin --key-file=/dev/null")]
    [InlineData("cluster export state.bin --key-file -", "cluster export state.bin --key-file=-")]
    [InlineData("cluster export state.bin --key-file hush", "cluster export state.bin --key-file=(hidden)")]
    [InlineData("notify add ops --secret-file hush", "notify add ops --secret-file=(hidden)")]
    [InlineData("s3 import ann:hush@old.test", "s3 import (hidden)")]
    [InlineData("s3 import http://old.test", "s3 import http://old.test")]
    [InlineData("join hush", "join (hidden)")]
    [InlineData("cluster secure --token hush", "cluster secure --token=(hidden)")]
    [InlineData("notify add ops --webhook https://chat.test/hush", "notify add ops --webhook=(hidden)")]
    [InlineData("notify add ops --smtp ann:hush@mail.test", "notify add ops --smtp=(hidden)")]
    [InlineData("target info vm1 --secrets", "target info vm1 --secrets")]
    [InlineData("s3 user info ann", "s3 user info ann")]
    [InlineData("target info vm1", null)]
    [InlineData("status", null)]
    [InlineData("osd run", null)]
    [InlineData("node refresh", null)]
    public void ACommandThatChangesSomethingIsDescribedWithoutItsSecrets(string line, string? expected)
    {
        System.CommandLine.ParseResult parsed = StorageCommand.Parse(line.Split(' '));

        AuditEntry? entry = CommandWords.Describe(parsed, $"'{line}' has failed");

        Assert.Empty(parsed.Errors);
        Assert.Equal(expected, entry is null ? null : AuditText.DeedOf(entry));
        Assert.DoesNotContain("hush", entry?.Reason ?? "", StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("https://ann:hush@old.test")]
    [InlineData("https://ann:hush now@old.test")]
    [InlineData("ann:hush@old.test/?from=http://x")]
    public void APasswordInAnAddressIsNotRecorded(string url)
    {
        AuditEntry entry = CommandWords.Describe(StorageCommand.Parse(["s3", "import", url]), $"{url} is wrong")!;

        Assert.DoesNotContain("hush", AuditText.Clean(entry).ToString(), StringComparison.Ordinal);
    }

    [Fact]
    public void TheRulesNameOnlyCommandsThatExist() => Assert.All(CommandWords.Named, name =>
        {
            System.CommandLine.Command? command = StorageCommand.Build();
            foreach (string word in name.Split(' '))
            {
                command = command?.Subcommands.FirstOrDefault(one => one.Name == word);
            }

            Assert.NotNull(command);
        });

    [Theory]
    [InlineData("ann", 0U, "root", "ann")]
    [InlineData(null, 0U, "storage", "root")]
    [InlineData("root", 4_000_000_123U, "root", "uid 4000000123")]
    [InlineData("", null, "storage", "storage")]
    public void TheLoginIsThatOfSudoOrOfTheSessionOrOfTheProcess(string? sudo, uint? uid, string user, string login) =>
        Assert.Equal(login, LoginName.Choose(sudo, uid, user));
}
