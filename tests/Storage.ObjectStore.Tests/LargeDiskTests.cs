using Storage.Cluster;
using Storage.ObjectStore.Disk;
using Storage.ObjectStore.Metadata;
using Storage.ObjectStore.Offline;
using Storage.Reactor;
using Storage.Wire;
using Xunit;

namespace Storage.ObjectStore.Tests;

/// <summary>Disks of more units than 32 bits can name. What needs no more bits is written as on smaller
/// disks.</summary>
public sealed class LargeDiskTests
{
    private const long Large = 20L << 40;
    private static readonly Guid s_store = new("6f3d0c51-2a7e-4a5b-9a0e-1c2d3e4f5a6b"); // the kit's
    private static readonly CollectionId s_group = new(new PgId(1, 0));
    private static readonly CompressionSettings s_lz4 = new(PoolCompression.Lz4);

    [Fact]
    public void TheSuperblockOfALargeDiskIsRefusedByOlderBuilds()
    {
        byte[] block = new byte[4096];
        Superblock large = Superblock.Plan(s_store, Large, 4 << 20);
        large.Write(block);
        Assert.Equal(3, block[8]); // they know 2
        Assert.True(block.AsSpan().IndexOf("disk above 16 TiB"u8) > 0);
        Superblock read = Superblock.Read(block, Large);
        Assert.Equal((large.DataUnits, large.Length), (read.DataUnits, read.Length));
        Assert.Empty(read.UnknownParts);

        Superblock below = Superblock.Plan(s_store, (16L << 40) - (1 << 20), 4 << 20);
        below.Write(block);
        Assert.Equal(2, block[8]);
        Assert.Equal(below.DataUnits, Superblock.Read(block, Large).DataUnits);
        Superblock grown = below.Grow(Large);
        grown.Write(block);
        Assert.Equal(3, block[8]);
        Assert.Equal(large.DataUnits, Superblock.Read(block, Large).DataUnits);
    }

    [Theory]
    [InlineData(1, "01" + "0300000000000000" + "01" + "01000000" + "02" + "07000000" + "08000000" + "00")]
    [InlineData(
        (1L << 32) + 1,
        "03" + "0300000000000000" + "01" + "0100000001000000" + "02" + "07000000" + "08000000" + "00" + "00"
    )]
    public void BlockMapsAreTheseBytes(long unit, string expected)
    {
        var chunk = new Chunk(new Onode(new DiskCollection(s_group), new ObjectId("a", 1)), 0);
        (chunk.Units[0], chunk.Checksums[0]) = (unit, 7);
        (chunk.Units[1], chunk.Checksums[1]) = (unit + 1, 8);
        var writer = new WireWriter();
        Assert.True(ChunkFormat.Write(writer, chunk));
        Assert.Equal(expected, Convert.ToHexStringLower(writer.WrittenSpan));
        UnitMap units = default;
        ChunkFormat.Read(writer.WrittenSpan, ref units, new uint[Chunk.Blocks], null, []);
        Assert.Equal((unit, unit + 1, 0), (units[0], units[1], units[2]));
        Assert.Equal(2, units.Count);
    }

    [Fact]
    public void ABlockMapWithAnyHolesIsReadAsItWasWritten()
    {
        var random = new Random(6);
        var writer = new WireWriter();
        for (int round = 0; round < 500; round++)
        {
            var chunk = new Chunk(new Onode(new DiskCollection(s_group), new ObjectId("a", 1)), 0);
            long unit = 1 + ((round % 2L) << 32);
            foreach (int block in Enumerable.Range(0, Chunk.Blocks).Where(_ => random.Next(10) >= round % 11))
            {
                unit += random.Next(8) == 0 ? 100 : 1;
                (chunk.Units[block], chunk.Checksums[block]) = (unit, (uint)random.Next());
            }

            var read = new Chunk(chunk.Owner!, 0);
            Assert.Equal(chunk.Units.Count > 0, ChunkFormat.Write(writer, chunk));
            ChunkFormat.Read(writer.WrittenSpan, ref read.Units, read.Checksums, null, []);
            Assert.Equal(chunk.Checksums, read.Checksums);
            Assert.DoesNotContain(Enumerable.Range(0, Chunk.Blocks), block => chunk.Units[block] != read.Units[block]);
        }
    }

