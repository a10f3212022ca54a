using System.Net;
using Storage.Block;
using Storage.Gateway;
using Storage.Iscsi;
using Storage.Nvme;
using Storage.Reactor.Sockets;
using Storage.Security.Nvme;
using Storage.Security.Tls;
using Storage.Targets.Tests.Iscsi;
using Storage.Tests.Kit.Gateway;
using Storage.Tests.Kit.Nvme;
using Storage.Tests.Kit.Security;
using Storage.Volumes;
using Xunit;
using static Storage.Tests.Kit.Gateway.LoopsWorld;

namespace Storage.Targets.Tests.Paths;

/// <summary>Hosts whose volumes are at home on different loops of one gateway.</summary>
public sealed class SeveralLoopsTests : IDisposable
{
    private const string Initiator = "iqn.2026-01.test:host";
    private const string Host = "nqn.2026-01.test:host";
    private const string VolumesByLoop = "storage_gateway_loop_volumes";
    private static readonly IPEndPoint s_anyPort = new(IPAddress.Loopback, 0);

    private readonly LoopsWorld _world = new();
    private readonly List<Target> _targets = [];
    private readonly List<IDisposable> _hosts = [];
    private IDisposable[] _servers = [];

    public void Dispose()
    {
        _hosts.ForEach(host => host.Dispose());
        using LoopsWorld world = _world;
        world.Stop(_servers);
    }

    [Fact]
    public void AHostThatLogsInAgainReplacesItsSessionOnTheVolumesLoop()
    {
        IscsiServer server = ServeIscsi(new IscsiOptions(), new TargetHost(Initiator));
        IscsiHost[] hosts =
        [
            .. _targets.Select(target => LogIn(server, target, "HeaderDigest=CRC32C", "DataDigest=CRC32C")),
        ];
        Assert.Equal([1, 1, 1], _world.Metric(VolumesByLoop));
        for (int i = 0; i < hosts.Length; i++)
        {
            hosts[i].Run(Cdbs.Write(0, 8), data: Pattern(4096, i)).Good();
            IscsiHost again = LogIn(server, _targets[i]);
            hosts[i].AwaitEnd();
            Assert.Equal(Pattern(4096, i), again.Run(Cdbs.Read(0, 8), 4096).Good());
        }

        Until(() => _world.Metric("storage_iscsi_connections", server.WriteMetricsAsync) is [3]);
    }

    [Fact]
    public void ATenantsShareOfSessionsHoldsForAllLoopsTogether()
    {
        IscsiServer server = ServeIscsi(new() { MaxConnections = 4 }, new(Initiator) { AddedBy = "shop" });
        LogIn(server, _targets[0]);
        IscsiHost second = LogIn(server, _targets[1]);
        Assert.NotEqual(0, TryLogIn());
        second.Dispose();
        Until(() => TryLogIn() == 0);

        int TryLogIn()
        {
            using var third = new IscsiHost(server.LocalEndPoint, Initiator);
            return third.LogIn($"TargetName={_targets[2].Name}").LoginStatus;
        }
    }

    [Fact]
    public void IoQueuesFollowTheirController()
    {
        (NvmeServer server, int port) = ServeNvme(new NvmeOptions(), new TargetHost(Host));
        RawHost[] hosts = [.. _targets.Select(target => Keep(new RawHost(port, Request(target), digests: 3)))];
        Assert.Equal([1, 1, 1], _world.Metric(VolumesByLoop));
        Assert.Equal(3, hosts.DistinctBy(host => host.ControllerId).Count());
        for (int i = 0; i < hosts.Length; i++)
        {
            hosts[i].Write(0, Pattern(4096, i)).Ok();
            Assert.Equal(Pattern(4096, i), hosts[i].AddQueue(2).Do(Commands.Read(0, 8)).Ok().Data);
        }

        Assert.Equal([9], _world.Metric("storage_nvme_connections", server.WriteMetricsAsync));
    }

