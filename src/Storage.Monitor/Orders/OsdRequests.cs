using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Sessions;
using Storage.Wire;

namespace Storage.Monitor.Orders;

/// <summary>Sends operators' orders and queries to OSDs, and matches the answers. A request fails if its OSD does not
/// answer within half of the admin API's time limit.</summary>
internal sealed class OsdRequests(MonitorContext context, SessionTable sessions)
{
    private const byte FormatVersion = 1;

    private readonly Dictionary<ulong, Action<Refusal, string>> _open = [];
    private ulong _lastId;

    /// <summary>Gives an order to an OSD.</summary>
    /// <param name="target">The OSD; none if the order is for a PG that has no primary.</param>
    /// <param name="group">The PG that the order is about, if any.</param>
    /// <param name="command">The order.</param>
    /// <param name="argument">Its argument.</param>
    /// <param name="answer">Called once, with the OSD's text or a refusal.</param>
    public void Order(OsdId target, PgId group, PgCommand command, int argument, Action<Refusal, string> answer)
    {
        if (context.Map!.FindOsd(target) is not { IsUp: true } osd)
        {
            string reason =
                !target.IsSome ? $"PG {group} has no primary that is up"
                : context.Map.FindOsd(target) is null ? $"{target} does not exist"
                : $"{target} is not up";
            answer(new Refusal(RefusalReason.NotAllowedNow, reason), "");
            return;
        }

        WireWriter request = Begin(group, answer);
        request.WriteByte((byte)command);
        request.WriteInt32(argument);
        Send(osd, MessageType.PgCommand, request, $"{target} did not answer");
    }

    /// <summary>Asks a PG's primary for the PG's state, as JSON.</summary>
    public void Query(OsdInfo primary, PgId group, Action<Refusal, string> answer) =>
        Send(primary, MessageType.PgQuery, Begin(group, answer), $"{primary.Id} did not answer about PG {group}");

    /// <summary>Takes a <see cref="MessageType.PgCommandReply"/> or a <see cref="MessageType.PgQueryReply"/>.</summary>
    public void OnReply(MessageType type, ReadOnlySpan<byte> body)
    {
        bool isQuery = type == MessageType.PgQueryReply;
        var reader = new WireReader(body);
        reader.ReadVersion(FormatVersion, isQuery ? "PG query reply" : "PG command reply");
        ulong id = reader.ReadUInt64();
        bool succeeded = reader.ReadBoolean();
        string text = reader.ReadString();
        Refusal refusal =
            succeeded ? Refusal.None
            : isQuery ? new Refusal(RefusalReason.NotFound, "the primary does not hold that PG (yet)")
            : new Refusal(RefusalReason.NotAllowedNow, text);
        End(id, refusal, text);
    }

    private WireWriter Begin(PgId group, Action<Refusal, string> answer)
    {
        _open[++_lastId] = answer;
        var writer = new WireWriter();
        writer.WriteByte(FormatVersion);
        writer.WriteUInt64(_lastId);
        writer.WriteInt64(group.Pool);
        writer.WriteUInt32(group.Seed);
        return writer;
    }

    // Sends the request that was begun last. An OSD whose session is with another monitor is dialled.
    private void Send(OsdInfo osd, MessageType type, WireWriter request, string timeoutMessage)
    {
        ulong id = _lastId;
        IConnection connection = sessions.ConnectionOf(osd.Id)
            ?? context.Transport.Connect(osd.Address, new SingleRequestConnection(this));
        connection.Send(type, request.WrittenSpan);
        context.Loop.Schedule(
            context.Options.AdminTimeout / 2,
            _ => End(id, new Refusal(RefusalReason.Unavailable, timeoutMessage), ""),
            null
        );
    }

    private void End(ulong id, Refusal refusal, string text)
    {
        if (_open.Remove(id, out Action<Refusal, string>? answer))
        {
            answer(refusal, text);
        }
    }

    private sealed class SingleRequestConnection(OsdRequests requests) : IConnectionHandler
    {
        public void OnOpened(IConnection connection) { }

        public void OnMessage(IConnection connection, in Message message)
        {
            if (message.Type is MessageType.PgQueryReply or MessageType.PgCommandReply)
            {
                requests.OnReply(message.Type, message.Body);
                connection.Close();
            }
        }

        public void OnDrained(IConnection connection) { }

        public void OnClosed(IConnection connection, CloseReason reason) { }
    }
}
