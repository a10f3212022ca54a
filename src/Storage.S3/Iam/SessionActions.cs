using System.Security.Cryptography;
using System.Xml.Linq;
using Storage.S3.Access;
using Storage.S3.Protocol;

namespace Storage.S3.Iam;

/// <summary>STS: temporary credentials, and who a caller is.</summary>
internal sealed class SessionActions(
    IdentityStore identities,
    SessionTokens tokens,
    WebTokens webTokens,
    TimeProvider time
) : IIamActions
{
    private const int LongestSession = 129_600;

    public async ValueTask<object[]?> RunAsync(IamCall call)
    {
        Caller caller = call.Caller;
        switch (call.Action)
        {
            case "GetCallerIdentity":
                if (caller.IsAnonymous)
                {
                    throw IamException.Denied("sts:GetCallerIdentity");
                }

                return
                [
                    new XElement("Arn", caller.Arn),
                    new XElement("UserId", caller.Identity?.Id ?? caller.Account),
                    new XElement("Account", caller.Account),
                ];
            case "GetSessionToken":
                if (caller.IsAnonymous || caller.IsTemporary)
                {
                    throw IamException.Denied("sts:GetSessionToken");
                }

                return
                [
                    await GrantAsync(
                        call,
                        new SessionGrant
                        {
                            AccessKey = "",
                            Secret = "",
                            Account = caller.Account,
                            User = caller.Identity?.Id,
                        },
                        call.Number("DurationSeconds", 900, LongestSession, 43_200)
                    ),
                ];
            case "AssumeRole":
                if (caller.IsAnonymous)
                {
                    throw IamException.Denied("sts:AssumeRole");
                }

                return await AssumeAsync(call, who: null);
            case "AssumeRoleWithWebIdentity":
                return await AssumeByTokenAsync(call);
            default:
                return null;
        }
    }

    private static (string Account, string Name) RoleOf(string arn) =>
        arn.Length <= 2048
        && arn.Split(':') is ["arn", "aws", "iam", "", { Length: <= 256 } account, var path]
        && path.StartsWith("role/", StringComparison.Ordinal)
            ? (account, path[(path.LastIndexOf('/') + 1)..])
            : throw IamException.Invalid($"{arn} is no role.");

    private async ValueTask<object[]> AssumeByTokenAsync(IamCall call)
    {
        string account = RoleOf(call.Need("RoleArn")).Account;
        WebIdentity who = await webTokens.CheckAsync(account, call.Need("WebIdentityToken"), call.Cancellation);
        string provider = IdentityProvider.ArnOf(account, IdentityProvider.NameOf(who.Provider.Url));
        return
        [
            .. await AssumeAsync(call with { Caller = new Caller(who.Provider.Creator) { Provider = provider } }, who),
            new XElement("SubjectFromWebIdentityToken", S3Xml.Printable(who.Subject)),
            new XElement("Audience", who.Audience),
            new XElement("Provider", provider),
        ];
    }

    private async ValueTask<object[]> AssumeAsync(IamCall call, WebIdentity? who)
    {
        // Ignored, they would leave the session with more rights than was asked for.
        if (call.Form.ContainsKey("PolicyArns.member.1.arn"))
        {
            throw IamException.Invalid("PolicyArns is not implemented. Use Policy.");
        }

        string arn = call.Need("RoleArn");
        string session = call.NeedName("RoleSessionName", 64);
        (string account, string name) = RoleOf(arn);
        Identity? role = await identities.TryFindAsync(account, IdentityKind.Role, name, call.Cancellation);
        var question = new PolicyQuestion(
            call.Caller,
            "sts:" + call.Action,
            arn,
            new RequestFacts(call.Caller, call.Request) { Claims = who?.Claims }
        );
        if (
            role is null
            || role.ArnIn(account) != arn
            || PolicyDocument.Parse(role.Trust!, PolicyKind.Trust).Judge(question) != PolicyAnswer.Allow
            || PolicyDocument.Judge(call.Caller.Policies, question) == PolicyAnswer.Deny
            || PolicyDocument.Judge(call.Caller.Granted, question) == PolicyAnswer.Deny
        )
        {
            throw IamException.Denied($"sts:{call.Action} on {arn}");
        }

        // Else a token that the provider made for any other service would do.
        if (
            who is { Provider.Clients: [] }
            && PolicyDocument
                .Parse(role.Trust!, PolicyKind.Trust)
                .Judge(question with { Facts = new RequestFacts(call.Caller, call.Request) }) == PolicyAnswer.Allow
        )
        {
            throw new IamException(
                "AccessDenied",
                403,
                "Give the provider a client id, or ask for a claim in the role's trust policy."
            );
        }

        string? policy = call.Value("Policy") is { Length: > 0 } text ? text : null;
        if (policy is not null)
        {
            PolicyDocument.Parse(policy, PolicyKind.Identity);
        }

        int seconds = call.Number("DurationSeconds", 900, role.MaxSessionSeconds, 3600);
        XElement credentials = await GrantAsync(
            call,
            new SessionGrant
            {
                AccessKey = "",
                Secret = "",

                // What a role for all buckets makes belongs to who took it.
                Account = account == CallerStore.Everybody ? call.Caller.Account : account,
                RoleAccount = account,
                Role = role.Name,
                RoleId = role.Id,
                SessionName = session,
                Policy = policy,
            },
            seconds
        );
        return
        [
            credentials,
            new XElement(
                "AssumedRoleUser",
                new XElement("AssumedRoleId", $"{role.Id}:{session}"),
                new XElement("Arn", CallerStore.SessionArn(account, role.Name, session))
            ),
        ];
    }

    private async ValueTask<XElement> GrantAsync(IamCall call, SessionGrant grant, int seconds)
    {
        grant = grant with
        {
            AccessKey = "ASIA" + RandomNumberGenerator.GetString("ABCDEFGHIJKLMNOPQRSTUVWXYZ234567", 16),
            Secret = RandomNumberGenerator.GetHexString(40),
            ExpiresUnixSeconds = time.GetUtcNow().ToUnixTimeSeconds() + seconds,
        };
        return new XElement(
            "Credentials",
            new XElement("AccessKeyId", grant.AccessKey),
            new XElement("SecretAccessKey", grant.Secret),
            new XElement("SessionToken", await tokens.WriteAsync(grant, call.Cancellation)),
            new XElement("Expiration", IamCall.Time(grant.ExpiresUnixSeconds * 1000))
        );
    }
}
