using System.Diagnostics;
using System.Globalization;
using Xunit;

namespace Storage.Backup.Tests;

public sealed class SessionOptionsTests
{
    [Fact]
    public async Task AKilledProcessCountsAsDeadBeforeItsParentHasAskedForIt()
    {
        // The shell becomes a program that never waits for its child.
        using Process parent = Process.Start(
            new ProcessStartInfo("sh", ["-c", "sleep 600 & echo $!; exec sleep 600"]) { RedirectStandardOutput = true }
        )!;
        try
        {
            int number = int.Parse((await parent.StandardOutput.ReadLineAsync())!, CultureInfo.InvariantCulture);
            using var child = Process.GetProcessById(number);
            await UntilAsync(() => File.ReadAllText($"/proc/{parent.Id}/comm") == "sleep\n");
            Assert.True(SessionOptions.IsRunning(number));

            child.Kill();
            await UntilAsync(() => !SessionOptions.IsRunning(number));
            Assert.True(Directory.Exists($"/proc/{number}"));
        }
        finally
        {
            parent.Kill(entireProcessTree: true);
        }
    }

    private static async Task UntilAsync(Func<bool> condition)
    {
        using var patience = new CancellationTokenSource(TimeSpan.FromSeconds(30));
        while (!condition())
        {
            await Task.Delay(10, patience.Token);
        }
    }
}
