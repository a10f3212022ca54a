using System.Buffers.Binary;
using System.Text;
using Storage.Cli.Commands;
using Storage.Coding;
using Storage.Mirror;
using Storage.MirrorTransport;
using Storage.Wire;
using Xunit;

namespace Storage.Cli.Tests;

public sealed class MirrorInputTests
{
    private static readonly byte[] s_record =
    [
        1,
        .. """
        {"name":"db","id":171,"is_group":false,"role":"Primary","created":"2026-12-25T10:00:00Z","members":["db"],
        "plan":{"peer":"00000001-0000-0000-0000-000000000000","every":"00:05:00","promise":"00:10:00"},
        "moments":[{"name":"mirror.000000ab.1","taken":"2026-12-25T10:05:00Z","bytes":4096,
        "site":"00000002-0000-0000-0000-000000000000",
        "parts":[{"volume":"db","size":8192,"object_order":22,"data_offset":0}]}]}
        """u8,
    ];

    [Theory]
    [InlineData("mirror image enable vms/a snapshot", "mirror enable vms/a --volume")]
    [InlineData("--data pool mirror image promote --force vms/a", "mirror promote vms/a --data pool --force")]
    [InlineData("mirror pool demote vms", "mirror demote vms/")]
    [InlineData("mirror pool peer bootstrap import --site-name b vms -", "mirror peer import - --site-name b")]
    [InlineData("mirror snapshot schedule add --pool vms --image a 6h", "mirror enable vms/a --volume --every 6h")]
    [InlineData("mirror image enable vms/a journal", null)]
    [InlineData("mirror image demote --pool vms", null)]
    [InlineData("mirror enable pool", null)]
    [InlineData("pg ls --pool mirror", null)]
    [InlineData("--data d group backup db --bucket b", "--data d volume group backup db --bucket b")]
    public void WordsOfRbdMeanOurs(string line, string? ours) =>
        Assert.Equal(ours ?? line, string.Join(' ', RbdWords.Translate(line.Split(' '))));

    [Fact]
    public void ATokenSurvivesAMailButNoLostLetter()
    {
        string token = PeerToken.Write(
            new MirrorPeer(new SiteContact(default, "berlin", [], ["127.0.0.1:1"], false), "secret", true, true)
        );
        Assert.Equal("secret", PeerToken.Parse(token.Insert(70, "\r\n ") + "\n").Secret);
        Assert.All(Enumerable.Range(0, token.Length), at =>
            Assert.Throws<FormatException>(() => PeerToken.Parse(token.Remove(at, 1)))
        );
    }

    [Theory]
    [InlineData("", "", true)]
    [InlineData("mirror.000000ab.1", "monday", false)]
    [InlineData("\"volume\":\"db\"", "\"volume\":\".trash/1\"", false)]
    [InlineData("8192", "-1", false)]
    [InlineData("\"parts\":[", "\"parts\":[null,", false)]
    [InlineData("\"moments\":[", "\"moments\":[null,", false)]
    [InlineData("00:05:00", "00:00:00", false)]
    public void APeersRecordNamesOnlyWhatCanBe(string part, string other, bool isSound) =>
        Assert.Equal(
            isSound,
            MirrorJson
                .Decode<MirrorRecord>(
                    isSound ? s_record : Encoding.UTF8.GetBytes(Encoding.UTF8.GetString(s_record).Replace(part, other))
                )
                .IsSound()
        );

    [Fact]
    public void ADamagedFrameIsRefusedAndAForgedOneStaysInItsRange()
    {
        var frame = new ChangeFrame();
        frame.Begin(10);
        frame.Add(16, "ab"u8, 3);
        byte[] good = frame.End(32).ToArray();
        Assert.Equal(
            "0A000000000000001000000000000000030000000200000061622000000000000000",
            Convert.ToHexString(good[..^4])
        );
        Assert.True(ChangeFrame.Decode(good, 10, 100) is ([{ Offset: 16, Data.Length: 2, Zeroes: 3 }], 32));
        var random = new Random(1);
        for (int round = 0; round < 3000; round++)
        {
            byte[] bad = good[..(round % 4 == 0 ? random.Next(4, good.Length) : good.Length)];
            bad[random.Next(bad.Length)] ^= (byte)random.Next(1, 256);
            Assert.Throws<MalformedDataException>(() => ChangeFrame.Decode(bad, 10, 100));
            BinaryPrimitives.WriteUInt32LittleEndian(bad.AsSpan(^4), Crc32C.Compute(bad.AsSpan(..^4)));
            List<ChangedRange> ranges = [];
            Assert.True(
                Record.Exception(() => ranges = ChangeFrame.Decode(bad, 10, 100).Ranges)
                    is null
                        or MalformedDataException
            );
            Assert.All(ranges, range => Assert.InRange(range.Offset, 10, 100 - range.Data.Length - range.Zeroes));
        }
    }
}
