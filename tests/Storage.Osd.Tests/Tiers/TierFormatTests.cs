using Storage.Cluster;
using Storage.Messaging;
using Storage.Wire;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>Disks and OSDs of other releases have these bytes, so they must not change.</summary>
public sealed class TierFormatTests
{
    private const string Packed = "07" + "1100000000000000" + "1200000000000000" + "13000000000000001400000000000000";
    private const string Clone =
        "0500000000000000" + "6400000000000000" + "02000000" + "05000000000000000300000000000000";
    private const string Set = "02" + "01" + "0900000000000000" + Packed + "01000000" + Clone;
    private const string Stub = "02" + "00000000000000000000000000000000" + "02000000000000001500000000000000";
    private const string Claim = "04" + "0000C03F" + "0000003F";
    private const string Swap = Packed + Stub + "06000000" + "0700000000000000" + "01" + "0010000000000000" + Claim;
    private const string Ranges = "01000000" + "0010000000000000" + "0020000000000000";
    private const string Outline = "030000000400000000000000" + "C800000000000000" + "53000000" + Set + Ranges;

    private static readonly TierRecord s_record = new()
    {
        IsArriving = true,
        IsSettled = true,
        IsGone = true,
        Generation = 0x11,
        Leaving = 0x12,
        Forward = new ObjectPlace(0x13, 0x14),
    };

    private static readonly SnapSet s_set = new(9, true, [new SnapClone(5, 100, [5, 3])], s_record);

    [Fact]
    public void A_snapshot_set_with_a_record_keeps_its_bytes()
    {
        Assert.Equal(Set, Convert.ToHexString(s_set.Encode()));
        Assert.Equal(Set, Convert.ToHexString(SnapSet.Decode(Convert.FromHexString(Set)).Encode()));
        Assert.Equal(s_record, SnapSet.Peek(Convert.FromHexString(Set)).Record);
    }

    [Fact]
    public void A_snapshot_set_without_a_record_is_as_older_releases_write_it() =>
        Assert.Equal(
            "0101" + "0900000000000000" + "01000000" + Clone,
            Convert.ToHexString(s_set.WithRecord(default).Encode())
        );

    [Fact]
    public void A_swap_keeps_its_bytes()
    {
        var swap = new RecordSwap(s_record, TierRecord.StubTo(new ObjectPlace(2, 0x15)))
        {
            Planned = new Epoch(6),
            IfVersion = 7,
            OnlyIfEmpty = true,
            Bytes = 4096,
            Claim = new MoveClaim(MoveReason.Promotion, 1.5f, 0.5f),
        };
        Assert.Equal(Swap, Convert.ToHexString(swap.Encode()));
        Assert.Equal(swap, RecordSwap.Decode(Convert.FromHexString(Swap)));
    }

    [Fact]
    public void An_outline_keeps_its_bytes()
    {
        var outline = new ObjectOutline(new PgVersion(new Epoch(3), 4), 200, s_set, [new TouchedRange(4096, 8192)]);
        Assert.Equal(Outline, HexOf(outline));
        Assert.Equal(Outline, HexOf(ObjectOutline.Decode(Convert.FromHexString(Outline))));
    }

    [Fact]
    public void Damaged_bytes_are_refused_or_read_alike_by_all_readers()
    {
        var random = new Random(1);
        int read = 0;
        for (int i = 0; i < 500; i++)
        {
            if (RecordSwap.Decode(Damage(random, Swap)) is { } swap)
            {
                Assert.Equal(swap, RecordSwap.Decode(swap.Encode()));
            }

            byte[] outline = Damage(random, Outline);
            Assert.True(Record.Exception(() => ObjectOutline.Decode(outline)) is null or MalformedDataException);

            byte[] packed = Damage(random, "0200" + Set[4..]);
            bool hasNewest = SnapSet.TryPeekNewestClone(packed, out ulong newest);
            Assert.True(Record.Exception(() => SnapSet.Peek(packed).Record) is null or MalformedDataException);
            if (SnapSet.DecodeOrEmpty(packed) is var set && set != SnapSet.Empty)
            {
                SnapHead head = SnapSet.Peek(packed);
                Assert.Equal(
                    (set.Sequence, set.IsTombstone, set.Record),
                    (head.Sequence, head.IsTombstone, head.Record)
                );
                Assert.True(set.IsTombstone || (hasNewest && newest == (set.Clones.LastOrDefault()?.Id ?? 0)));
                read++;
            }
        }

        Assert.InRange(read, 50, 450);
    }

    private static byte[] Damage(Random random, string hex)
    {
        byte[] bytes = Convert.FromHexString(hex);
        for (int i = random.Next(1, 4); i > 0; i--)
        {
            bytes[random.Next(bytes.Length)] = (byte)(random.Next(2) == 0 ? random.Next(256) : random.Next(-1, 3));
        }

        Array.Resize(ref bytes, random.Next(4) == 0 ? random.Next(bytes.Length + 9) : bytes.Length);
        return bytes;
    }

    private static string HexOf(ObjectOutline outline)
    {
        var writer = new WireWriter();
        outline.Encode(writer);
        return Convert.ToHexString(writer.WrittenSpan);
    }
}
