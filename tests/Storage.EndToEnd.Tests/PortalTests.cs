using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using Storage.EndToEnd.Tests.Kit;

namespace Storage.EndToEnd.Tests;

/// <summary>The ports at which a real gateway serves iSCSI and NVMe/TCP.</summary>
[Collection(ClusterCollection.Name)]
public sealed class PortalTests(ClusterFixture cluster)
{
    [Fact]
    public async Task TheEndpointsOfALocalClusterAreAnnouncedAndListen()
    {
        using var endpoints = JsonDocument.Parse((await cluster.StorageAsync("endpoints", "--json")).Expect().Output);
        JsonElement gateway = await GatewayAsync(cluster.NbdPort);
        foreach (string service in (string[])["iscsi", "nvme", "nvme_discovery"])
        {
            var url = new Uri(endpoints.RootElement.GetProperty(service).GetString()!);
            Assert.Equal(url.Authority, gateway.GetProperty(service).GetString());
            using var host = new TcpClient();
            await host.ConnectAsync(url.Host, url.Port);
        }
    }

    [Fact]
    [Trait("Length", "long")]
    public async Task ATakenPortStopsNothingElseAndIsServedOnceItIsFree()
    {
        await using OwnCluster own = OwnCluster.At(cluster, "portals", cluster.PortBase + 40);
        using var other = new TcpListener(IPAddress.Loopback, own.PortBase + 6);
        other.Start();
        string[] shape = ["--mons", "1", "--osds", "1", "--announce", "192.0.2.7"];
        (await Tool.RunAsync(Path.Combine(cluster.Root, "cluster/up"), [.. own.Making, .. shape])).Expect();
        Assert.Contains("PORTAL_UNAVAILABLE", (await own.StorageAsync("health", "--json")).Output);
        Assert.DoesNotContain($"192.0.2.7:{own.PortBase + 6}", await ListAsync());
        Assert.Contains($"192.0.2.7:{own.PortBase + 5}", await ListAsync());

        other.Stop();
        await own.WaitAsync("the portal", async () => (await ListAsync()).Contains($"192.0.2.7:{own.PortBase + 6}"));
        Assert.DoesNotContain("PORTAL_UNAVAILABLE", (await own.StorageAsync("health", "--json")).Output);

        // A restart hands NBD's sockets on to the next program, which has to get these ports again.
        await own.OkAsync("daemon", "restart", "nbd.0");
        await own.WaitAsync("the port", async () =>
        {
            try
            {
                using var host = new TcpClient();
                await host.ConnectAsync(IPAddress.Loopback, own.PortBase + 6);
                return true;
            }
            catch (SocketException)
            {
                return false;
            }
        });

        async Task<string> ListAsync() => (await own.StorageAsync("gateway", "ls", "--json")).Expect().Output;
    }

    private async Task<JsonElement> GatewayAsync(int nbdPort)
    {
        using var list = JsonDocument.Parse((await cluster.StorageAsync("gateway", "ls", "--json")).Expect().Output);
        return list
            .RootElement.GetProperty("daemons")
            .EnumerateArray()
            .Single(gateway => gateway.GetProperty("address").GetString() == $"127.0.0.1:{nbdPort}")
            .Clone();
    }
}
