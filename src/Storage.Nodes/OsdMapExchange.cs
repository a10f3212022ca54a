using Storage.Cluster;
using Storage.Hosting;
using Storage.Messaging;
using Storage.Messaging.Tcp;
using Storage.Reactor;
using Storage.Security;
using Storage.Wire;

namespace Storage.Nodes;

/// <summary>Exchanges cluster maps with running OSDs in a monitor's place, after all monitors are lost.</summary>
internal sealed class OsdMapExchange : IDisposable
{
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(5);

    private readonly LoopThread _thread = new("rebuild", failure =>
        Environment.FailFast("the event loop ended", failure)
    );
    private readonly TcpTransport[] _transports;

    // Nobody has renewed the OSDs' certificates since the monitors went. There is an identity of each authority,
    // because it is not known how far each OSD has followed a replacement.
    public OsdMapExchange(Guid fsid, IdentityFolder?[] identities) =>
        _transports = [
            .. identities.Select(identity => new TcpTransport(
                _thread.Loop,
                new PeerIdentity(EntityKind.Monitor, 0, ClientSession.RandomId()),
                fsid,
                new TcpTransportOptions { Identity = identity, Clock = null }
            )),
        ];

    /// <summary>Asks an OSD for its newest map.</summary>
    /// <param name="osd">Where it listens.</param>
    /// <param name="first">What to give it before; null for nothing.</param>
    /// <returns>Null if it does not answer.</returns>
    public async Task<ClusterMap?> AskAsync(NodeAddress osd, MapUpdate? first = null)
    {
        foreach (TcpTransport transport in _transports)
        {
            if (await AskAsync(transport, osd, first) is { } map)
            {
                return map;
            }
        }

        return null;
    }

    public void Dispose() => _thread.Dispose();

    private Task<ClusterMap?> AskAsync(TcpTransport transport, NodeAddress osd, MapUpdate? first) =>
        _thread.InvokeAsync(() =>
        {
            var question = new Question();
            IConnection connection = transport.Connect(osd, question);
            var body = new WireWriter();
            if (first is not null)
            {
                first.Encode(body);
                connection.Send(MessageType.MapUpdate, body.WrittenSpan);
                body.Clear();
            }

            new MapSubscribe(Epoch.None).Encode(body);
            connection.Send(MessageType.MapSubscribe, body.WrittenSpan);
            _thread.Loop.Schedule(s_patience, _ => connection.Close(), null);
            return question.Answer.Task;
        });

    private sealed class Question : IConnectionHandler
    {
        public TaskCompletionSource<ClusterMap?> Answer { get; } = new();

        public void OnOpened(IConnection connection) { }

        public void OnMessage(IConnection connection, in Message message)
        {
            if (message.Type == MessageType.MapUpdate)
            {
                Answer.TrySetResult(ClusterMap.Decode(MapUpdate.Decode(message.Body).Full.Span));
                connection.Close();
            }
        }

        public void OnDrained(IConnection connection) { }

        public void OnClosed(IConnection connection, CloseReason reason) => Answer.TrySetResult(null);
    }
}
