using Microsoft.Win32.SafeHandles;
using Xunit;

namespace Storage.Hosting.Tests;

public sealed class LogTrimmerTests : IDisposable
{
    private readonly string _path = Path.GetTempFileName();

    [Theory]
    [InlineData(8000, 8000)]
    [InlineData(9000, LogTrimmer.MostBytes / 2 / 1000)]
    public void ALongLogKeepsItsNewestWholeLines(int written, int kept)
    {
        string[] lines = [.. Enumerable.Range(0, written).Select(number => $"{number}".PadRight(999, 'x'))];
        File.WriteAllLines(_path, lines);
        using (SafeFileHandle log = File.OpenHandle(_path, FileMode.Open, FileAccess.Write, FileShare.ReadWrite))
        {
            LogTrimmer.Trim(log, _path);
        }

        Assert.Equal(lines[^kept..], File.ReadAllLines(_path));
    }

    public void Dispose() => File.Delete(_path);
}
