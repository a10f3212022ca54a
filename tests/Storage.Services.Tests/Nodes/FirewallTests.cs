using System.Globalization;
using System.Text.RegularExpressions;
using System.Xml.Linq;
using Storage.Cluster;
using Storage.Hosting;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Nodes.Tests;

/// <summary>Holds the package's files for firewalls against the ports of the code and of the manual.</summary>
public sealed class FirewallTests
{
    private static readonly XElement s_service = XElement.Load(Checkout.PathOf("packaging/firewall/firewalld.xml"));

    private static SortedSet<int> Firewalld =>
        Expand(
            from port in s_service.Elements("port")
            where (string?)port.Attribute("protocol") == "tcp"
            select (string)port.Attribute("port")!
        );

    private static SortedSet<int> Manual =>
        Expand(
            Regex
                .Matches(
                    Read("docs/operate/security.md").Split("\n## Ports\n")[1].Split("\n## ")[0],
                    @"(?m)^\| (\d.*?) \|"
                )
                .SelectMany(row => row.Groups[1].Value.Split(", "))
        );

    [Fact]
    public void TheManualNamesEachPortAtWhichANodeListens()
    {
        NodeAddress[] gateways = [At(PortLayout.S3Offset), At(PortLayout.NbdOffset)];
        NodeAddress[] osds = [.. Enumerable.Range(PortLayout.OsdOffset, 100 - PortLayout.OsdOffset).Select(At)];
        NodeAddress[] all =
        [
            At(0),
            At(PortLayout.AdminOffset),
            At(PortLayout.WebOffset),
            .. gateways,
            .. osds,
            .. gateways.Concat(osds).Select(WebPort.Of),
            .. gateways.Select(WebPort.ApiOf),
            .. PortalAddresses.Usual(At(PortLayout.NbdOffset), isNode: true).All,
        ];
        SortedSet<int> ports = Expand([
            $"{KnownSettings.ShareFirstPort.Default}-{KnownSettings.ShareLastPort.Default}",
            KnownSettings.SharePort.Default,
            $"{ShareListening.PortmapperPort}",
        ]);
        ports.UnionWith(all.Select(address => address.Port));
        Assert.Empty(ports.Except(Manual));

        static NodeAddress At(int offset) => new("10.0.0.11", PortLayout.DefaultPortBase + offset);
    }

    [Fact]
    public void FirewalldOpensTheManualsPortsTheRangeOfTheNodesAndVrrp()
    {
        Assert.Equal(Manual.Union(Enumerable.Range(PortLayout.DefaultPortBase, 200)).Order(), Firewalld);
        XElement udp = Assert.Single(s_service.Elements("port"), port => (string?)port.Attribute("protocol") == "udp");
        Assert.Equal(ShareListening.PortmapperPort, (int)udp.Attribute("port")!);
        Assert.Equal("vrrp", (string?)Assert.Single(s_service.Elements("protocol")).Attribute("value"));
    }

    [Fact]
    public void UfwOpensTheSamePorts() =>
        Assert.Equal(
            Firewalld,
            Expand(
                Regex.Match(Read("packaging/firewall/ufw"), "(?m)^ports=(.*)/tcp[|]111/udp$").Groups[1].Value.Split(',')
            )
        );

    private static string Read(string path) => File.ReadAllText(Checkout.PathOf(path));

    // Each text is one port, or the first and the last of a range.
    private static SortedSet<int> Expand(IEnumerable<string> ranges) =>
        [
            .. from range in ranges
            let ends = Regex.Matches(range, @"\d+").Select(end => int.Parse(end.Value, CultureInfo.InvariantCulture))
            from port in Enumerable.Range(ends.First(), ends.Last() - ends.First() + 1)
            select port,
        ];
}
