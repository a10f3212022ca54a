using System.Collections.Concurrent;
using Storage.Cluster;
using Storage.Crush;
using Storage.Messaging.Tcp;
using Storage.Security;
using Storage.Tests.Kit.Messaging;
using Storage.Tests.Kit.Reactor;
using Storage.Tests.Kit.Security;
using Xunit;

namespace Storage.Messaging.Tests;

/// <summary>Who gets a message through to a daemon, and as whom.</summary>
public sealed class ConnectionGuardTests : IDisposable
{
    private readonly TestAuthority _cluster = new();
    private readonly LoopFixture _fixture = new();
    private readonly BlockingCollection<string> _events = [];
    private volatile ClusterMap? _map;
    private NodeAddress _address;

    public void Dispose() => Array.ForEach<IDisposable>([_fixture, _cluster, _events], part => part.Dispose());

    [Theory]
    [InlineData("admin", EntityKind.Client, 7, "message of x")]
    [InlineData("admin", EntityKind.Osd, 7, "x may not run an OSD")]
    [InlineData("node", EntityKind.Osd, 7, "message of x")]
    [InlineData("node", EntityKind.Monitor, 7, "x may not run a monitor")]
    [InlineData("monitor", EntityKind.Monitor, 7, "message of x")]
    [InlineData("admin", EntityKind.Client, -1, "the certificate of x ended")]
    [InlineData("admin", EntityKind.Client, 8, "message of x")] // the daemon's clock is a day behind
    [InlineData("admin", EntityKind.Client, 10, "set the clocks")]
    public void ACertificateSaysAsWhatAndUntilWhen(string allow, EntityKind kind, int daysLeft, string outcome)
    {
        Listen(_cluster.Issue("node.a", "monitor"));
        Dial(Transport(_cluster.Issue("x", allow, daysLeft), kind), outcome);
    }

    [Fact]
    public void StrangersAndOtherClustersGetNothing()
    {
        using var other = new TestAuthority();
        Listen(_cluster.Issue("node.a", "monitor"));
        Dial(Transport(null), "closed");
        Dial(Transport(other.Issue("x", "admin")), "not of this cluster");
        Dial(Transport(other.Issue("y", "admin", trusts: _cluster.Authority.Certificate)), "closed");
    }

    [Theory]
    [InlineData("admin", 7, "not for this use")]
    [InlineData("monitor", -1, "is not believed")]
    [InlineData(null, 7, "closed")]
    public void NothingIsSentToWhoeverOnlyHasTheAddress(string? allow, int daysLeft, string outcome)
    {
        Listen(allow is null ? null : _cluster.Issue("y", allow, daysLeft));
        TcpTransport client = Transport(_cluster.Issue("x", "admin"));
        Dial(client, outcome);
        Dial(client, outcome);
    }

    [Fact]
    public void AWithdrawnIdentityLosesItsConnectionAndCannotResume()
    {
        Listen(_cluster.Issue("node.a", "monitor"));
        ClusterSecurity without = _cluster.Security;
        TcpTransport client = Transport(_cluster.Issue("x", "admin"));
        Publish(_cluster.Security);
        Dial(client, "message of x");
        Publish(without);
        Expect("closed");
        Dial(client, "x was withdrawn");
    }

    [Fact]
    public void ADroppedAuthorityNoLongerSpeaksForWhomTheMapDoesNotKnow()
    {
        using var next = new TestAuthority();
        byte[] both = [.. _cluster.Authority.Certificate, .. next.Authority.Certificate];
        IdentityFolder monitor = next.Issue("node.a", "monitor", trusts: both);
        Listen(monitor);
        Publish(next.Security);
        IdentityFolder forged = _cluster.Issue("x", "monitor", trusts: both, since: uint.MaxValue);
        Dial(Transport(forged, EntityKind.Monitor), "message of x");
        monitor.Renew(monitor.Current!.Certificate.RawData, new Trust(next.Authority.Certificate, step: 3));
        Expect("closed");
    }

    [Fact]
    public void PlainTextEndsWhenTheClusterIsSecure()
    {
        Listen(_cluster.Issue("node.a", "monitor", isMixed: true));
        Dial(Transport(null), "message of anybody");
        Dial(Transport(_cluster.Issue("x", "admin", isMixed: true)), "message of x");
        Publish(_cluster.Security);
        Expect("closed");
        Dial(Transport(null), "closed");
    }

    [Fact]
    public void UntilThenAPeerWithoutAnIdentityIsReachedAtTheSecondTry()
    {
        Listen(null);
        TcpTransport client = Transport(_cluster.Issue("x", "admin", isMixed: true));
        Dial(client, "closed");
        Dial(client, "message of anybody");
    }

    [Fact]
    public void DaemonsOfOneNodeNeedNoTls()
    {
        IdentityFolder ended = _cluster.Issue("node.a", "monitor", daysLeft: -1);
        Listen(ended);
        Dial(Transport(ended, EntityKind.Osd), "message of node.a");
    }

    private void Publish(ClusterSecurity security) =>
        _map = ClusterMap
            .Create(Guid.Empty, 0, [], CrushMap.CreateDefault("osd"))
            .Apply(
                new ClusterMapIncrement { Epoch = new Epoch(2), Security = security.ChangesSince(ClusterSecurity.None) }
            );

    private TcpTransport Transport(IdentityFolder? identity, EntityKind kind = EntityKind.Client) =>
        new(_fixture.Loop, new PeerIdentity(kind, 1, 1), Guid.Empty, new TcpTransportOptions { Identity = identity });

    private void Listen(IdentityFolder? identity) =>
        _fixture.Post(() =>
        {
            TcpTransport monitor = Transport(identity, EntityKind.Monitor);
            monitor.Map = () => _map;
            var handler = new ScriptHandler
            {
                Received = (IConnection connection, in Message _) =>
                    _events.Add($"message of {connection.Principal.Name}"),
            };
            _address = monitor.Listen(new NodeAddress("127.0.0.1", 0), _ => handler).Address;
        });

    private void Dial(TcpTransport from, string outcome)
    {
        _fixture.Post(() =>
        {
            string why = "";
            from.Refused += text => why = text;
            from.Connect(_address, new ScriptHandler { Closed = (_, _) => _events.Add($"closed {why}") })
                .Send(MessageType.MonitorPing, [1]);
        });
        Expect(outcome);
    }

    private void Expect(string outcome)
    {
        Assert.True(_events.TryTake(out string? next, TimeSpan.FromSeconds(20)), _fixture.Failure?.ToString());
        Assert.Contains(outcome, next, StringComparison.Ordinal);
    }
}
