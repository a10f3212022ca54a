using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Reports;
using Storage.Monitor.Sessions;
using Storage.Wire;

namespace Storage.Monitor.Clocks;

/// <summary>Tells daemons and clients the cluster's time, and reports their clocks to the leader: the wrong
/// ones, and all during a leap.</summary>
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

        // The clock of a tenant is no matter for the cluster, even if it calls itself an OSD.
        bool counts =
            context.Map is { } map && session.Principal.RightsIn(map) is { IsOperator: true } or { RunsOsds: true };
        string host = connection.Label?.Host ?? connection.RemoteAddress.Host ?? "";
        if (counts && session.Peer.Kind == EntityKind.Osd)
        {
            keeper.OnOsdClock(session.Peer.Id, host, DateTimeOffset.UnixEpoch + question.Shown);
        }

        TimeReading reading = keeper.Read();
        _writer.Clear();
        question.Answer(_writer, reading);
        connection.Send(MessageType.ClusterTimeReply, _writer.WrittenSpan);

        bool isWrong = question.Error.Duration() > ClusterClock.Tolerance;
        if (counts && (isWrong || session.HasWrongClock || reading.Leap != TimeSpan.Zero))
        {
            session.HasWrongClock = isWrong;
            _writer.Clear();
            _writer.WriteString(NameOf(connection));
            _writer.WriteString(host);
            _writer.WriteInt64(question.Error.Ticks);
            _writer.WriteInt64((DateTimeOffset.UnixEpoch + question.Shown - reading.Kept).Ticks);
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
