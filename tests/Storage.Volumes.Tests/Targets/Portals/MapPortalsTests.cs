using Storage.Cluster;
using Storage.Gateway;
using Storage.Volumes;
using Xunit;
using GatewayState = Storage.Cluster.GatewayState;

namespace Storage.Targets.Tests.Portals;

/// <summary>Which portals a gateway tells its hosts.</summary>
public sealed class MapPortalsTests
{
    private readonly MapPortals _portals = new();

    [Fact]
    public void PortalsThatAreDownStayListedAndTheOwnOneIsAlwaysUp()
    {
        GatewayRecord own = Gateway(7, "a", "10.0.0.1") with { State = GatewayState.Down };
        _portals.Update([own, Gateway(2, "b", "[fd00::2]") with { State = GatewayState.Stopped }], own);

        Assert.Equal(
            ["2 [fd00::2]:3260 False", "7 10.0.0.1:3260 True"],
            _portals.All(TargetProtocol.Iscsi).Select(portal => $"{portal.Id} {portal.EndPoint} {portal.IsUp}")
        );
        Assert.Equal("opener 7", _portals.Own(TargetProtocol.Iscsi).OpenerName);
        Assert.Empty(_portals.All(TargetProtocol.Nvme));
    }

    [Fact]
    public void ALoopbackPortalIsAnnouncedOnlyOnItsOwnMachine()
    {
        GatewayRecord own = Gateway(1, "a", "127.0.0.1");
        _portals.Update([own, Gateway(2, "a", "127.0.0.2"), Gateway(3, "b", "127.0.0.1")], own);

        Assert.Equal([1, 2], _portals.All(TargetProtocol.Iscsi).Select(portal => (int)portal.Id));
    }

    [Fact]
    public void HostsHearOfAChangeOnlyIfAPortalHasChanged()
    {
        GatewayRecord own = Gateway(1, "a", "10.0.0.1"),
            other = Gateway(2, "b", "10.0.0.2");
        _portals.Update([own, other], own);
        int changes = 0;
        _portals.Changed += () => changes++;

        _portals.Update([own, other with { Build = "newer" }, new("s3.c:80", "c", "", "")], own);
        Assert.Equal(0, changes);
        _portals.Update([own, other with { State = GatewayState.Down }], own);
        Assert.Equal(1, changes);
    }

    private static GatewayRecord Gateway(int id, string host, string address) =>
        new($"nbd.{host}:{id}", host, "", "")
        {
            PortalId = id,
            Portals = new(Iscsi: $"{address}:3260") { OpenerName = $"opener {id}" },
        };
}
