using Google.Protobuf;
using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using static Storage.Monitor.Admin.IdentityRequests;

namespace Storage.Monitor.Admin;

/// <summary>Admin requests that replace the cluster's authority. Each step is one change of the map, and the leader
/// keeps nothing else, so any leader can take the next step. No private key comes here.</summary>
internal sealed class AuthorityVerbs(MapLeader leader, Func<MirrorHealth?> mirrors)
{
    private const int MostListed = 1000;
    private const int MostNamed = 20;
    private const int LongestCertificate = 2048;
    private const string NoneUnderWay = "no replacement of the authority is under way";

    public void AddTo(AdminVerbs verbs)
    {
        verbs.Query<AuthorityStatusRequest>("AuthorityStatus", _ => Report(leader.Map!));
        verbs.Change<AuthorityBeginRequest>("AuthorityBegin", (request, reply) =>
            leader.Change(reply, draft => Begin(draft, request))
        );
        verbs.Change<AuthorityStepRequest>("AuthoritySwitch", (request, reply) =>
            leader.Change(reply, draft => Switch(draft, request.Confirmed))
        );
        verbs.Change<AuthorityStepRequest>("AuthorityFinish", (request, reply) =>
            leader.Change(reply, draft => Finish(draft, request.Confirmed))
        );
        verbs.Change<AuthorityStepRequest>("AuthorityCancel", (_, reply) =>
            leader.Change(reply, draft => Cancel(draft.Security))
        );
        verbs.Change<AuthorityConfirmRequest>("AuthorityConfirm", (request, reply) =>
            leader.Change(reply, draft => Confirm(draft.Security, request))
        );
    }

    private static (ClusterSecurity, string) Begin(MapDraft draft, AuthorityBeginRequest request)
    {
        ClusterSecurity security = draft.Security;
        AuthorityReplacement now = security.Replacement;
        if (draft.Base.Level < FormatLevel.Authorities)
        {
            throw NotNow(
                "the cluster still writes the formats of an older release: run 'storage upgrade finish' first"
            );
        }

        if (!security.IsEnforced)
        {
            throw NotNow("the cluster is not secure yet: finish 'storage cluster secure' first");
        }

        string done = $"authority {request.Number} is trusted beside the old one";
        if (now.Phase != AuthorityPhase.Settled)
        {
            return request.Certificate.Span.SequenceEqual(now.Certificates[1])
                ? (security, done)
                : throw NotNow("another replacement of the authority is under way; see 'storage authority status'");
        }

        // So an authority that was dropped cannot come back from its recovery file.
        uint next = AuthorityReplacement.NewestNumberAt(now.Step) + 1;
        if (request.Number != next || request.Certificate.Length is 0 or > LongestCertificate)
        {
            throw Invalid($"this is authority {request.Number}, and the cluster's next one has to be number {next}");
        }

        ByteString old = request.Known.FirstOrDefault(known => Entity.FingerprintOf(known.Span) == security.Authority)
            ?? throw NotNow("the monitor that was called does not know the present authority yet; try again");
        return (
            security with
            {
                Replacement = new(
                    now.Step + 1,
                    [
                        [.. old],
                        [.. request.Certificate],
                    ]
                ),
            },
            done
        );
    }

    private (ClusterSecurity, string) Switch(MapDraft draft, bool confirmed)
    {
        const string Done = "the new authority signs all certificates";
        ClusterSecurity security = draft.Security;
        AuthorityReplacement now = security.Replacement;
        if (now.Phase != AuthorityPhase.Trusting)
        {
            return now.Phase == AuthorityPhase.Issuing
                ? (security, Done)
                : throw NotNow($"{NoneUnderWay}; 'storage authority begin' starts one");
        }

        RequireFollowed(draft, confirmed);

        // A token names the authorities of its time, and the map does not know which those were.
        return (
            security with
            {
                Authority = Entity.FingerprintOf(now.Certificates[1]),
                Replacement = now with { Step = now.Step + 1 },
                Tokens = security.Tokens.Clear(),
            },
            Done + (security.Tokens.IsEmpty ? "" : $"; {HealthReport.Plural(security.Tokens.Count, "token")} withdrawn")
        );
    }

