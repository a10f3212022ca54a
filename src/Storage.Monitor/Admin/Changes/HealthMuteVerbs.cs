using System.Globalization;
using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Admin;

/// <summary>The admin methods that mute and unmute health checks.</summary>
internal sealed class HealthMuteVerbs(MapLeader leader)
{
    /// <summary>Adds the methods.</summary>
    public void AddTo(AdminVerbs verbs)
    {
        verbs.Change<HealthMuteRequest>("HealthMute", Mute);
        verbs.Change<HealthUnmuteRequest>("HealthUnmute", Unmute);
    }

    private void Mute(HealthMuteRequest request, AdminReplyTo reply)
    {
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
        SetMute(
            request.Code,
            draft => request.DurationSeconds == 0 ? 0 : draft.ClockMilliseconds + request.DurationSeconds * 1000L,
            reply
        );
    }

    // A mute of a check that there is no longer may always be ended.
    private void Unmute(HealthUnmuteRequest request, AdminReplyTo reply)
    {
        string code = request.Code;
        if (leader.Map?.Configuration.ContainsKey(HealthMutes.KeyOf(code)) != true)
        {
            RequireCheck(code);
        }

        SetMute(code, null, reply);
    }

    private static void RequireCheck(string code)
    {
        if (HealthCodes.Judge(code) is { } unknown)
        {
            throw new RefusedException(RefusalReason.InvalidRequest, unknown);
        }
    }

    private void SetMute(string code, Func<MapDraft, long>? until, AdminReplyTo reply)
    {
        string key = HealthMutes.KeyOf(code);
        leader.Change(
            (draft, _) =>
            {
                string? value = until?.Invoke(draft).ToString(CultureInfo.InvariantCulture);
                if (draft.GetConfiguration(key) == value)
                {
                    return Verdict.NoChange;
                }

                draft.SetConfiguration(key, value);
                draft.Log(
                    EventLevel.Info,
                    "admin",
                    value is null ? $"health check {code} unmuted" : $"health check {code} muted"
                );
                return Verdict.Drafted;
            },
            reply
        );
    }
}
