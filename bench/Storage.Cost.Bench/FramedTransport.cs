using System.Net;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Messaging.Memory;
using Storage.Messaging.Tcp;
using Storage.Reactor.Sockets;
using Storage.Tests.Kit.Osd;

namespace Storage.Cost.Bench;

/// <summary>The product's connections, with their frames and checksums, on <see cref="Link"/>s in place of sockets,
/// and under TLS if the meter has it. The stand-in for the monitors is reached in memory.</summary>
internal sealed class FramedTransport : ITransport, IStreamLayer
{
    private readonly MeteredCluster _cluster;
    private readonly TcpTransport _frames;
    private readonly MemoryTransport _toMonitor;
    private IStreamHandler? _callee;

    public FramedTransport(MeteredCluster cluster, PeerIdentity self)
    {
        var options = new TcpTransportOptions { Layer = this };
        (_cluster, _frames) = (cluster, new TcpTransport(cluster.UnusedLoop, self, MapAuthority.Fsid, options));
        _toMonitor = cluster.Network.CreateTransport($"{self}", self, MapAuthority.Fsid);
    }

    public IConnection Connect(NodeAddress address, IConnectionHandler handler)
    {
        if (!_cluster.Listeners.TryGetValue(address, out Func<IStreamHandler>? accept))
        {
            return _toMonitor.Connect(address, handler);
        }

        CountedConnection counted = NewCounted();
        var connection = new TcpConnection(_frames, address, counted);
        (counted.Inner, counted.Handler, _callee) = (connection, handler, accept());
        connection.Dial(new IPEndPoint(IPAddress.Loopback, 0)); // this layer opens no socket
        return counted;
    }

    public IListener Listen(NodeAddress address, Func<IConnection, IConnectionHandler?> accept)
    {
        _cluster.Listeners.Add(address, () =>
        {
            var connection = new TcpConnection(_frames, Accept, isWithinNode: false);
            return _cluster.Meter.Tls?.Layer.Accept(connection) ?? connection;
        });
        return new Listener(address);

        CountedConnection Accept(IConnection connection)
        {
            CountedConnection counted = NewCounted();
            counted.Inner = connection;
            counted.Handler = accept(counted)!;
            return counted;
        }
    }

    IByteStream IStreamLayer.Connect(Func<IStreamHandler, IByteStream> connect, IStreamHandler handler)
    {
        return _cluster.Meter.Tls?.Layer.Connect(OverLink, handler) ?? OverLink(handler);

        Link OverLink(IStreamHandler owner) => Link.Connect(_cluster.Meter, owner, _callee!);
    }

    IStreamHandler IStreamLayer.Accept(IStreamHandler handler) => handler;

    private CountedConnection NewCounted() => new(_cluster.Meter, _frames.Self.Kind == EntityKind.Osd);

    private sealed record Listener(NodeAddress Address) : IListener
    {
        public void Dispose() { }
    }
}