    [Fact]
    public void QueuesUnderTlsMoveAndAuthenticateOnTheirNewLoop()
    {
        (var secret, var key) = (DhChapKey.Generate(), NvmeTlsKey.Generate());
        (_, int port) = ServeNvme(new NvmeOptions(), new TargetHost(Host, Secret: secret.Text, TlsKey: key.Text));
        using var context = TlsContext.ForSharedKeys();
        NvmeHost[] hosts = [.. _targets.Select(target => _world.Run(() => ConnectAsync(target)))];
        Assert.Equal([1, 1, 1], _world.Metric(VolumesByLoop));
        _world.Run(async () =>
        {
            foreach (NvmeHost host in hosts)
            {
                using (host)
                {
                    byte[] read = new byte[128 << 10];
                    Assert.Equal(NvmeStatus.Success, (await host.WriteAsync(8, Pattern(read.Length, 1))).Status);
                    Assert.Equal(NvmeStatus.Success, (await host.ReadAsync(8, read)).Status);
                    Assert.Equal(Pattern(read.Length, 1), read);
                }
            }

            return true;
        });

        Task<NvmeHost> ConnectAsync(Target target)
        {
            var tls = new TlsLayer(_world.First.Loop, context, StreamOptions.Default)
            {
                SharedKey = key.Derive(new(1, key.SuiteHash(), Host, target.Name), default(LabelEncoding)),
            };
            var address = new IPEndPoint(IPAddress.Loopback, port);
            return NvmeHost.ConnectAsync(
                tls.Loop,
                handler => tls.Connect(below => StreamSocket.Connect(tls.Loop, address, below), handler),
                new(target.Name, Host) { Secret = secret, IoQueues = 2 }
            );
        }
    }

    [Fact]
    public void AStrangerOnAnotherLoopMakesRoomForAHost()
    {
        const string Guarded = "nqn.2026-01.test:guarded";
        (_, int port) = ServeNvme(
            new NvmeOptions { MaxConnections = 3 },
            new(Host),
            new(Guarded, Secret: DhChapKey.Generate().Text)
        );
        RawHost host = Keep(new RawHost(port, Request(_targets[0])));
        Keep(new RawQueue(port)).Initialize(0, 0).Connect(Request(_targets[1]) with { HostName = Guarded }).Ok();
        Assert.Equal([1], _world.Metric("storage_gateway_moved_connections_total"));

        host.AddQueue(2).Do(Commands.Read(0, 8)).Ok();
        Until(() => _world.Loops.Volumes == 1);
    }

    private static ConnectRequest Request(Target target) => new(target.Name, Host, new Guid(Pattern(16, 1)));

    private IscsiServer ServeIscsi(IscsiOptions options, TargetHost host) =>
        Serve(TargetProtocol.Iscsi, [host], targets =>
        {
            var server = new IscsiServer(_world.First.Loop, targets, options);
            server.Listen(s_anyPort);
            return server;
        });

    private (NvmeServer Server, int Port) ServeNvme(NvmeOptions options, params TargetHost[] hosts)
    {
        NvmeServer server = Serve(TargetProtocol.Nvme, hosts, targets => new NvmeServer(
            _world.First.Loop,
            targets,
            options
        ));
        return (server, _world.Run(() => ((IPEndPoint)server.Listen(s_anyPort)).Port));
    }

    private T Serve<T>(TargetProtocol protocol, TargetHost[] hosts, Func<TargetGateway, T> create)
        where T : IDisposable
    {
        foreach (VolumeInfo volume in ((string[])["a", "b", "c"]).Select(_world.Create))
        {
            string name = $"{(protocol == TargetProtocol.Iscsi ? "iqn" : "nqn")}.2026-01.test:{volume.Name.Name}";
            _targets.Add(new Target(name, protocol, volume.Uuid, volume.Name, 512, false, hosts));
        }

        return _world.Run(() =>
        {
            IPortals portals = new MemoryPortals().Add("gateway");
            var targets = new TargetGateway(_world.Core, NewDirectory(), portals, _ => NewDirectory());
            T server = create(targets);
            _servers = [server, targets];
            return server;
        });
    }

    private MemoryTargetDirectory NewDirectory()
    {
        var directory = new MemoryTargetDirectory();
        _targets.ForEach(directory.Put);
        return directory;
    }

    private IscsiHost LogIn(IscsiServer server, Target target, params string[] keys)
    {
        IscsiHost host = Keep(new IscsiHost(server.LocalEndPoint, Initiator));
        Assert.Equal(0, host.LogIn([$"TargetName={target.Name}", .. keys]).LoginStatus);
        Assert.Equal("6/2900", host.Run(Cdbs.TestUnitReady).Outcome);
        Assert.Equal("6/2A06", host.Run(Cdbs.TestUnitReady).Outcome);
        return host;
    }

    private T Keep<T>(T host)
        where T : IDisposable
    {
        _hosts.Add(host);
        return host;
    }
}
