using Storage.Messaging;
using Storage.Monitor.Sessions;
using Storage.Rpc.Admin;
using Storage.Wire;

namespace Storage.Monitor.Admin;

/// <summary>Answers clients that ask over their session for the newest epoch. The question goes to the leader like a
/// request of the admin API. It needs no rights, because everybody who may connect gets the map.</summary>
internal sealed class NewestEpochQuery(MonitorContext context, AdminRouter router)
{
    /// <summary>The name under which monitors forward the question.</summary>
    public const string Method = "NewestEpoch";

    public void OnQuestion(NodeSession session, ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(1, "question for the newest epoch");
        AskLeader(session, reader.ReadUInt64());
    }

    // Without a quorum this asks again and again; the client meanwhile turns to another monitor.
    private void AskLeader(NodeSession session, ulong question)
    {
        if (context.IsStopped || session.Connection is not { IsAlive: true })
        {
            return;
        }

        router.Begin(new AdminCall(new AdminRequest(Method, default), context.Itself, (status, reply) =>
            {
                if (status.Reason == RefusalReason.None)
                {
                    var writer = new WireWriter(16);
                    writer.WriteByte(1);
                    writer.WriteUInt64(question);
                    writer.WriteUInt32(ChangeReply.Parser.ParseFrom(reply.Span).Epoch);
                    session.Connection?.Send(MessageType.NewestEpochReply, writer.WrittenSpan);
                }
                else
                {
                    AskLeader(session, question);
                }
            }));
    }
}
