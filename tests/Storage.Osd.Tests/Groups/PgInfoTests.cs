using Storage.Cluster;
using Storage.Wire;
using Xunit;

namespace Storage.Osd.Tests.Groups;

public sealed class PgInfoTests
{
    private static PgVersion At(ulong number) => new(new Epoch(7), number);

    private static byte[] BytesOf(PgInfo info)
    {
        var writer = new WireWriter(128);
        info.Encode(writer);
        return writer.ToArray();
    }

    [Fact]
    public void AWriteThatIsTakenBackLeavesNoTrace()
    {
        var info = new PgInfo();
        info.Append(At(1), objects: 3, bytes: 4096);
        byte[] expected = BytesOf(info);

        PgInfo.BeforeWrite before = info.Append(At(2), objects: 4, bytes: 8192);
        info.DoubtCounts();
        info.TakeBack(in before);

        Assert.Equal(expected, BytesOf(info));
    }

    [Fact]
    public void TheStartOfAnOlderIntervalChangesNothing()
    {
        var info = new PgInfo();
        info.NoteStarted(new Epoch(9));
        info.NoteStarted(new Epoch(8));

        Assert.Equal(new Epoch(9), info.LastEpochStarted);
    }
}
