using Storage.Cluster;
using Storage.Messaging;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Messages of other OSDs, and of monitors that connected to this one: answers pings and questions for maps,
/// and hands on the rest.</summary>
internal sealed class PeerMessages(
    OsdState state,
    MapFollower maps,
    DiskSpace space,
    BootRequests boot,
    Membership membership,
    MonitorOrders orders,
    GroupInbox inbox,
    RequestCounter requests,
    ClusterListener clusterListener
)
{
    private const byte PingVersion = 2;

    /// <summary>Begins a ping or its answer; what this disk still takes follows.</summary>
    /// <param name="state">The OSD's.</param>
    /// <param name="sentAt">When the ping was sent, by its sender's clock.</param>
    public static WireWriter BeginPing(OsdState state, long sentAt)
    {
        WireWriter body = state.Body();
        body.WriteByte(PingVersion);
        body.WriteUInt32(state.Epoch.Value);
        body.WriteInt64(sentAt);
        return body;
    }

    /// <summary>Handles a message.</summary>
    /// <param name="connection">Where it came.</param>
    /// <param name="message">It.</param>
    /// <param name="peer">Whom we made the connection to; null if the sender made it. What comes on such a one is no
    /// sign of life: it would hide that the peer hears nothing.</param>
    public void Handle(IConnection connection, in Message message, Peer? peer)
    {
        if (!state.IsRunning)
        {
            return;
        }

        switch (message.Type)
        {
            case MessageType.MapUpdate:
                maps.Take(MapUpdate.Decode(message.Body), connection.Peer.Kind == EntityKind.Monitor);
                return;
            case MessageType.LinkProbe:
                connection.Send(MessageType.LinkProbe, message.Body);
                return;
            case MessageType.MapSubscribe:
                maps.Send(connection, MapSubscribe.Decode(message.Body).Have);
                return;
            case MessageType.CloneRefused when connection.Peer.Kind == EntityKind.Monitor:
                membership.EndAsClone(GatewayReport.Printable(new WireReader(message.Body).ReadString()));
                return;
            case MessageType.PgQuery when connection.Peer.Kind == EntityKind.Monitor:
                orders.AnswerQuery(connection, message.Body);
                return;
            case MessageType.PgCommand when connection.Peer.Kind == EntityKind.Monitor:
                orders.AnswerCommand(connection, message.Body);
                return;
            default:
                break;
        }

        if (connection.Peer.Kind != EntityKind.Osd)
        {
            throw new MalformedDataException($"message {(ushort)message.Type:x} from {connection.Peer}");
        }

        Peer? alive = peer?.ShowsLife(connection) == true ? peer : null;
        alive?.Heard();
        if (message.Type is OsdMessageType.Ping or OsdMessageType.PingReply)
        {
            HandlePing(connection, in message, alive);
        }
        else if (message.Type == OsdMessageType.DirectReadNotes)
        {
            requests.HandleNotes(message.Body);
        }
        else if (OsdMessageType.IsOfGroup(message.Type))
        {
            inbox.Take(connection, message.Type, message.Body, message.Data);
        }
        else if (message.Type == OsdMessageType.AddressRequest)
        {
            WireWriter body = state.Body();
            body.WriteString(clusterListener.Host ?? "");
            connection.Send(OsdMessageType.AddressReply, body.WrittenSpan);
        }
        else if (message.Type == OsdMessageType.AddressReply && peer is not null)
        {
            string host = new WireReader(message.Body).ReadString();
            peer.Route.Learn(host.Length > 0 ? peer.Address with { Host = host } : default);
        }
        else
        {
            throw new MalformedDataException($"message {(ushort)message.Type:x} from {connection.Peer}");
        }
    }

    private void HandlePing(IConnection connection, in Message message, Peer? peer)
    {
        var reader = new WireReader(message.Body);
        reader.ReadExactVersion(PingVersion, "ping");
        Epoch epoch = reader.ReadEpoch();
        long sent = reader.ReadInt64();
        space.Take(new OsdId((int)connection.Peer.Id), ref reader);
        if (message.Type == OsdMessageType.Ping)
        {
            WireWriter body = BeginPing(state, sent);
            space.Encode(body);
            connection.Send(OsdMessageType.PingReply, body.WrittenSpan);
        }

        if (state.Map is null || epoch > state.Epoch)
        {
            maps.AskFor(connection);
        }
        else if (message.Type == OsdMessageType.Ping)
        {
            maps.Send(connection, epoch);
        }

        if (message.Type == OsdMessageType.PingReply && peer is not null)
        {
            peer.Answered(TimeSpan.FromTicks(sent));
            boot.OnAnswer();
        }
    }
}
