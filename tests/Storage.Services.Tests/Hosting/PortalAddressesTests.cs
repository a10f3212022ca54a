using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Xunit;

namespace Storage.Hosting.Tests;

/// <summary>Where a block gateway listens for iSCSI and NVMe/TCP.</summary>
public sealed class PortalAddressesTests
{
    private static readonly PortalAddresses s_usual = PortalAddresses.Usual(new("127.0.0.1", 10809), isNode: true);

    [Theory]
    [InlineData(10809, true, "3260 4420 8009")]
    [InlineData(10809, false, "10805 10806 10807")]
    [InlineData(20009, true, "20005 20006 20007")]
    public void OnlyANodeWithTheUsualPortsTakesTheStandardOnes(int nbdPort, bool isNode, string ports) =>
        Assert.Equal(ports, PortsOf(PortalAddresses.Usual(new NodeAddress("10.0.0.1", nbdPort), isNode)));

    [Fact]
    public void AnOptionWinsOverTheFileAndDiscoveryIsOffWithNvme()
    {
        var file = new PortalFile { IscsiListen = "127.0.0.1:7000", NvmeListen = "127.0.0.1:7001" };
        Assert.Equal("7000 7001 8009", PortsOf(s_usual.With(file, false)));
        Assert.Equal("7000", PortsOf(s_usual.With(new PortalFile { NvmeListen = "off" }.Over(file), false)));
    }

    [Theory]
    [InlineData("10.0.0.1:3260", null, null, "not loopback")]
    [InlineData("127.0.0.1:4420", null, null, "a port of their own")]
    [InlineData(null, "off", null, "needs an address for --nvme-listen")]
    [InlineData(null, null, "0.0.0.0", "--announce")]
    [InlineData(null, null, "10.1", "--announce")]
    [InlineData(null, null, "[fd00::1]:3260", "--announce")]
    public void SettingsThatCannotWorkAreRefused(string? iscsi, string? nvme, string? announce, string reason)
    {
        var settings = new PortalFile
        {
            IscsiListen = iscsi,
            NvmeListen = nvme,
            NvmeDiscoveryListen = "127.0.0.1:8009",
            Announce = announce,
        };
        Assert.Contains(reason, Assert.Throws<OperatorException>(() => s_usual.With(settings, false)).Message);
    }

    private static string PortsOf(PortalAddresses addresses) => string.Join(' ', addresses.All.Select(one => one.Port));
}
