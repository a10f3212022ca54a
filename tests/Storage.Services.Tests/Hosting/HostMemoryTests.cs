using Storage.Machine;
using Xunit;

namespace Storage.Hosting.Tests;

public sealed class HostMemoryTests
{
    private const long None = long.MaxValue;
    private const string Unit = "/system.slice/system-storage\\x2dosd.slice/storage-osd@3.service";

    // The machine has 1 024 000 bytes. Each file is a path below /sys/fs/cgroup, and its text.
    [Theory]
    [InlineData("0::" + Unit, 1_024_000, None, Unit + "/memory.max=max")]
    [InlineData("0::" + Unit, 1_024_000, 5000, Unit + "/memory.max=9000", Unit + "/memory.high=5000")]
    [InlineData("0::" + Unit, 70_000, 9000, Unit + "/memory.max=9000", "/system.slice/memory.max=70000")]
    [InlineData("0::/", 80_000, None, "/memory.max=80000")]
    [InlineData("0::/system.slice/other.service", 6000, None, "/system.slice/other.service/memory.max=6000")]
    [InlineData("5:cpu:/a\n4:memory:/docker/1f\n0::/", 3000, None, "/memory/memory.limit_in_bytes=3000")]
    [InlineData("4:memory:/a", 1_024_000, None, "/memory/a/memory.limit_in_bytes=9223372036854771712")]
    public void LimitsOfGroupsAreSharedButForThatOfTheOwnUnit(string groups, long shared, long own, params string[] set)
    {
        Dictionary<string, string> files = set.Select(file => file.Split('='))
            .ToDictionary(file => "/sys/fs/cgroup" + file[0], file => file[1] + "\n");
        files["/proc/meminfo"] = "MemTotal:           1000 kB\nMemFree:             200 kB\n";
        files["/proc/self/cgroup"] = groups + "\n";
        Assert.Equal(new HostMemory(shared, own), HostMemory.Read(files.GetValueOrDefault));
    }

    [Fact]
    public void ASystemThatTellsNothingHasNoMemoryAndNoLimit() =>
        Assert.Equal(new HostMemory(0, None), HostMemory.Read(_ => null));

    [Fact]
    public void ThisMachineHasMoreThanThisProcess() =>
        Assert.InRange(HostMemory.Read().SharedBytes, Environment.WorkingSet, 1L << 50);
}
