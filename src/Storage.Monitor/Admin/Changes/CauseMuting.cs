using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Core;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Admin;

/// <summary>Carries out <c>HealthMute</c> and <c>HealthUnmute</c> for a whole cause.</summary>
internal sealed class CauseMuting(MapLeader leader, Func<QuorumView> quorum, Func<TimeSpan> clock)
{
    // Only sticky mutes can gather.
    private const int MostMutes = 1000;

    private CauseMuteWatch Watch => leader.Mutes.OfCauses;

    public void Mute(HealthMuteRequest request, AdminReplyTo reply)
    {
        IReadOnlyList<Cause> causes = Watch.FindCauses(quorum(), clock());
        string id = Resolve(request.Cause, request.Code, [.. causes.Select(cause => cause.Id)]);
        Cause cause = causes.First(cause => cause.Id == id);
        if (leader.Map!.Level < FormatLevel.CauseMutes)
        {
            throw new RefusedException(
                RefusalReason.NotAllowedNow,
                "a whole cause can be muted once the upgrade is finished. Until then, mute its checks: "
                    + string.Join(", ", cause.Checks.Select(check => $"'storage health mute {check.Code}'"))
            );
        }

        if (Watch.All.Count(mute => mute.Id != id) >= MostMutes)
        {
            throw new RefusedException(
                RefusalReason.LimitReached,
                $"{MostMutes} causes are muted already; end some mutes with 'storage health unmute CAUSE'"
            );
        }

        Watch.Begin(id, clock());
        uint seconds = request.DurationSeconds;
        Set(
            id,
            draft => CauseMute.Of(cause, seconds == 0 ? 0 : draft.ClockMilliseconds + seconds * 1000L, request.Sticky),
            $"the mute covers all that follows from it, and {(request.Sticky ? "stays if" : "ends when")} the cause "
                + "ends or gets worse"
                + (cause.Harm >= DataState.Damaged ? $". It is still true that {cause.Effect}" : ""),
            reply
        );
    }

    public void Unmute(HealthUnmuteRequest request, AdminReplyTo reply)
    {
        IEnumerable<string> present = Watch.FindCauses(quorum(), clock()).Select(cause => cause.Id);
        string id = Resolve(request.Cause, request.Code, [.. Watch.All.Select(mute => mute.Id).Union(present)]);
        Set(id, _ => null, "", reply);
    }

    // People say host3 for host/host3.
    private static string Resolve(string name, string code, string[] ids)
    {
        if (code.Length > 0)
        {
            throw new RefusedException(RefusalReason.InvalidRequest, "name a check or a cause, and not both");
        }

        string[] fitting = ids.Contains(name)
            ? [name]
            : Array.FindAll(ids, id => id.EndsWith("/" + name, StringComparison.Ordinal));
        string told = GatewayReport.Printable(name);
        string check = name.ToUpperInvariant();
        return fitting is [var only]
            ? only
            : throw new RefusedException(
                fitting.Length == 0 ? RefusalReason.NotFound : RefusalReason.InvalidRequest,
                fitting.Length > 0
                    ? $"'{told}' fits several causes: {string.Join(", ", fitting)}"
                    : $"health has no cause '{told}' now"
                        + (ids.Length == 0 ? "" : $"; it has {string.Join(", ", ids.Take(20))}")
                        + (HealthCodes.Find(check) is null ? "" : $". The code of the check is {check}")
            );
    }

    private void Set(string id, Func<MapDraft, CauseMute?> make, string terms, AdminReplyTo reply) =>
        leader.Change(
            (draft, _) =>
            {
                byte[]? value = make(draft)?.Encode();
                if (value.AsSpan().SequenceEqual(draft.Private.Records.Find(CauseMute.KeyOf(id))))
                {
                    return Verdict.NoChange;
                }

                draft.Private.Set(CauseMute.KeyOf(id), value);
                draft.Log(EventLevel.Info, draft.Author, $"cause {id} {(value is null ? "unmuted" : "muted")}");
                return Verdict.Drafted;
            },
            reply,
            () => terms
        );
}