    /// <summary>Units on both sides of the last one that 32 bits can name, or beyond it: written small, large and
    /// compressed, cloned and written over, found by a replay, by a checkpoint, and given back.</summary>
    [Theory]
    [InlineData(1, false)]
    [InlineData((1L << 32) - 100, true)]
    [InlineData((1L << 32) + 12_345, true)]
    public void DataLiesAnywhere(long firstUnit, bool isWide)
    {
        using var kit = new StoreKit();
        var blocks = new Dictionary<long, byte[]>();
        byte[] super = new byte[4096];
        Superblock.Plan(s_store, Large, kit.Options.JournalBytes).Write(super);
        blocks.Add(0, super);
        DiskObjectStore store = Open(kit, blocks, firstUnit);
        Assert.True(store.Usage.TotalBytes > Large - (2L << 30));

        Submit(kit, store, transaction => transaction.CreateCollection(s_group));
        for (uint i = 0; i < 12; i++)
        {
            Submit(kit, store, transaction => Write(kit, transaction, i, 0, Content(i)));
        }

        AssertContent(kit, store);
        store.Abandon();
        store = Open(kit, blocks, firstUnit); // from the journal
        AssertContent(kit, store);
        Submit(kit, store, transaction =>
        {
            for (uint i = 0; i < 12; i++)
            {
                transaction.Clone(s_group, Id(i), Id(i + 100));
                Write(kit, transaction, i + 100, 5000, Content(i).AsSpan(5000, 3000).ToArray()); // apart, yet the same
            }
        });
        kit.Loop.Run(store.CheckpointAsync, TimeSpan.FromMinutes(1));
        store.Abandon();
        AssertFormat(kit, isWide);
        store = Open(kit, blocks, firstUnit); // from the database
        AssertContent(kit, store);
        AssertContent(kit, store, 100);
        var problems = new List<string>();
        StoreCheckReport report = kit.Loop.Run(
            () => store.CheckAsync(readData: true, repair: false, problems.Add),
            TimeSpan.FromMinutes(1)
        );
        Assert.Empty(problems);
        Assert.True(report.CompressedBlocks > 0);
        Assert.Equal(0, store.UnitsInNoBook);

        Submit(kit, store, transaction => transaction.RemoveCollection(s_group));
        kit.Loop.Run(store.CheckpointAsync, TimeSpan.FromMinutes(1));
        kit.Loop.Run(store.CheckpointAsync, TimeSpan.FromMinutes(1));
        Assert.Equal(0, store.Usage.UsedBytes);
        kit.Close(store);
        kit.AssertNoLeaks();
    }

    [Fact]
    public void FreedSpaceOfAWellFilledDiskBringsACheckpointOnlyWhenItMatters()
    {
        using var kit = new StoreKit(StoreKit.Small with { FullRatio = (512 << 20) / (double)Large });
        var blocks = new Dictionary<long, byte[]> { [0] = new byte[4096] };
        Superblock.Plan(s_store, Large, 4 << 20).Write(blocks[0]);
        using DiskObjectStore store = Open(kit, blocks, firstUnit: 1);
        byte[] content = new byte[1200 << 10]; // a hundredth of the room that will be left
        new Random(1).NextBytes(content);
        Submit(kit, store, transaction => transaction.CreateCollection(s_group));
        for (uint i = 0; i < 336; i++)
        {
            Submit(kit, store, transaction => Write(kit, transaction, i, 0, content));
        }

        kit.Loop.Run(store.CheckpointAsync, TimeSpan.FromMinutes(1));
        long before = store.Checkpoints;
        Submit(kit, store, transaction => transaction.Remove(s_group, Id(0)));
        Assert.Equal(before, store.Checkpoints);
        Submit(kit, store, transaction => transaction.Remove(s_group, Id(1)));
        Assert.Equal(before + 1, store.Checkpoints);
    }

    private static DiskObjectStore Open(StoreKit kit, Dictionary<long, byte[]> blocks, long firstUnit)
    {
        DiskObjectStore store = kit.Loop.Run(
            () =>
                DiskObjectStore.OpenAsync(
                    kit.Loop,
                    new SparseBlockDevice(kit.Loop, blocks, Large),
                    Path.Combine(kit.Directory, "db"),
                    kit.Options with
                    {
                        FirstUnit = firstUnit,
                        RecountBytes = 512 << 20,
                    }
                ),
            TimeSpan.FromMinutes(1)
        );
        store.SetCompression(1, s_lz4);
        return store;
    }

    /// <summary>The form for many units is written only where a unit needs it.</summary>
    private static void AssertFormat(StoreKit kit, bool isWide)
    {
        using var database = new MetadataDatabase(Path.Combine(kit.Directory, "db"), create: false, 1 << 20);
        using MetadataIterator at = database.Iterate();
        var versions = new HashSet<byte>();
        for (at.Seek([MetadataKeys.ChunkPrefix]); at.IsValid && at.Key[0] == MetadataKeys.ChunkPrefix; at.Next())
        {
            versions.Add(at.Value[0]);
        }

        Assert.NotEmpty(versions);
        Assert.Equal(isWide, versions.Contains(3));
    }

    private static ObjectId Id(uint number) => new($"object{number}", number);

    // Small, large, and large enough to be compressed.
    private static byte[] Content(uint number)
    {
        byte[] content = new byte[
            (number % 3) switch
            {
                0 => 9000,
                1 => 100_000,
                _ => 200_000,
            }
        ];
        new Random((int)number).NextBytes(content.AsSpan(0, number % 3 == 2 ? 20_000 : content.Length));
        return content;
    }

    private static void Write(StoreKit kit, Transaction transaction, uint number, long offset, byte[] content)
    {
        BufferSegment data = kit.Data(content);
        transaction.Write(s_group, Id(number), offset, data);
        data.Buffer!.Release();
    }

    private static void AssertContent(StoreKit kit, DiskObjectStore store, uint first = 0)
    {
        for (uint i = 0; i < 12; i++)
        {
            (ReadStatus status, byte[] data) = kit.Read(store, s_group, Id(first + i), 0, 1 << 20);
            Assert.Equal(ReadStatus.Ok, status);
            Assert.True(Content(i).AsSpan().SequenceEqual(data), $"object {first + i} has changed");
        }
    }

    private static void Submit(StoreKit kit, DiskObjectStore store, Action<Transaction> fill)
    {
        var transaction = new Transaction();
        fill(transaction);
        store.Submit(transaction, null, 0);
        transaction.Clear();
        kit.Settle();
    }
}
