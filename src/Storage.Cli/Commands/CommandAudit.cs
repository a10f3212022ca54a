using System.CommandLine;
using Grpc.Core;
using Storage.Cluster;
using Storage.Rpc.Admin;

namespace Storage.Cli.Commands;

/// <summary>Tells the audit log of one run of a command. The monitors record the calls that they get anyway, and learn
/// with each whose it is; the command's own entry follows when it has ended.</summary>
internal sealed class CommandAudit : IDisposable
{
    // Each monitor whose machine is off takes two seconds of it.
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(12);

    // For a command that may have stopped the monitors, or has failed for want of them.
    private static readonly TimeSpan s_briefly = TimeSpan.FromSeconds(1);

    private readonly ParseResult _parsed;
    private readonly Invocation _run;
    private readonly AuditEntry _begun;
    private readonly bool _isLocal;
    private KeptAuditEntry? _kept;

    private CommandAudit(ParseResult parsed, Invocation run, AuditEntry begun) =>
        (_parsed, _run, _begun, _isLocal) = (parsed, run, begun, CommandWords.IsLocal(begun.Action));

    /// <summary>Begins a command's record, before it does anything.</summary>
    /// <returns>Null for a command that the log does not have.</returns>
    public static CommandAudit? Begin(ParseResult parsed, Invocation run)
    {
        if (CommandWords.Describe(parsed) is not { } entry)
        {
            return null;
        }

        entry.Login = LoginName.Find();
        entry.Id = entry.CommandId = ClientSession.RandomId();
        var audit = new CommandAudit(parsed, run, AuditText.Clean(entry));
        ClusterFile.Command = audit._begun;

        // No monitor sees a daemon being stopped, so a command that is killed meanwhile would leave no trace.
        if (audit._isLocal && audit.FindCluster() is { } cluster)
        {
            audit.TryKeep(cluster, audit.Ended(AuditResults.Failed, "it was ended before it could tell its result"));
        }

        return audit;
    }

    /// <summary>Reports how the command has ended, or keeps that in the node's folder if no monitor takes it.</summary>
    /// <param name="result">One of <see cref="AuditResults"/>.</param>
    /// <param name="reason">Why it has failed.</param>
    public async Task EndAsync(string result, string reason = "")
    {
        ClusterFile.Command = null;
        bool isDone = result == AuditResults.Ok;
        if ((_isLocal || isDone ? FindCluster() : _run.UsedCluster) is not { Monitors.Count: > 0 } cluster)
        {
            return;
        }

        AuditEntry entry = Ended(result, reason);
        if (_kept?.TryWrite(entry) == true)
        {
            // It goes with those that have waited, so the start of monitors stands behind their stop.
            _kept.Dispose();
            bool areMonitorsGone = isDone && entry.Action is ("cluster down" or "cluster shutdown");
            await (areMonitorsGone ? Task.CompletedTask : KeptAuditEntry.DeliverAllAsync(cluster, s_briefly));
        }
        else if (
            await (
                _run.Session?.Inner.Map is { } map && !_isLocal
                    ? ReportBySessionAsync(cluster, entry, map)
                    : ReportAsync(cluster, entry, isDone && !_isLocal ? s_patience : s_briefly)
            )
        )
        {
            _kept?.Remove();
            await KeptAuditEntry.DeliverAllAsync(cluster, s_briefly);
        }
        else if ((isDone || _isLocal || _run.Session is not null) && !TryKeep(cluster, entry))
        {
            ServiceCalls.Warn("the monitors have not confirmed that this command is in the audit log");
        }
    }

    public void Dispose()
    {
        ClusterFile.Command = null;
        _kept?.Dispose();
    }

    // A command that has reached the OSDs may have no way to the monitors' admin port.
    private static async Task<bool> ReportBySessionAsync(ClusterFile cluster, AuditEntry entry, ClusterMap map)
    {
        await using ClientSession session = await ClientSession.OpenAsync(cluster, failure =>
            ServiceCalls.Warn(failure.Message)
        );
        AuditEntry told = map.Level >= FormatLevel.TypedCommands ? entry : AuditText.WithoutCommand(entry);
        return await session.ReportAsync(new AuditReportRequest { Entries = { told } }, s_patience);
    }

    private static async Task<bool> ReportAsync(ClusterFile cluster, AuditEntry entry, TimeSpan patience)
    {
        try
        {
            await AuditReports.SendAsync(cluster, [entry], patience);
            return true;
        }
        catch (Exception e) when (AuditReports.IsUndelivered(e))
        {
            // The monitors have recorded a refused identity's calls, and will take no report of it later either.
            return e is RpcException { StatusCode: StatusCode.PermissionDenied } && entry.Result != AuditResults.Ok;
        }
    }

    private AuditEntry Ended(string result, string reason) =>
        AuditText.Clean(
            new AuditEntry(_begun) { Result = result, Reason = CommandWords.Describe(_parsed, reason)!.Reason }
        );

    private bool TryKeep(ClusterFile cluster, AuditEntry entry) =>
        (_kept ??= KeptAuditEntry.TryCreate(cluster, entry.Id))?.TryWrite(entry) == true;

    // Some commands name a daemon's folder, which lies in its node's.
    private ClusterFile? FindCluster()
    {
        try
        {
            return _run.UsedCluster
                ?? (
                    _run.Data is { Length: > 0 } data && DaemonFile.Exists(data)
                        ? ClusterFile.TryRead(Path.GetFullPath("..", Path.GetFullPath(data)))
                        : ClusterFile.Find(_run.Data)
                );
        }
        catch (Exception e) when (e is OperatorException or IOException or UnauthorizedAccessException)
        {
            return null; // a command that needs the cluster says so itself
        }
    }
}
