using System.Text;
using Storage.Hosting.Configuration;
using Xunit;

namespace Storage.Hosting.Tests;

public sealed class UnitOptionsFileTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory();

    public void Dispose() => _folder.Delete(recursive: true);

    [Theory]
    [InlineData("OSD_OPTIONS=--log-level debug\r\n", "utf-8", "^$")]
    [InlineData("\ufeff# A comment.\nOSD_OPTIONS=--log-level debug\n", "utf-8", "^$")]
    [InlineData("\ufeffOSD_OPTIONS=--log-level debug\n", "utf-8", "byte-order mark.*OSD_OPTIONS")]
    [InlineData("\ufeff# A comment.\nOSD_OPTIONS=--log-level debug\n", "utf-16", "UTF-16.*none of its options")]
    public void OptionsThatSystemdPassesOverAreNamed(string text, string encoding, string fault)
    {
        byte[] saved = Encoding.GetEncoding(encoding).GetBytes(text);
        File.WriteAllBytes(Path.Combine(_folder.FullName, "storage.conf"), saved);

        Assert.Matches(fault, UnitOptionsFile.FindFault(_folder.FullName) ?? "");
    }
}
