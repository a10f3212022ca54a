using System.Diagnostics;
using Storage.Machine;
using Storage.Reactor;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Hosting.Tests;

public sealed class FolderSpaceTests
{
    [FactAsRoot]
    public void AFullFileSystemIsNamedBeforeAStoreIsOpened()
    {
        string folder = Directory.CreateTempSubdirectory("full-").FullName;
        FolderSpace.Require(folder);
        Assert.True(Run("mount", "-t", "tmpfs", "-o", "size=512k", "none", folder));
        try
        {
            IoException e = Assert.Throws<IoException>(() => FolderSpace.Require(folder));
            Assert.Contains("No space left on device", e.Message, StringComparison.Ordinal);
        }
        finally
        {
            Assert.True(Run("umount", folder));
        }

        Directory.Delete(folder);
    }

    private static bool Run(string program, params string[] arguments)
    {
        using Process process = Process.Start(
            new ProcessStartInfo(program, arguments) { RedirectStandardError = true }
        )!;
        process.WaitForExit();
        return process.ExitCode == 0;
    }
}
