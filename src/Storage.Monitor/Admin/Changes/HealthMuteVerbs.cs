using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Admin;

/// <summary>The admin methods that mute and unmute health checks and their causes.</summary>
internal sealed class HealthMuteVerbs(MapLeader leader, Func<QuorumView> quorum, Func<TimeSpan> clock)
{
    private readonly CauseMuting _causes = new(leader, quorum, clock);

    /// <summary>Adds the methods.</summary>
    public void AddTo(AdminVerbs verbs)
    {
        verbs.Change<HealthMuteRequest>("HealthMute", Mute);
        verbs.Change<HealthUnmuteRequest>("HealthUnmute", Unmute);
    }

    private void Mute(HealthMuteRequest request, AdminReplyTo reply)
    {
        if (request.Cause.Length > 0)
        {
            _causes.Mute(request, reply);
            return;
        }

        if (
            request.Code.Length is 0 or > 64
            || request.Code.Any(c => !char.IsAsciiLetterUpper(c) && !char.IsAsciiDigit(c) && c != '_')
        )
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"'{request.Code}' is no code of a health check (as in {HealthCodes.OsdDown})"
            );
        }

        RequireCheck(request.Code);
        MuteScope? scope = request.Sticky ? null : leader.Mutes.Begin(request.Code, quorum(), clock());
        SetMute(
            request.Code,
            draft => request.DurationSeconds == 0 ? 0 : draft.ClockMilliseconds + request.DurationSeconds * 1000L,
            scope,
            reply
        );
    }

    // A mute of a check that there is no longer may always be ended.
    private void Unmute(HealthUnmuteRequest request, AdminReplyTo reply)
    {
        string code = request.Code;
        bool isMuted = leader.Map?.Configuration.ContainsKey(HealthMutes.KeyOf(code)) == true;
        if (request.Cause.Length > 0)
        {
            _causes.Unmute(request, reply);
            return;
        }

        // A cause may be named after its check.
        if (!isMuted && leader.Mutes.OfCauses.All.Any(mute => mute.Id == code))
        {
            _causes.Unmute(new HealthUnmuteRequest { Cause = code }, reply);
            return;
        }

        if (!isMuted)
        {
            RequireCheck(code);
        }

        SetMute(code, null, null, reply);
    }

    private static void RequireCheck(string code)
    {
        if (HealthCodes.Judge(code) is { } unknown)
        {
            throw new RefusedException(RefusalReason.InvalidRequest, unknown);
        }
    }

    private static string TermsOf(MuteScope? scope) =>
        scope switch
        {
            null => "the mute stays if the check clears or gets worse",
            { IsInAdvance: true } => "the check is not raised now; the mute covers what it names in its first minute, "
                + "and ends when it then clears or gets worse",
            _ => "the mute ends when the check clears or gets worse",
        };

    private void SetMute(string code, Func<MapDraft, long>? until, MuteScope? scope, AdminReplyTo reply) =>
        leader.Change(
            (draft, _) =>
            {
                if (!HealthMutes.Set(draft, code, until?.Invoke(draft), scope))
                {
                    return Verdict.NoChange;
                }

                draft.Log(
                    EventLevel.Info,
                    draft.Author,
                    $"health check {code} {(until is null ? "unmuted" : "muted")}"
                );
                return Verdict.Drafted;
            },
            reply,
            () => until is null ? "" : TermsOf(scope)
        );
}
