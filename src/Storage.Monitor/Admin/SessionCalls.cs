using Storage.Messaging;
using Storage.Monitor.Sessions;
using Storage.Rpc.Admin;
using Storage.Wire;

namespace Storage.Monitor.Admin;

/// <summary>Takes the calls of the admin API that clients make over their sessions to the leader.</summary>
internal sealed class SessionCalls(AdminRouter router)
{
    private const int MostOpen = 8;
    private const int LongestRequest = 256 << 10;

    // The others pass the gate of the admin API's server, which guards pools and signs certificates.
    private static readonly string[] s_methods = ["DataHealth", "AuditReport"];

    /// <exception cref="MalformedDataException">The bytes are no call.</exception>
    public void OnCall(NodeSession session, ReadOnlySpan<byte> body)
    {
        MonitorCall call = MonitorCall.Decode(body);
        if (!s_methods.Contains(call.Method) || call.Body.Length > LongestRequest || session.OpenCalls >= MostOpen)
        {
            Answer(call with { Method = "", Body = default });
            return;
        }

        session.OpenCalls++;
        router.Begin(
            new AdminCall(
                new AdminRequest(call.Method, call.Body) { From = session.Connection?.RemoteAddress.Host },
                session.Principal,
                (refusal, reply) =>
                {
                    session.OpenCalls--;
                    Answer(call with { Method = refusal.IsNone ? call.Method : "", Body = reply });
                }
            )
        );

        void Answer(MonitorCall reply) => session.Connection?.Send(MessageType.MonitorCallReply, reply.Encode());
    }
}