    private (ClusterSecurity, string) Finish(MapDraft draft, bool confirmed)
    {
        ClusterSecurity security = draft.Security;
        AuthorityReplacement now = security.Replacement;
        if (now.Phase != AuthorityPhase.Issuing)
        {
            return now.Phase == AuthorityPhase.Settled
                ? (security, NoneUnderWay)
                : throw NotNow("the old authority still signs: 'storage authority switch' comes first");
        }

        RequireFollowed(draft, confirmed);
        return (
            security with
            {
                Replacement = new(now.LastStep, [now.Certificates[1]]),
            },
            $"the cluster trusts the old authority no longer, but clients do until you {AuthorityProgress.LastRound}"
        );
    }

    private static (ClusterSecurity, string) Cancel(ClusterSecurity security) =>
        security.Replacement switch
        {
            { Phase: AuthorityPhase.Settled } => (security, NoneUnderWay),
            { Phase: AuthorityPhase.Trusting } now => (
                security with
                {
                    Replacement = new(now.LastStep, [now.Certificates[0]]),
                },
                "the new authority is dropped, and the old one stays"
            ),
            _ => throw NotNow("the new authority has begun to sign: finish this replacement, then begin another"),
        };

    private static (ClusterSecurity, string) Confirm(ClusterSecurity security, AuthorityConfirmRequest request)
    {
        Entity entity = Find(security, request.Name);
        return request.Step > security.Replacement.Step
            ? throw Invalid($"the replacement of the authority has not reached step {request.Step}")
            : (
                request.Step > entity.AuthorityStep
                    ? security.With(entity with { AuthorityStep = request.Step })
                    : security,
                ""
            );
    }

    private static RefusedException NotNow(string message) => new(RefusalReason.NotAllowedNow, message);

    private void RequireFollowed(MapDraft draft, bool confirmed)
    {
        AuthorityProgress.Dependent[] left =
        [
            .. AuthorityProgress
                .FindDependents(draft.Security, draft.Base, draft.Monitors, mirrors())
                .Where(one => one.RunsMonitor || !confirmed),
        ];
        if (left.Length == 0)
        {
            return;
        }

        string named = string.Join("; ", left.Take(MostNamed));
        string more = left.Length > MostNamed ? $"; and {left.Length - MostNamed} more" : "";
        string remedy = confirmed
            ? "a monitor is never cut off, so start it, or remove it with 'storage mon rm'"
            : AuthorityProgress.Advise(draft.Security.Replacement.Phase, isWaiting: true)
                + ". --yes-i-really-mean-it cuts them off";
        throw NotNow($"{named}{more}. What to do: {remedy}");
    }

    private AuthorityStatusReply Report(ClusterMap map)
    {
        ClusterSecurity security = map.Security;
        AuthorityReplacement now = security.Replacement;
        if (security.Authority.Length == 0)
        {
            throw NotNow("this cluster has no authority: 'storage cluster secure' makes one");
        }

        AuthorityProgress.Dependent[] waiting = AuthorityProgress.FindDependents(
            security,
            map,
            map.Monitors,
            mirrors()
        );
        IEnumerable<string> trusted = now.Certificates.Select(certificate => Entity.FingerprintOf(certificate));
        return new AuthorityStatusReply
        {
            Phase = now.Phase.ToString().ToLowerInvariant(),
            Step = now.Step,
            Issuer = security.Authority,
            Trusted = { trusted.DefaultIfEmpty(security.Authority) },
            Waiting =
            {
                waiting.Take(MostListed).Select(one => new AuthorityDependent { Name = one.Name, Reason = one.Reason }),
            },
            WaitingCount = (uint)waiting.Length,
            Advice = AuthorityProgress.Advise(now.Phase, waiting.Length > 0),
        };
    }
}
