using Storage.Cluster;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

public sealed class StoreSettingTests
{
    [Theory]
    [InlineData(FormatLevel.SideWrites, "true", true)]
    [InlineData(FormatLevel.SideWrites, "false", false)]
    [InlineData(FormatLevel.Gateways, "true", false)]
    public void Stores_write_once_only_when_no_older_release_can_come_back(byte level, string setting, bool expected)
    {
        using var stores = new DiskStores(3);
        var cluster = new OsdCluster(3, level: level, openStore: stores.Create);
        cluster.Monitor.ChangeNow(increment => increment.Configuration["osd/osd_write_once"] = setting);
        cluster.RunFor(2);
        Assert.All(stores.All, store => Assert.Equal(expected, store.MayWriteOnce));
    }
}
