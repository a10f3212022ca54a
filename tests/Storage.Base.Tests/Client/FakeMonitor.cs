using Storage.Cluster;
using Storage.Messaging;
using Storage.Messaging.Tcp;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Client.Tests;

/// <summary>A monitor that gives every client the same map: a cluster whose OSDs are all down.</summary>
internal sealed class FakeMonitor : IConnectionHandler, IDisposable
{
    private readonly LoopThread _thread = new("monitor", _ => { });
    private readonly ClusterMap _map;

    private FakeMonitor(ClusterMap map) => _map = map;

    public NodeAddress Address { get; private set; }

    public Guid Fsid => _map.Fsid;

    public static async Task<FakeMonitor> StartAsync(ClusterMap map)
    {
        var monitor = new FakeMonitor(map);
        await monitor._thread.InvokeAsync(() =>
        {
            var self = new PeerIdentity(EntityKind.Monitor, 1, 1);
            var transport = new TcpTransport(monitor._thread.Loop, self, map.Fsid);
            monitor.Address = transport.Listen(new NodeAddress("127.0.0.1", 0), _ => monitor).Address;
        });
        return monitor;
    }

    public void OnOpened(IConnection connection) { }

    public void OnMessage(IConnection connection, in Message message)
    {
        var body = new WireWriter();
        if (message.Type == MessageType.NewestEpoch)
        {
            var question = new WireReader(message.Body);
            body.WriteByte(question.ReadByte());
            body.WriteUInt64(question.ReadUInt64());
            body.WriteUInt32(_map.Epoch.Value);
            connection.Send(MessageType.NewestEpochReply, body.WrittenSpan);
        }
        else if (message.Type == MessageType.MapSubscribe)
        {
            new MapUpdate(_map.Encode(), []).Encode(body);
            connection.Send(MessageType.MapUpdate, body.WrittenSpan);
        }
    }

    public void OnDrained(IConnection connection) { }

    public void OnClosed(IConnection connection, CloseReason reason) { }

    public void Dispose() => _thread.Dispose();
}
