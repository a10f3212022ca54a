using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Reports;
using Storage.Monitor.Sessions;
using Storage.Wire;

namespace Storage.Monitor.Clocks;

/// <summary>Tells daemons and clients the cluster's time, and reports their wrong clocks to the leader.</summary>
internal sealed class TimeService(MonitorContext context, TimeKeeper keeper, ReportRouter reports)
{
    private readonly WireWriter _writer = new();

    /// <summary>Answers a <see cref="TimeQuestion"/>.</summary>
    public void OnQuestion(NodeSession session, ReadOnlySpan<byte> body)
    {
        TimeQuestion question = TimeQuestion.Decode(body);
        if (session.Connection is not { } connection)
        {
            return;
        }

        _writer.Clear();
        question.Answer(_writer, keeper.Read());
        connection.Send(MessageType.ClusterTimeReply, _writer.WrittenSpan);

        // The clock of a tenant is no matter for the health of the cluster.
        bool isWrong = question.Error.Duration() > ClusterClock.Tolerance;
        if (
            (isWrong || session.HasWrongClock)
            && context.Map is { } map
            && session.Principal.RightsIn(map) is { IsOperator: true } or { RunsOsds: true }
        )
        {
            session.HasWrongClock = isWrong;
            _writer.Clear();
            _writer.WriteString(NameOf(connection));
            _writer.WriteInt64(question.Error.Ticks);
            reports.SubmitRepeated(session, MessageType.WrongClock, _writer.WrittenSpan, FormatLevel.ClusterTime);
        }
    }

    private static string NameOf(IConnection connection) =>
        GatewayReport.Printable(
            connection.Label is { } label ? $"{label.Name} on host {label.Host}"
            : connection.Peer.Kind == EntityKind.Osd ? connection.Peer.ToString()
            : $"a client at {connection.RemoteAddress.Host ?? "a monitor's host"}"
        );
}
