using Storage.Cluster;
using Storage.Tests.Kit.Client;
using Xunit;

namespace Storage.Services.Tests;

/// <summary>The pool for the records of mirrors, beside a pool of copies and an erasure-coded one.</summary>
public sealed class MirrorPoolTests
{
    [Theory]
    [InlineData(1, 3, false)]
    [InlineData(2, 3, false)]
    [InlineData(3, 3, true)]
    public void ItSurvivesAsManyLossesAsTheSafestPoolForVolumes(int copies, uint expected, bool takesTheRule)
    {
        ClusterMap map = TestMaps.Create(osds: 6);
        PoolInfo volumes = map.FindPool(1)! with { Size = copies };
        PoolInfo cold = volumes with { Id = 2, Name = "cold", Layout = new StripeLayout(4, 2), Size = 6, MinSize = 5 };
        map = map.Apply(new ClusterMapIncrement { Epoch = map.Epoch.Next, Pools = { volumes, cold } });

        Rpc.Admin.PoolCreateRequest request = MirrorPool.RequestFor(map);

        Assert.Equal((expected, takesTheRule), (request.Size, request.Rule.Length > 0));
    }
}
