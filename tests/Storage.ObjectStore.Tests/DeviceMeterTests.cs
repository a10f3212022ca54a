using Storage.Cluster;
using Storage.ObjectStore.Device;
using Storage.ObjectStore.Disk;
using Storage.Reactor.Virtual;
using Xunit;

namespace Storage.ObjectStore.Tests;

/// <summary>How a store times and probes its devices.</summary>
public sealed class DeviceMeterTests
{
    private static readonly TimeSpan s_second = TimeSpan.FromSeconds(1);

    private readonly VirtualLoop _loop = new();

    [Theory]
    [InlineData(0, 1)]
    [InlineData(1, 29)]
    public void ALongQueueIsNoStallButOneForgottenRequestIs(int forgotten, int stallSeconds)
    {
        var meter = new DeviceMeter(_loop, DeviceRole.Data);
        BlockCompletion[] queue = [.. Enumerable.Range(0, 30).Select(_ => meter.Begin(DeviceRequestKind.Read))];
        foreach (BlockCompletion request in queue.Skip(forgotten))
        {
            _loop.RunFor(s_second);
            request.OnDone(4096);
        }

        Assert.Equal(stallSeconds * s_second, meter.TakeFigures().LongestStall);
    }

    [Fact]
    public void TheTotalsCountOverlappingRequestsOnceAndOutlastReports()
    {
        var meter = new DeviceMeter(_loop, DeviceRole.Data);
        BlockCompletion read = meter.Begin(DeviceRequestKind.Read),
            write = meter.Begin(DeviceRequestKind.Write);
        _loop.RunFor(s_second);
        read.OnDone(4096);
        meter.TakeFigures();
        _loop.RunFor(s_second);
        Assert.Equal(2 * s_second, meter.Busy);

        write.OnDone(8192);
        _loop.RunFor(s_second);

        Assert.Equal((2 * s_second, 3 * s_second), (meter.Busy, meter.RequestTime));
        Assert.Equal((2, 4096), (meter.Requests, meter.ReadBytes));
    }

    [Fact]
    public void DatabaseWorkStallsOnlyWhileItMakesNoProgress()
    {
        using var devices = new StoreDevices(_loop, new DiskStoreOptions());
        (long? Fetch, long? Checkpoint, int Stall)[] steps =
        [
            (1, null, 0),
            (2, null, 0),
            (2, 7, 1),
            (3, 7, 1),
            (null, 7, 2),
            (null, null, 0),
        ];
        foreach ((long? fetch, long? checkpoint, int stall) in steps)
        {
            _loop.RunFor(s_second);
            devices.NoteDatabaseWork(fetch, checkpoint);
            Assert.Equal(stall * s_second, Assert.Single(devices.Meters).Stall);
        }
    }

    [Fact]
    public void ProbesAndEmptyTransactionsReachTheDeviceAndLeaveASoundStore()
    {
        using var kit = new StoreKit();
        DiskObjectStore store = kit.Open();
        DeviceMeter meter = store.Devices.Single(device => device.Role == DeviceRole.Data);
        kit.Settle();
        meter.TakeFigures();

        // More than the journal's ring holds.
        const int Probes = 3000;
        for (int probe = 0; probe < Probes; probe++)
        {
            store.Probe(thorough: true);
            store.Submit(new Transaction(), null, 0);
            kit.Loop.RunFor(s_second / 10);
        }

        DeviceFigures figures = meter.TakeFigures();
        Assert.InRange(figures.Of(DeviceRequestKind.Read).Count, Probes * 9 / 10, Probes);
        Assert.InRange(figures.Of(DeviceRequestKind.Sync).Count, Probes * 9 / 10, 3 * Probes);
        store.Abandon();
        store = kit.Open();
        kit.AssertSound(store, "after a replay of probes");
        kit.Close(store);
        kit.AssertNoLeaks();
    }
}
