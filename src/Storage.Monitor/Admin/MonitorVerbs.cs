using System.Net;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Core;
using Storage.Monitor.Quorum;
using Storage.Monitor.Sessions;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Admin;

/// <summary>The methods of the admin API that are about the monitors themselves: their state, their sessions, the
/// newest epoch and the cluster's log.</summary>
internal sealed class MonitorVerbs(
    MonitorContext context,
    MonitorRoster roster,
    SessionTable sessions,
    RaftDriver driver,
    QuorumStatus status
)
{
    public void AddTo(AdminVerbs verbs)
    {
        verbs.Order<LogNoteRequest>("LogNote", Note);
        verbs.Query<SessionsRequest>("Sessions", _ => ListSessions());
        verbs.Query<MonStatusRequest>("MonStatus", _ => status.MonStatus());
        verbs.Query<StatusRequest>(NewestEpochQuery.Method, _ => new ChangeReply { Epoch = context.State.Epoch.Value });
    }

    private void Note(LogNoteRequest request, AdminReplyTo reply)
    {
        if (request.Text.Length is 0 or > 1000 || request.Text.Any(char.IsControl))
        {
            throw new RefusedException(RefusalReason.InvalidRequest, "a note is one line of 1 to 1000 characters");
        }

        context.Leader.Log(EventLevel.Info, request.Text);
        driver.SchedulePump();
        reply(Refusal.None, new ChangeReply { Epoch = context.State.Epoch.Value });
    }

    private SessionsReply ListSessions() =>
        new()
        {
            Sessions =
            {
                new SessionInfo
                {
                    Name = "mon." + context.Name,
                    Host = context.Options.Label?.Host ?? "",
                    Build = context.Options.Label?.Build ?? "",
                    Level = context.Options.Level,
                    Identity = Principal.Inside.Name,
                    Metrics = context.Options.Label?.Metrics?.ToString() ?? "",
                },
                sessions.All.Select(session => Describe(session.Connection!)),
            },
        };

    private SessionInfo Describe(IConnection connection) =>
        new()
        {
            Name =
                connection.Peer.Kind == EntityKind.Monitor
                    ? "mon." + roster.NameOf(connection.Peer.Id)
                    : connection.Label?.Name ?? connection.Peer.ToString(),
            Host = connection.Label?.Host ?? connection.RemoteAddress.Host ?? context.Options.Label?.Host ?? "",
            Build = connection.Label?.Build ?? "",
            Level = connection.Peer.Level,
            Metrics = MetricsOf(connection),
            Identity = connection.Principal == Principal.Anybody ? "" : connection.Principal.Name,
        };

    // A daemon that listens on all addresses is reached at the one that it comes from.
    private string MetricsOf(IConnection connection) =>
        connection.Label?.Metrics is not { } told ? ""
        : told.Address.Equals(IPAddress.Any) || told.Address.Equals(IPAddress.IPv6Any)
            ? new NodeAddress(connection.RemoteAddress.Host ?? roster.SelfInfo.Address.Host, told.Port).ToString()
        : told.ToString();
}
