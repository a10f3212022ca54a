using System.Globalization;
using Storage.Cluster;
using Storage.ObjectStore.Compression;
using Storage.ObjectStore.Metadata;
using Xunit;

namespace Storage.ObjectStore.Tests;

/// <summary>What the store asks of RocksDB, and where it comes from.</summary>
public sealed class MetadataDatabaseTests : IDisposable
{
    private readonly string _folder = Path.Combine(Path.GetTempPath(), "metadata-ü-" + Guid.NewGuid().ToString("N"));

    [Fact]
    public void SettingsReachTheDatabase()
    {
        using var database = new MetadataDatabase(_folder, create: true, 8 << 20, compaction: false);
        string file = Directory.EnumerateFiles(_folder, "OPTIONS-*").Max(StringComparer.Ordinal)!;
        HashSet<string> inForce = [.. File.ReadLines(file).Select(line => line.Trim())];
        Assert.Empty(
            new[]
            {
                "atomic_flush=true",
                "use_direct_io_for_flush_and_compaction=false",
                "writable_file_max_buffer_size=131072",
                "bytes_per_sync=262144",
                "max_open_files=4096",
                "keep_log_file_num=4",
                "max_log_file_size=262144",
                "max_manifest_file_size=262144",
                "max_manifest_space_amp_pct=500",
                "stats_dump_period_sec=0",
                "write_buffer_size=8388608",
                "compression=kNoCompression",
                "disable_auto_compactions=true",
                "level0_file_num_compaction_trigger=8",
                "cache_index_and_filter_blocks=true",
                "pin_l0_filter_and_index_blocks_in_cache=true",
                "index_type=kTwoLevelIndexSearch",
                "partition_filters=true",
                "filter_policy=bloomfilter:10:false",
                "format_version=5", // else releases with RocksDB 7.8 could not read what is written
            }.Except(inForce)
        );
        Assert.True(File.Exists(Path.Combine(_folder, "LOG")));
    }

    [Fact]
    public void TheLongTextLogsOfEarlierReleasesAreRemoved()
    {
        using (new MetadataDatabase(_folder, create: true, 1 << 20)) { }
        File.WriteAllText(Path.Combine(_folder, "LOG"), new string('x', 2 << 20));
        File.WriteAllText(Path.Combine(_folder, "LOG.old.1"), new string('x', 2 << 20));
        File.WriteAllText(Path.Combine(_folder, "LOG.old.2"), "a short one");

        using var database = new MetadataDatabase(_folder, create: false, 1 << 20);

        Assert.Equal(["LOG", "LOG.old.2"], Directory.GetFiles(_folder, "LOG*").Select(Path.GetFileName).Order());
        Assert.InRange(new FileInfo(Path.Combine(_folder, "LOG")).Length, 0, InfoLog.FileBytes);
    }

    [Fact]
    public void CompactionsYieldToLoopsButDoNotHaveTheLowestPriority()
    {
        using var database = new MetadataDatabase(_folder, create: true, 1 << 20);
        int[] nices = [.. Directory.GetDirectories("/proc/self/task").SelectMany(NiceIfCompacting)];
        Assert.Equal(CompactionThreads.Count, nices.Length);
        Assert.All(nices, nice => Assert.InRange(nice, 5, 10)); // tests/run itself may have 10

        static int[] NiceIfCompacting(string thread)
        {
            try
            {
                string[] fields = File.ReadAllText(Path.Combine(thread, "stat")).Split(' ');
                return fields[1] == "(rocksdb:low)" ? [int.Parse(fields[18], CultureInfo.InvariantCulture)] : [];
            }
            catch (IOException)
            {
                return []; // another test's thread has ended
            }
        }
    }

    [Fact]
    public void FailuresNameTheFolderAndLeaveNothingBehind()
    {
        var missing = Assert.Throws<IOException>(() => new MetadataDatabase(_folder, create: false, 1 << 20));
        Assert.Contains(_folder, missing.Message, StringComparison.Ordinal);
        using (new MetadataDatabase(_folder, create: true, 1 << 20)) { }
        var existing = Assert.Throws<IOException>(() => new MetadataDatabase(_folder, create: true, 1 << 20));
        Assert.Contains(_folder, existing.Message, StringComparison.Ordinal);
        using (new MetadataDatabase(_folder, create: false, 1 << 20)) { }
    }

    [Fact]
    public void NativeLibrariesAreThoseOfThePackage()
    {
        using var database = new MetadataDatabase(_folder, create: true, 1 << 20);
        using var packer = new Packer();
        byte[] packed = new byte[4096];
        Assert.NotEqual(0, packer.Pack(PoolCompression.Lz4, 1, new byte[8192], packed));
        Assert.NotEqual(0, packer.Pack(PoolCompression.Zstd, 1, new byte[8192], packed));
        string[] loaded = [.. File.ReadLines("/proc/self/maps").Select(line => line.Split(' ')[^1]).Distinct()];
        foreach (string name in new[] { "librocksdb", "libzstd" })
        {
            string library = Assert.Single(loaded, path => path.Contains(name, StringComparison.Ordinal));
            Assert.StartsWith(AppContext.BaseDirectory, library, StringComparison.Ordinal);
        }

        Assert.DoesNotContain(loaded, path => path.Contains("liblz4", StringComparison.Ordinal));
    }

    public void Dispose()
    {
        if (Directory.Exists(_folder))
        {
            Directory.Delete(_folder, recursive: true);
        }
    }
}
