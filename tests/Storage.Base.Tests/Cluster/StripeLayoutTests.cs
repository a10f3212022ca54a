using FsCheck.Xunit;
using Storage.Wire;
using Xunit;

namespace Storage.Cluster.Tests;

public sealed class StripeLayoutTests
{
    private const int MostBlocks = (int)(StripeLayout.LargestObjectBytes / StripeLayout.BlockBytes);

    // Shards on disks are laid out in this way, so these numbers never change.
    [Theory]
    [InlineData(2, 8192, 2, 1, 0)]
    [InlineData(2, 8192, 5, 0, 3)]
    [InlineData(3, 4096, 7, 1, 2)]
    [InlineData(4, 65536, 15, 0, 15)]
    [InlineData(4, 65536, 16, 1, 0)]
    [InlineData(4, 65536, 63, 3, 15)]
    [InlineData(4, 65536, 64, 0, 16)]
    [InlineData(5, 65536, 1023, 3, 207)]
    [InlineData(8, 65536, 1000, 6, 120)]
    [InlineData(16, 262144, 32767, 15, 2047)]
    public void A_block_lies_where_the_disk_format_says(int k, int unitBytes, int block, int shard, int row)
    {
        var layout = new StripeLayout(k, 2, unitBytes);
        Assert.Equal((shard, row), (layout.ShardOf(block), layout.RowOf(block)));
        Assert.Equal(block, layout.BlockAt(shard, row));
    }

    [Property(MaxTest = 20)]
    public void Units_go_to_the_data_shards_in_turn_and_leave_no_gap(int seed)
    {
        StripeLayout layout = AnyLayout(new Random(seed));
        var rows = new int[layout.DataShards];
        for (int block = 0, shard = 0; block < MostBlocks; shard = (shard + 1) % rows.Length)
        {
            for (int bytes = 0; bytes < layout.UnitBytes; bytes += 4096, block++, rows[shard]++)
            {
                Assert.True(layout.ShardOf(block) == shard);
                Assert.True(layout.RowOf(block) == rows[shard]);
                Assert.True(layout.BlockAt(shard, rows[shard]) == block);
            }
        }
    }

    [Property(MaxTest = 300)]
    public void The_rows_of_some_blocks_are_the_shortest_range_that_depends_on_them(int seed)
    {
        var random = new Random(seed);
        StripeLayout layout = AnyLayout(random);
        int first = random.Next(MostBlocks);
        int count = random.Next(random.Next(2) == 0 ? 2 * layout.UnitBlocks : 3 * layout.StripeBlocks);
        for (int shard = 0; shard < layout.Shards; shard++)
        {
            bool isParity = shard >= layout.DataShards;
            int[] rows =
            [
                .. Enumerable
                    .Range(first, count)
                    .Where(b => isParity || layout.ShardOf(b) == shard)
                    .Select(layout.RowOf),
            ];

            RowRange range = layout.RowsOf(shard, first, first + count);

            Assert.Equal(rows.Length == 0 ? range with { End = range.First } : new(rows.Min(), rows.Max() + 1), range);
            Assert.True(isParity || range.Count == rows.Length);
        }
    }

    [Theory]
    [InlineData(0, 0)]
    [InlineData(1, 1)]
    [InlineData(4096, 1)]
    [InlineData(4097, 2)]
    [InlineData(StripeLayout.LargestObjectBytes, 32768)]
    public void A_part_of_a_block_counts_as_a_block(long bytes, int blocks) =>
        Assert.Equal(blocks, StripeLayout.BlocksOf(bytes));

    [Property]
    public void Ranges_of_rows_overlap_cover_and_join_as_their_rows_do(byte a, byte b, byte c, byte d)
    {
        var left = new RowRange(a % 8, (a % 8) + 1 + (b % 8));
        var right = new RowRange(c % 8, (c % 8) + 1 + (d % 8));
        int[] all = [.. Rows(left), .. Rows(right)];

        Assert.Equal(Rows(left).Intersect(Rows(right)), Rows(left.Overlap(right)));
        Assert.Equal(!Rows(right).Except(Rows(left)).Any(), left.Covers(right));
        Assert.Equal(new RowRange(all.Min(), all.Max() + 1), left.Hull(right));
        Assert.Equal(left, left.Hull(new RowRange(d, d)));
        Assert.Equal(left, new RowRange(d, d).Hull(left));

        static IEnumerable<int> Rows(RowRange range) => range.IsEmpty ? [] : Enumerable.Range(range.First, range.Count);
    }

    [Property]
    public void A_pool_keeps_its_layout_through_its_record(int seed)
    {
        StripeLayout layout = AnyLayout(new Random(seed));

        PoolInfo pool = Decode(Encode(PoolWith(layout, layout.DataShards + 1)));

        Assert.Equal(layout, pool.Layout);
        Assert.Equal(PoolKind.Erasure, pool.Kind);
        Assert.Equal((layout.Shards, layout.DataShards + 1), (pool.Size, pool.MinSize));
        Assert.Equal(layout.DataShards, pool.MinSizeToRead);
    }

    [Fact]
    public void A_pool_of_copies_has_no_layout_after_its_record()
    {
        PoolInfo pool = Decode(Encode(new PoolInfo { Id = 1, Name = "hot" }));
        Assert.Null(pool.Layout);
        Assert.Equal((PoolKind.Replicated, 2), (pool.Kind, pool.MinSizeToRead));
    }

    [Fact]
    public void The_record_has_k_and_the_default_unit_of_64_KiB_before_its_tiers() =>
        Assert.Equal("0400000100", Convert.ToHexString(Encode(PoolWith(new StripeLayout(4, 2), 5))[^15..^10]));

    [Theory]
    [InlineData(1, 2, 65536, 2)]
    [InlineData(17, 2, 65536, 18)]
    [InlineData(4, 0, 65536, 4)]
    [InlineData(4, -1, 65536, 4)]
    [InlineData(4, 5, 65536, 5)]
    [InlineData(4, 2, 0, 5)]
    [InlineData(4, 2, 2048, 5)]
    [InlineData(4, 2, 12288, 5)]
    [InlineData(4, 2, 524288, 5)]
    [InlineData(4, 2, int.MinValue, 5)]
    [InlineData(4, 2, 65536, 3)]
    public void A_record_with_an_impossible_layout_is_malformed(int k, int m, int unitBytes, int minSize)
    {
        byte[] record = Encode(PoolWith(new StripeLayout(k, m, unitBytes), minSize));
        MalformedDataException error = Assert.Throws<MalformedDataException>(() => Decode(record));
        Assert.Contains($"pool 7 has the code {k}+{m}", error.Message, StringComparison.Ordinal);
    }

    private static StripeLayout AnyLayout(Random random) =>
        new(random.Next(2, 17), random.Next(1, 5), 4096 << random.Next(7));

    private static PoolInfo PoolWith(StripeLayout layout, int minSize) =>
        new()
        {
            Id = 7,
            Name = "cold",
            Layout = layout,
            Size = layout.Shards,
            MinSize = minSize,
        };

    private static byte[] Encode(PoolInfo pool)
    {
        var writer = new WireWriter();
        pool.Encode(writer, FormatLevel.ErasureCodes);
        return writer.ToArray();
    }

    private static PoolInfo Decode(byte[] record)
    {
        var reader = new WireReader(record);
        return PoolInfo.Decode(ref reader, FormatLevel.ErasureCodes);
    }
}
