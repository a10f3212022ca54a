using Storage.Cluster;
using Xunit;

namespace Storage.Osd.Tests;

public sealed class ShardGatherTests
{
    // Two blocks of data with the tag 1, as shard 0 has it.
    private static readonly byte[] s_map = [1, 0, 0, 1, 0, 0, 0x20, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0];

    [Fact]
    public void AnOsdThatIsBeingFilledIsAskedOnceWhichShardItStillHas()
    {
        var gather = new ShardGather();
        var layout = new StripeLayout(2, 1) { UnitBytes = StripeLayout.BlockBytes };
        gather.Begin(layout, null!, Placement.ObjectOf("object"), new PgVersion(new Epoch(1), 1), new BlockMap(s_map));
        gather.Wanted[0] = new RowRange(0, 1);
        gather.Sources.Add(new ShardSource(new OsdId(1), 1, IsDoubtful: false));
        gather.Sources.Add(new ShardSource(new OsdId(2), 1, IsDoubtful: true));
        Assert.Equal(ShardGather.Progress.Stuck, gather.Plan());

        Assert.True(gather.TryProbeDoubtfulSources());
        Assert.Equal(ShardGather.Progress.Waiting, gather.Plan());
        Assert.Equal((1, 1), (gather.PieceCount, gather.PieceAt(0).Source));
        Assert.False(gather.TryProbeDoubtfulSources());

        // It answers that it has the parity.
        gather.Asked = 1;
        gather.Sources[1] = gather.Sources[1] with { HasFailed = true };
        gather.Sources.Add(new ShardSource(new OsdId(2), 2, IsDoubtful: true));
        Assert.Equal(ShardGather.Progress.Waiting, gather.Plan());
        Assert.Equal((3, 0, 2), (gather.PieceCount, gather.PieceAt(1).Source, gather.PieceAt(2).Source));
    }
}
