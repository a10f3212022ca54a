using Storage.Cluster;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Audit;

/// <summary>The admin methods of the audit log.</summary>
internal sealed class AuditVerbs(MapLeader leader, MapState state, AuditRecorder recorder)
{
    private const int MostListed = 1000;

    /// <summary>Adds the methods.</summary>
    public void AddTo(AdminVerbs verbs)
    {
        verbs.Change<AuditReportRequest>("AuditReport", (request, reply) =>
            recorder.Report(request, leader.Origin!.Caller, reply)
        );
        verbs.Query<AuditListRequest>("AuditList", List);
    }

    private AuditListReply List(AuditListRequest request)
    {
        if (state.Map!.Level < FormatLevel.Audit)
        {
            throw new RefusedException(
                RefusalReason.NotAllowedNow,
                "the audit log begins when the upgrade is finished; 'storage upgrade status' says what is next"
            );
        }

        if (request.Count > MostListed || (request.Result.Length > 0 && !AuditResults.All.Contains(request.Result)))
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"ask for at most {MostListed} entries, and for a result of {string.Join(", ", AuditResults.All)}"
            );
        }

        int count = request.Count == 0 ? 100 : (int)request.Count;
        ulong before = request.BeforeSequence == 0 ? ulong.MaxValue : request.BeforeSequence;
        AuditEntry[] found =
        [
            .. state
                .Audit.Between(request.AfterSequence, before, newestFirst: !request.HasAfterSequence)
                .Where(entry => Matches(entry, request))
                .Take(count + 1),
        ];
        return new AuditListReply
        {
            Entries = { found.Take(count).OrderBy(entry => entry.Sequence) },
            More = found.Length > count,
        };
    }

    private static bool Matches(AuditEntry entry, AuditListRequest request) =>
        entry.TimeUnixMs >= request.SinceUnixMs
        && (request.UntilUnixMs == 0 || entry.TimeUnixMs < request.UntilUnixMs)
        && (Is(entry.Who, request.Who) || Is(entry.Who.Split('/')[0], request.Who))
        && Is(entry.From, request.From)
        && Is(entry.Face, request.Face)
        && Is(entry.Result, request.Result)
        && (
            request.Text.Length == 0
            || AuditText.DeedOf(entry).Contains(request.Text, StringComparison.OrdinalIgnoreCase)
        );

    private static bool Is(string value, string wanted) =>
        wanted.Length == 0 || value.Equals(wanted, StringComparison.OrdinalIgnoreCase);
}
