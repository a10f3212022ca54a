using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;
using static Storage.Monitor.Admin.IdentityRequests;

namespace Storage.Monitor.Admin;

/// <summary>Admin requests by which machines become nodes: tokens and their use.</summary>
internal sealed class JoinVerbs(MapLeader leader)
{
    private const int IdLength = 8;
    private const int MostTokens = 1000;
    private const uint LongestSeconds = 366 * 86_400;
    private static readonly TimeSpan s_mostSkew = TimeSpan.FromMinutes(5);

    public void AddTo(AdminVerbs verbs)
    {
        verbs.Change<TokenCreateRequest>("TokenCreate", (request, reply) =>
            leader.Change(reply, draft => Create(draft, request))
        );
        verbs.Change<AuthNameRequest>("TokenRemove", (request, reply) =>
            leader.Change(reply, draft => Remove(draft.Security, request.Name))
        );
        verbs.Change<NodeJoinRequest>("NodeJoin", (request, reply) =>
            leader.Change(
                reply,
                draft => Join(draft, request),
                CertificateOf(Entity.NodePrefix + request.Host, request.PublicKey)
            )
        );
        verbs.Query<AuthListRequest>("TokenList", _ => new TokenListReply
        {
            Tokens = { leader.Map!.Security.Tokens.Select(token => Describe(token.Key, token.Value)) },
        });
        verbs.Query<NodeProbeRequest>("NodeProbe", request => new NodeProbeReply
        {
            Address = Find(leader.Map!.Security, request.Name).Addresses[0],
        });
    }

    private static TokenEntry Describe(string fingerprint, TokenInfo token) =>
        new()
        {
            Id = fingerprint[..IdLength],
            ExpiresUnixMs = token.Ends,
            Uses = token.Uses,
            MostUses = token.MostUses,
            Monitors = token.Monitors,
        };

    private static (ClusterSecurity, string) Create(MapDraft draft, TokenCreateRequest request)
    {
        if (request.ValidSeconds is 0 or > LongestSeconds || request.Uses == 0)
        {
            throw Invalid("a token is valid for a second to a year, and for at least one use");
        }

        var tokens = draft.Security.Tokens.RemoveRange(
            draft.Security.Tokens.Where(token => token.Value.Ends < draft.UnixMilliseconds).Select(token => token.Key)
        );
        if (tokens.Count >= MostTokens)
        {
            throw new RefusedException(
                RefusalReason.LimitReached,
                $"{MostTokens} tokens are valid already; see 'storage token ls'"
            );
        }

        var made = new TokenInfo(
            draft.UnixMilliseconds + (request.ValidSeconds * 1000L),
            request.Uses,
            0,
            request.Monitors
        );
        return (
            draft.Security with
            {
                Tokens = tokens.SetItem(CheckFingerprint(request.Fingerprint), made),
            },
            $"token {request.Fingerprint[..IdLength]} created"
        );
    }

    private static (ClusterSecurity, string) Remove(ClusterSecurity security, string id) =>
        security.Tokens.Keys.Where(fingerprint => fingerprint[..IdLength] == id).ToArray() is { Length: > 0 } found
            ? (security with { Tokens = security.Tokens.RemoveRange(found) }, $"token {id} withdrawn")
            : throw new RefusedException(
                RefusalReason.NotFound,
                "there is no token of that id; see 'storage token ls'"
            );

    private static (ClusterSecurity, string) Join(MapDraft draft, NodeJoinRequest request)
    {
        string fingerprint = Entity.FingerprintOf(request.Secret.Span);
        TokenInfo token = draft.Security.Tokens.GetValueOrDefault(fingerprint)
            ?? throw Void("is not known: it was withdrawn, or has expired");
        if (token.Ends < draft.UnixMilliseconds)
        {
            throw Void($"expired at {DateTimeOffset.FromUnixTimeMilliseconds(token.Ends):u}");
        }

        RefuseSkew((request.TimeUnixMs - (double)draft.UnixMilliseconds) / 60_000);
        string name = CheckName(Entity.NodePrefix + CheckName(request.Host));
        string key = FingerprintOf(request.PublicKey);
        string[] addresses = CheckAddresses(request.Addresses);
        if (draft.Security.Entities.GetValueOrDefault(name) is { } known)
        {
            // Public keys are no secret, so a repetition changes nothing but the certificate's times.
            return known.Keys.Contains(key)
                ? (draft.Certify(known), "")
                : throw new RefusedException(
                    RefusalReason.AlreadyExists,
                    $"a node named {request.Host} has joined already, at {known.Addresses[0]}: give this one "
                        + "another name (--name). If that one is gone, or this is it after a new installation, run "
                        + (
                            draft.Monitors.Any(monitor => monitor.Name == request.Host)
                                ? $"'storage mon rm {request.Host}' and "
                                : ""
                        )
                        + $"'storage auth rm {name}' on a node with a monitor, and join again"
                );
        }

        if (token.Uses >= token.MostUses)
        {
            throw Void($"is used up ({token.Uses} of {token.MostUses} uses)");
        }

        bool isMonitor =
            !request.WithoutMonitor
            && draft.Security.Entities.Values.Count(entity => entity.Rights.Role == EntityRole.Monitor)
                < token.Monitors;
        var node = new Entity(name, Capabilities.Parse(isMonitor ? "monitor" : "node"), [key])
        {
            Addresses = addresses,
        };
        return (
            draft.Certify(node) with
            {
                Tokens = draft.Security.Tokens.SetItem(fingerprint, token with { Uses = token.Uses + 1 }),
            },
            $"{name} at {addresses[0]} has joined by token {fingerprint[..IdLength]}"
        );

        static RefusedException Void(string why) =>
            new(
                RefusalReason.NotPermitted,
                $"the token {why}; 'storage token create' on a monitor's node makes a new one"
            );
    }

    private static void RefuseSkew(double minutes)
    {
        if (Math.Abs(minutes) > s_mostSkew.TotalMinutes)
        {
            string side = minutes > 0 ? "ahead of" : "behind";
            throw new RefusedException(
                RefusalReason.NotAllowedNow,
                $"this machine's clock is {Math.Abs(minutes):0} minutes {side} the cluster's: set the wrong "
                    + "one (chrony, timedatectl), then join again"
            );
        }
    }
}
