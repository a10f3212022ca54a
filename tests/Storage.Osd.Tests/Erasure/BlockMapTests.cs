using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Reactor;
using Storage.Wire;
using Xunit;

namespace Storage.Osd.Tests;

public sealed class BlockMapTests
{
    private const int Block = StripeLayout.BlockBytes;

    [Fact]
    public void TheFormatStaysAsItIs()
    {
        byte[] whole = Write([], 0, (3 * Block) + 5, tag: 1);
        Assert.Equal("010000" + "0100" + "05300000" + "0100000000000000", Convert.ToHexString(whole));
        Assert.Equal(
            "010002" + "0300" + "00600000" + "0100000000000000" + "0000000000000000" + "0900000000000000" + "0009",
            Convert.ToHexString(Write(whole, 5 * Block, Block, tag: 9))
        );
    }

    [Fact]
    public void EachBlockKeepsItsTagHoweverManyThereAre()
    {
        var random = new Random(1);
        var tags = new ulong[1000];
        byte[] packed = [];
        for (ulong tag = 1; tag < 600; tag++)
        {
            (int first, int count) = (random.Next(tags.Length - 2), 1 + random.Next(2));
            packed = Write(packed, (long)first * Block, count * Block, tag);
            tags.AsSpan(first, count).Fill(tag);
            Assert.Equal(tags, TagsOf(packed, tags.Length));
            Assert.False(BlockMap.IsGarbled(packed));
            var map = new BlockMap(packed);
            int from = random.Next(map.Blocks);
            Assert.Equal(
                from + tags[from..map.Blocks].TakeWhile(other => other == tags[from]).Count(),
                map.EndOfRun(from)
            );
        }

        Assert.Equal(17, Write(packed, 0, tags.Length * Block, tag: 600).Length);
    }

    [Fact]
    public void ChangedBytesAreAMapOrAreRefused()
    {
        var random = new Random(2);
        byte[] good = Write(Write([], 0, 9 * Block, tag: 1), 20 * Block, Block, tag: 2);
        int refused = 0;
        for (int i = 0; i < 5000; i++)
        {
            byte[] changed = good[..(random.Next(4) == 0 ? random.Next(1, good.Length) : good.Length)];
            changed[random.Next(changed.Length)] = (byte)random.Next(256);
            Exception? error = Record.Exception(() => TagsOf(changed, 64));
            Assert.True(error is null or MalformedDataException, error?.ToString());
            Assert.True(error is null || BlockMap.IsGarbled(changed));
            refused += error is null ? 0 : 1;
        }

        Assert.InRange(refused, 1, 4999);
    }

    private static ulong[] TagsOf(byte[] packed, int blocks) =>
        [.. Enumerable.Range(0, blocks).Select(block => new BlockMap(packed).TagOf(block))];

    private static byte[] Write(byte[] packed, long offset, int length, ulong tag)
    {
        var old = new BlockMap(packed);
        var edits = new BlockEdits();
        BufferSegment data = ShardBlocks.Rent(length);
        edits.Begin(in old);
        edits.Add(
            in old,
            new TransactionStep
            {
                Code = TransactionCode.Write,
                Offset = offset,
                Length = length,
                Data = data,
            }
        );
        data.Buffer!.Release();
        return old.Apply(edits, tag, new WireWriter()).ToArray();
    }
}
