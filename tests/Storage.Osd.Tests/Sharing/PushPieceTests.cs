using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Wire;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>The pieces in which objects travel between OSDs.</summary>
public sealed class PushPieceTests
{
    private const int DataBytes = 4096;

    [Theory]
    [InlineData(FormatLevel.SharedHistories - 1, ObjectId.NoSnapshot)]
    [InlineData(FormatLevel.SharedHistories, 3)]
    public void A_piece_that_is_cut_or_changed_anywhere_is_refused_or_stays_within_bounds(int level, ulong snapshot)
    {
        var version = new PgVersion(new Epoch(2), 9);
        var piece = new PushPiece(Placement.ObjectOf("a"), version, PushFlags.First)
        {
            Size = 3 * DataBytes,
            Attributes = [new("name", new byte[] { 1 })],
            Omap = [new(new byte[] { 2 }, new byte[] { 3 })],
            Extents = [new(DataBytes, DataBytes)],
            Kept = [new(new HeldVersion(snapshot, version), new DataExtent(0, DataBytes))],
        };
        var writer = new WireWriter();
        piece.Encode(writer, (byte)level);
        Assert.Equal(piece.Kept, DecodeChecked(writer.ToArray()).Kept);
        for (int bit = 0; bit < writer.Length * 8; bit++)
        {
            byte[] changed = writer.ToArray();
            changed[bit / 8] ^= (byte)(1 << (bit % 8));
            Assert.True(Record.Exception(() => DecodeChecked(changed)) is null or MalformedDataException);
            Assert.True(Record.Exception(() => DecodeChecked(changed[..(bit / 8)])) is null or MalformedDataException);
        }
    }

    [Fact]
    public void The_pieces_of_a_difference_have_each_of_its_blocks_once()
    {
        var random = new Random(1);
        for (int round = 0; round < 200; round++)
        {
            (List<DataExtent> one, List<DataExtent> other) = (Draw(random), Draw(random));
            List<DataExtent> left = ExtentLists.Subtract(one, other);
            var sent = new List<long>();
            while (left.Count > 0)
            {
                int blocks = random.Next(1, 40);
                List<DataExtent> piece = ExtentLists.TakePiece(left, blocks * DataBytes, 3);
                Assert.InRange(piece.Count, 1, 3);
                Assert.InRange(BlocksOf(piece).Count(), 1, blocks);
                sent.AddRange(BlocksOf(piece));
            }

            Assert.Equal(BlocksOf(one).Except(BlocksOf(other)), sent);
        }
    }

    private static List<DataExtent> Draw(Random random) =>
        ExtentLists.BlocksOf(
            Enumerable
                .Range(0, random.Next(12))
                .Select(_ => random.Next(1 << 20))
                .Select(at => new TouchedRange(at, at + random.Next(200_000))),
            1 << 20
        );

    private static IEnumerable<long> BlocksOf(List<DataExtent> extents) =>
        extents.SelectMany(extent =>
            Enumerable.Range(0, (int)extent.Length / DataBytes).Select(i => (extent.Offset / DataBytes) + i)
        );

    private static PushPiece DecodeChecked(byte[] body)
    {
        var reader = new WireReader(body);
        PushPiece piece = PushPiece.Decode(ref reader, DataBytes);
        Assert.InRange(piece.Extents.Sum(extent => extent.Length), 0, DataBytes);
        foreach ((long offset, long length) in piece.Extents.Concat(piece.Kept.Select(kept => kept.Extent)))
        {
            Assert.InRange(offset, 0, StoreLimits.LargestObject);
            Assert.InRange(length, 0, StoreLimits.LargestObject - offset);
        }

        return piece;
    }
}
