using Storage.Messaging.Links;
using Xunit;

namespace Storage.Monitor.Tests;

// Links between monitors that lose packets or drop large frames.
public sealed partial class MonitorClusterTests
{
    [Theory]
    [InlineData(1, 10, false)]
    [InlineData(2, 10, false)]
    [InlineData(1, 0, true)]
    [InlineData(2, 0, true)]
    public void BadLinksOfALeaderAreNamedAndItGivesWayIfMostAre(int links, int lossPercent, bool dropsLargeFrames)
    {
        GiveDisks();
        Node first = Leader()!;
        Impair(new LinkDefect(lossPercent, dropsLargeFrames));
        Wait(60);
        for (int i = 0; i < 10; i++)
        {
            Assert.Equal(links == 1, Leader() == first);
            Assert.Contains($"mon.{first.Daemon!.Name} ", HealthDetail("NETWORK_LINK_BAD"), StringComparison.Ordinal);
            Wait(9);
        }

        Node follower = links == 1 ? _nodes.First(node => node != first) : first;
        var pinger = new Pinger(_network, follower.Options.Self.Address);
        pinger.Ping();
        Wait(1);
        Assert.Equal(0, pinger.Answers);

        Impair(null);
        Wait(60);
        Assert.Empty(HealthDetail("NETWORK_LINK_BAD"));

        void Impair(LinkDefect? defect)
        {
            foreach (Node other in _nodes.Where(node => node != first).Take(links))
            {
                _network.Impair(first.Options.Self.Address.Host, other.Options.Self.Address.Host, defect);
            }
        }
    }
}
