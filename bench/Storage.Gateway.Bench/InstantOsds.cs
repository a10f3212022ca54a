using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Gateway.Bench;

/// <summary>Stands in for the network and the OSDs of one client. Each read or write is answered in the loop's next
/// pass. Data is copied once and its checksum is computed, as a transport does; nothing is stored.</summary>
internal sealed class InstantOsds(IEventLoop loop, ClusterMap map) : ITransport
{
    public IConnection Connect(NodeAddress address, IConnectionHandler handler)
    {
        OsdInfo? osd = map.Osds.FirstOrDefault(one => one.Address == address);
        var connection = new Connection(loop, map.Epoch, osd, address, handler);
        if (osd is not null) // no monitor answers: the client has its map
        {
            loop.Post(_ => handler.OnOpened(connection), null);
        }

        return connection;
    }

    public IListener Listen(NodeAddress address, Func<IConnection, IConnectionHandler?> accept) =>
        throw new NotSupportedException("clients do not listen");

    private sealed class Connection(
        IEventLoop loop,
        Epoch epoch,
        OsdInfo? osd,
        NodeAddress address,
        IConnectionHandler handler
    ) : IConnection
    {
        private readonly Queue<(ulong Sequence, ushort Attempt, int Steps, int Bytes)> _due = new();
        private readonly WireWriter _steps = new();
        private readonly WireWriter _body = new();
        private readonly byte[] _wire = Guest.Pattern(Guest.LongestRequest);

        public PeerIdentity Peer => new(EntityKind.Osd, (ulong)osd!.Id.Value, osd.Instance);

        public Principal Principal => Principal.Inside;

        public NodeAddress RemoteAddress => address;

        public bool IsAlive { get; private set; } = true;

        public long QueuedBytes => 0;

        public long HighWatermark => long.MaxValue;

        public void Send(MessageType type, ReadOnlySpan<byte> body, BufferSegment data = default) =>
            Send(type, body, [data]);

        public void Send(MessageType type, ReadOnlySpan<byte> body, ReadOnlySpan<BufferSegment> data)
        {
            if (type != MessageType.Operation)
            {
                return;
            }

            foreach (BufferSegment segment in data)
            {
                _ = segment.IsEmpty ? 0 : segment.Checksum();
                segment.Span.CopyTo(_wire);
            }

            var request = OperationRequest.Decode(body);
            var steps = new WireReader(request.Steps);
            var first = OperationStep.Decode(ref steps);
            int bytes = first.Code == OperationCode.Read ? (int)first.Length : 0;
            _due.Enqueue((request.Id.Sequence, request.Attempt, request.StepCount, bytes));
            if (_due.Count == 1)
            {
                loop.Post(static connection => ((Connection)connection!).Answer(), this);
            }
        }

        public void PauseReceiving() => throw new NotSupportedException("clients take all answers");

        public void ResumeReceiving() => throw new NotSupportedException("clients take all answers");

        public void Close() => IsAlive = false;

        private void Answer()
        {
            while (IsAlive && _due.TryDequeue(out (ulong Sequence, ushort Attempt, int Steps, int Bytes) due))
            {
                _steps.Clear();
                for (int i = 0; i < due.Steps; i++)
                {
                    OperationReply.EncodeStep(_steps, ResultCode.Ok, i == 0 ? due.Bytes : 0, []);
                }

                _body.Clear();
                new OperationReply
                {
                    Sequence = due.Sequence,
                    Attempt = due.Attempt,
                    MapEpoch = epoch,
                    StepCount = due.Steps,
                    Steps = _steps.WrittenSpan,
                }.Encode(_body);
                BufferSegment data = default;
                if (due.Bytes > 0)
                {
                    data = BufferPool.Shared.Rent(due.Bytes).Slice(0, due.Bytes);
                    data.FillAndSum(_wire.AsSpan(0, due.Bytes));
                }

                handler.OnMessage(this, new Message(MessageType.OperationReply, _body.WrittenSpan, data));
                data.Buffer?.Release();
            }
        }
    }
}
