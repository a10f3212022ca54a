using System.Net;
using System.Net.Sockets;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Client;
using Xunit;

namespace Storage.Client.Tests;

/// <summary>A program's connection to a cluster, and what it says when there is none.</summary>
public sealed class StorageClusterTests
{
    private static readonly TimeSpan s_soon = TimeSpan.FromMilliseconds(300);

    [Fact]
    public async Task AClusterThatIsDownIsSaidToBeDown()
    {
        using var taken = new Socket(SocketType.Stream, ProtocolType.Tcp);
        taken.Bind(new IPEndPoint(IPAddress.Loopback, 0)); // and does not listen: refuses whoever connects
        var address = new NodeAddress("127.0.0.1", ((IPEndPoint)taken.LocalEndPoint!).Port);

        var error = await Assert.ThrowsAsync<ClusterUnreachableException>(() =>
            StorageCluster.ConnectAsync(new StorageClusterOptions { Monitors = [address], ConnectTimeout = s_soon })
        );

        Assert.Contains(address.ToString(), error.Message, StringComparison.Ordinal);
        Assert.Contains("Is the cluster up", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task AnotherClustersMonitorIsRefused()
    {
        using FakeMonitor monitor = await FakeMonitor.StartAsync(MapWithoutOsds());
        var expected = Guid.NewGuid();

        var error = await Assert.ThrowsAsync<ClusterUnreachableException>(() =>
            StorageCluster.ConnectAsync(new StorageClusterOptions { Monitors = [monitor.Address], Fsid = expected })
        );

        Assert.Contains($"{monitor.Fsid}, not to {expected}", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task ConnectingCanBeGivenUp()
    {
        using var silent = new TcpListener(IPAddress.Loopback, 0);
        silent.Start();
        using var patience = new CancellationTokenSource(s_soon);

        var error = await Assert.ThrowsAnyAsync<OperationCanceledException>(() =>
            StorageCluster.ConnectAsync(silent.LocalEndpoint.ToString()!, patience.Token)
        );

        Assert.Equal(patience.Token, error.CancellationToken);
    }

    [Fact]
    public async Task ACallThatWaitsForOsdsCanBeGivenUpAndEndsWithTheConnection()
    {
        using FakeMonitor monitor = await FakeMonitor.StartAsync(MapWithoutOsds());
        StorageCluster cluster = await StorageCluster.ConnectAsync(monitor.Address.ToString());
        StoragePool pool = await cluster.OpenPoolAsync("scratch");
        using var patience = new CancellationTokenSource(s_soon);

        var givenUp = await Assert.ThrowsAnyAsync<OperationCanceledException>(() => pool.GetAsync("a", patience.Token));
        Task<byte[]> waiting = pool.GetAsync("a");
        await cluster.DisposeAsync();
        await cluster.DisposeAsync();

        Assert.Equal(patience.Token, givenUp.CancellationToken);
        Task[] calls = [waiting, pool.GetAsync("a"), cluster.OpenPoolAsync("scratch")];
        foreach (Task call in calls)
        {
            var closed = await Assert.ThrowsAsync<ObjectDisposedException>(() => call);
            Assert.Equal(typeof(StorageCluster).FullName, closed.ObjectName);
        }
    }

    [Fact]
    public async Task AMissingPoolIsNamedWithTheCommandThatMakesIt()
    {
        using FakeMonitor monitor = await FakeMonitor.StartAsync(MapWithoutOsds());
        await using StorageCluster cluster = await StorageCluster.ConnectAsync(monitor.Address.ToString());

        var error = await Assert.ThrowsAsync<ObjectOperationException>(() => cluster.OpenPoolAsync("absent"));

        Assert.Equal(ResultCode.NoSuchPool, error.Result);
        Assert.Contains("storage pool create absent", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task AClustersFolderItsFileAndAddressesAllLeadToIt()
    {
        string folder = Directory.CreateTempSubdirectory("storage-client-").FullName;
        try
        {
            string file = Path.Combine(folder, "cluster.json");
            await Assert.ThrowsAsync<FileNotFoundException>(() => StorageCluster.ConnectAsync(folder));
            await File.WriteAllTextAsync(file, "{}");
            await Assert.ThrowsAsync<InvalidDataException>(() => StorageCluster.ConnectAsync(folder));
            await File.WriteAllTextAsync(
                file,
                """
                {
                  "fsid": "5f1d0000-0000-0000-0000-000000000001",
                  "monitors": [{ "address": "127.0.0.1:6789" }, { "address": "[::1]:6789" }]
                }
                """
            );

            NodeAddress[] monitors = [new("127.0.0.1", 6789), new("::1", 6789)];
            Assert.Equal(monitors, StorageClusterOptions.Find(folder).Monitors);
            Assert.Equal(monitors, StorageClusterOptions.Find(file).Monitors);
            Assert.Equal(monitors, StorageClusterOptions.Find("127.0.0.1:6789, [::1]:6789").Monitors);
            Assert.Equal(new Guid("5f1d0000-0000-0000-0000-000000000001"), StorageClusterOptions.Find(file).Fsid);
        }
        finally
        {
            Directory.Delete(folder, recursive: true);
        }
    }

    private static ClusterMap MapWithoutOsds()
    {
        ClusterMap map = TestMaps.Create(1, "scratch");
        var down = new ClusterMapIncrement { Epoch = map.Epoch.Next };
        down.Osds.Add(TestMaps.Osd(0, map.Epoch) with { IsUp = false });
        return map.Apply(down);
    }
}
