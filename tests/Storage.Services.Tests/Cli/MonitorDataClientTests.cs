using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.Cluster;
using Storage.Daemons.Monitors;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Invariants;
using Xunit;

namespace Storage.Cli.Tests;

public sealed class MonitorDataClientTests
{
    [Fact]
    public async Task ABrokenInvariantInAServiceEndsTheWaitingCallsAndNotTheProcess()
    {
        using var silentMonitor = new TcpListener(IPAddress.Loopback, 0);
        silentMonitor.Start();
        string address = silentMonitor.LocalEndpoint.ToString()!;
        DirectoryInfo folder = Directory.CreateTempSubdirectory();
        try
        {
            var cluster = new ClusterFile { Fsid = Guid.NewGuid(), Monitors = [new(1, "a", address, address)] };
            var home = new DaemonHome(folder.FullName, cluster.Fsid, isInsecure: false);
            await using MonitorDataClient client = await MonitorDataClient.OpenAsync(
                new DaemonContext("mon.a", NullLoggerFactory.Instance, home),
                cluster
            );
            Task waiting = client.Objects.WaitForMapAsync(Epoch.None).AsTask();

            await Assert.ThrowsAnyAsync<Exception>(() =>
                client.CallAsync<int>(_ => throw new InvariantException("test"))
            );

            await Assert.ThrowsAsync<IOException>(() => waiting.WaitAsync(TimeSpan.FromSeconds(30)));
            Assert.True(SpinWait.SpinUntil(() => client.HasFailed, TimeSpan.FromSeconds(30)));
        }
        finally
        {
            folder.Delete(recursive: true);
        }
    }
}
