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

        string[] results = [.. AuditResults.All, AuditResults.Unfinished];
        if (request.Count > MostListed || (request.Result.Length > 0 && !results.Contains(request.Result)))
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"ask for at most {MostListed} entries, and for a result of {string.Join(", ", results)}"
            );
        }

        int count = request.Count == 0 ? 100 : (int)request.Count;
        ulong before = request.BeforeSequence == 0 ? ulong.MaxValue : request.BeforeSequence;
        AuditEntry[] found =
        [
            .. state
                .Audit.Between(request.AfterSequence, before, newestFirst: !request.HasAfterSequence)
                .Select(entry => request.ByCommand && entry.CommandId != 0 ? FoldAt(entry) : entry)
                .OfType<AuditEntry>()
                .Where(entry => Matches(entry, request) || entry.Calls.Any(call => Matches(call, request)))
                .Take(count + 1),
        ];
        return new AuditListReply
        {
            Entries = { found.Take(count).OrderBy(entry => entry.Sequence) },
            More = found.Length > count,
        };
    }

    private AuditEntry? FoldAt(AuditEntry entry) =>
        state.Audit.OfCommandEndingWith(entry) is [_, ..] parts ? CommandEntries.Fold(parts) : null;

    private static bool Matches(AuditEntry entry, AuditListRequest request) =>
        entry.TimeUnixMs >= request.SinceUnixMs
        && (request.UntilUnixMs == 0 || entry.TimeUnixMs < request.UntilUnixMs)
        && (Is(entry.Who, request.Who) || Is(entry.Who.Split('/')[0], request.Who) || Is(entry.Login, request.Who))
        && Is(entry.From, request.From)
        && Is(entry.Face, request.Face)
        && Is(entry.Result, request.Result)
        && (
            request.Text.Length == 0
            || Spaced(AuditText.DeedOf(entry)).Contains(Spaced(request.Text), StringComparison.OrdinalIgnoreCase)
        );

    // An option is kept as --size=1G, however it was typed.
    private static string Spaced(string text) => text.Replace('=', ' ');

    private static bool Is(string value, string wanted) =>
        wanted.Length == 0 || value.Equals(wanted, StringComparison.OrdinalIgnoreCase);
}
