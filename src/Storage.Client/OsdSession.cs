using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Client;

/// <summary>The connection to one life of an OSD; dials again when it breaks, until the map says that this life is
/// over.</summary>
internal sealed class OsdSession(ObjectClient client, OsdInfo osd) : IConnectionHandler
{
    private IConnection? _connection;
    private ILoopTimer? _retry;
    private TimeSpan _pause;
    private bool _congested;
    private bool _retired;
    private ulong _toldBranch;

    /// <summary>Whether reads of erasure-coded pools may go to this OSD as the holder of a shard.</summary>
    public DirectReadBackoff Backoff { get; } = new();

    public OsdId Osd => osd.Id;

    /// <summary>Rises to end each <see cref="ObjectWatch"/> that was sent here.</summary>
    public long WatchRound { get; private set; }

    /// <summary>Whether it is time to send: connected or dialling, and the queue is not full.</summary>
    public bool CanSend => _connection is not null && !_congested;

    /// <summary>Whether the map still shows this life of the OSD.</summary>
    public bool IsCurrent(ClusterMap map) =>
        map.FindOsd(osd.Id) is { IsUp: true } now
        && now.Instance == osd.Instance
        && now.UpFrom == osd.UpFrom
        && now.Address == osd.Address;

    public void Dial()
    {
        _retry = null;
        _toldBranch = 0;
        _congested = false;
        _connection = client.Transport.Connect(osd.Address, this);
    }

    public void Send(ReadOnlySpan<byte> body, ReadOnlySpan<BufferSegment> data)
    {
        if (client.Map is { } map && map.Lineage.Branch != _toldBranch)
        {
            TellMap(map);
        }

        _connection!.Send(MessageType.Operation, body, data);
        _congested = _connection.QueuedBytes > _connection.HighWatermark;
    }

    public void Retire()
    {
        _retired = true;
        WatchRound++;
        _retry?.Cancel();
        IConnection? connection = _connection;
        _connection = null;
        connection?.Close();
    }

    public void OnOpened(IConnection connection)
    {
        PeerIdentity peer = connection.Peer;
        if (ReferenceEquals(connection, _connection) && (peer.Kind != EntityKind.Osd || peer.Id != (ulong)osd.Id.Value))
        {
            // Another daemon took the address over; the map will say so.
            _connection = null;
            connection.Close();
            Lost();
        }
        else if (ReferenceEquals(connection, _connection))
        {
            EndSilence();
        }
    }

    public void OnMessage(IConnection connection, in Message message)
    {
        if (!ReferenceEquals(connection, _connection))
        {
            return;
        }

        _pause = TimeSpan.Zero;
        EndSilence();
        switch (message.Type)
        {
            case MessageType.OperationReply:
                client.OnReply(this, OperationReply.Decode(message.Body), message.Data);
                break;
            case MessageType.OperationTrace:
                client.OnTrace(this, OperationTrace.Decode(message.Body));
                break;
            case MessageType.ShardHolders:
                client.OnShardHolders(this, ShardHolders.Decode(message.Body));
                break;
            case MessageType.WatchesEnded:
                WatchRound++;
                break;
            case MessageType.MapUpdate:
                client.OnMapUpdate(MapUpdate.Decode(message.Body));
                break;
            default:
                break; // reserved for later versions
        }
    }

    public void OnDrained(IConnection connection)
    {
        if (ReferenceEquals(connection, _connection) && _congested)
        {
            _congested = false;
            client.SendWaiting();
        }
    }

    public void OnClosed(IConnection connection, CloseReason reason)
    {
        if (ReferenceEquals(connection, _connection))
        {
            _connection = null;
            Lost();
        }
    }

    // In a map of another history, a pool's id may stand for another pool. The OSD then refuses this client.
    private void TellMap(ClusterMap map)
    {
        _toldBranch = map.Lineage.Branch;
        var claim = new WireWriter(32);
        new MapClaim(map.Stamp).Encode(claim);
        _connection!.Send(MessageType.MapClaim, claim.WrittenSpan);
    }

    private void EndSilence()
    {
        if (Backoff.IsSilent)
        {
            Backoff.OnHeard(client.Loop.Now);
        }
    }

    private void Lost()
    {
        WatchRound++;
        client.OnSessionLost(this);
        if (_retired)
        {
            return;
        }

        _pause = client.NextPause(_pause);
        _retry = client.Loop.Schedule(_pause, static s => ((OsdSession)s!).Retry(), this);
    }

    private void Retry()
    {
        if (client.IsWanted(this))
        {
            Dial();
            client.SendWaiting();
        }
        else
        {
            client.Forget(this);
        }
    }
}
