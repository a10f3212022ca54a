using System.Diagnostics;
using System.Runtime.Versioning;
using Microsoft.Win32.SafeHandles;
using Xunit;

namespace Storage.Coding.Tests;

[SupportedOSPlatform("linux")]
public sealed class UserOutputTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory().FullName;

    private string Target => Path.Combine(_folder, "out");

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Fact]
    public void AFileStaysAsItWasUntilTheOutputIsCommitted()
    {
        File.WriteAllText(Target, "yesterday");
        using (UserOutputStream failing = UserOutputStream.Open(Target))
        {
            failing.Write("half"u8);
            failing.Flush();
            Assert.Equal("yesterday", File.ReadAllText(Target));
        }

        Assert.Equal("yesterday", File.ReadAllText(Target));
        UserOutputStream.Open(Target + "2").Dispose();
        Assert.Equal([Target], Directory.GetFiles(_folder));
    }

    [Fact]
    public void AReplacedFileKeepsItsPermissionsAndTheLinkToIt()
    {
        const UnixFileMode Mode = UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.GroupRead;
        File.WriteAllText(Target, "yesterday");
        File.SetUnixFileMode(Target, Mode);
        string link = File.CreateSymbolicLink(Path.Combine(_folder, "link"), "out").FullName;
        UserOutputStream.WriteAll(link, "today");
        Assert.Equal(
            ("today", Mode, "out"),
            (File.ReadAllText(Target), File.GetUnixFileMode(Target), new FileInfo(link).LinkTarget)
        );
        UserOutputStream.WriteAll(link, "secret"u8, ownerOnly: true);
        Assert.Equal(Mode & ~UnixFileMode.GroupRead, File.GetUnixFileMode(Target));
    }

    [Fact]
    public void AFileThatTheShellHasOpenedIsContinuedAndCutBackAfterAFailure()
    {
        using SafeFileHandle opened = File.OpenHandle(Target, FileMode.Create, FileAccess.Write, FileShare.ReadWrite);
        string descriptor = $"/dev/fd/{opened.DangerousGetHandle()}";
        UserOutputStream.WriteAll(descriptor, "one ");
        UserOutputStream.WriteAll(descriptor, "two");
        using (UserOutputStream failing = UserOutputStream.Open(descriptor))
        {
            failing.Write(" half"u8);
        }

        Assert.Equal("one two", File.ReadAllText(Target));
    }

    [Fact]
    public void AnOutputThatAppendsCannotSeek()
    {
        const int SetFlags = 4,
            Append = 0x400;
        using SafeFileHandle opened = File.OpenHandle(Target, FileMode.Create, FileAccess.Write);
        Assert.Equal(0, Control((int)opened.DangerousGetHandle(), SetFlags, Append));
        using UserOutputStream output = UserOutputStream.Open($"/dev/fd/{opened.DangerousGetHandle()}");
        Assert.False(output.CanSeek);
    }

    [Fact]
    public void TheNullDeviceTakesHolesAndAFullDeviceFails()
    {
        using (UserOutputStream output = UserOutputStream.Open("/dev/null"))
        {
            output.Write("data"u8);
            output.Seek(1L << 40, SeekOrigin.Current);
            output.SetLength(output.Position);
            output.Commit();
        }

        Assert.Throws<IOException>(() => UserOutputStream.WriteAll("/dev/full", "data"));
    }

    [Fact]
    public async Task APipeIsWrittenAndNotReplaced()
    {
        using (var making = Process.Start("mkfifo", [Target]))
        {
            await making.WaitForExitAsync();
        }

        Task<string> reading = Task.Run(() => UserText.ReadText(Target));
        UserOutputStream.WriteAll(Target, "through");
        Assert.Equal("through", await reading);
    }

    [Fact]
    public void AnEndlessInputIsRefusedAtItsLimit() =>
        Assert.Contains(
            "more than 100 bytes",
            Assert.Throws<IOException>(() => UserText.ReadFile("/dev/zero", 100)).Message,
            StringComparison.Ordinal
        );

    [Theory]
    [InlineData("secret\n", "line end")]
    [InlineData("\ufeffsecret", "byte-order mark")]
    public void ARefusedPassphraseGetsAHint(string passphrase, string hint) =>
        Assert.Contains(
            hint,
            UserText.PassphraseHint(System.Text.Encoding.UTF8.GetBytes(passphrase)),
            StringComparison.Ordinal
        );

    [System.Runtime.InteropServices.DllImport("libc", EntryPoint = "fcntl")]
    private static extern int Control(int file, int command, int argument);
}
