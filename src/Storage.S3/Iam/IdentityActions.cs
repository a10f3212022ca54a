using System.Xml.Linq;
using Storage.S3.Access;
using Storage.S3.Backend;
using Storage.S3.Protocol;
using Storage.S3.Users;

namespace Storage.S3.Iam;

/// <summary>Users, groups and roles of IAM, and their policies. Administrators manage the policies of all users of the
/// gateways, whose names are their ids, and roles that count for all buckets.</summary>
internal sealed class IdentityActions(UserStore users, IdentityStore identities, CallerStore callers) : IIamActions
{
    private const int LargestPolicy = 10 << 10;

    public async ValueTask<object[]?> RunAsync(IamCall call)
    {
        object[]? result = call.Action switch
        {
            "CreateUser" => await CreateAsync(call, IdentityKind.User),
            "CreateGroup" => await CreateAsync(call, IdentityKind.Group),
            "CreateRole" => await CreateAsync(call, IdentityKind.Role),
            "GetUser" => await GetUserAsync(call),
            "GetGroup" => await GetGroupAsync(call),
            "GetRole" => [Describe(call, await OpenAsync(call, IdentityKind.Role), isWhole: true)],
            "ListUsers" => await ListAsync(call, IdentityKind.User),
            "ListGroups" => await ListAsync(call, IdentityKind.Group),
            "ListRoles" => await ListAsync(call, IdentityKind.Role),
            "UpdateUser" => await RenameAsync(call, IdentityKind.User),
            "UpdateGroup" => await RenameAsync(call, IdentityKind.Group),
            "UpdateRole" => await UpdateRoleAsync(call),
            "UpdateAssumeRolePolicy" => await UpdateTrustAsync(call),
            "DeleteUser" => await DeleteAsync(call, IdentityKind.User),
            "DeleteGroup" => await DeleteAsync(call, IdentityKind.Group),
            "DeleteRole" => await DeleteAsync(call, IdentityKind.Role),
            "AddUserToGroup" => await JoinAsync(call, isMember: true),
            "RemoveUserFromGroup" => await JoinAsync(call, isMember: false),
            "ListGroupsForUser" => await ListGroupsAsync(call),
            "GetAccountSummary" => await SummarizeAsync(call),
            _ => await RunOnPoliciesAsync(call),
        };
        bool isRead =
            call.Action.StartsWith("Get", StringComparison.Ordinal)
            || call.Action.StartsWith("List", StringComparison.Ordinal);
        if (result is not null && !isRead)
        {
            callers.Forget();
        }

        return result;
    }

    // PutUserPolicy, DetachRolePolicy and the like: the same for each kind.
    private async ValueTask<object[]?> RunOnPoliciesAsync(IamCall call)
    {
        foreach (IdentityKind kind in Enum.GetValues<IdentityKind>())
        {
            string verb = call.Action.Replace(kind.ToString(), "", StringComparison.Ordinal);
            if (verb == call.Action)
            {
                continue;
            }

            string policy = call.Value("PolicyName");
            string arn = call.Value("PolicyArn");
            switch (verb)
            {
                case "PutPolicy":
                    policy = call.NeedName("PolicyName", 128);
                    string document = call.Need("PolicyDocument");
                    PolicyDocument.Parse(document, PolicyKind.Identity);
                    return document.Length > LargestPolicy
                        ? throw new IamException("LimitExceeded", 409, $"A policy has at most {LargestPolicy} bytes.")
                        : await ChangeAsync(call, kind, identity =>
                            identity with
                            {
                                Policies = new(identity.Policies) { [policy] = document },
                            }
                        );
                case "GetPolicy":
                    Identity found = await OpenAsync(call, kind);
                    return
                    [
                        new XElement(kind + "Name", found.Name),
                        new XElement("PolicyName", policy),
                        new XElement(
                            "PolicyDocument",
                            S3Uri.Encode(
                                found.Policies.GetValueOrDefault(policy) ?? throw MissingPolicy(policy),
                                keepSlash: false
                            )
                        ),
                    ];
                case "DeletePolicy":
                    return await ChangeAsync(call, kind, identity =>
                        identity.Policies.ContainsKey(policy)
                            ? identity with
                            {
                                Policies = identity.Policies.Where(one => one.Key != policy).ToDictionary(),
                            }
                            : throw MissingPolicy(policy)
                    );
                case "ListPolicies":
                    return call.Page(
                        "PolicyNames",
                        (await OpenAsync(call, kind))
                            .Policies.Keys.Order(StringComparer.Ordinal)
                            .Select(name => (name, (object)name))
                    );
                case "AttachPolicy":
                    await OpenAsync(call, kind);
                    ManagedPolicies.Find(arn);
                    return await ChangeAsync(call, kind, identity =>
                        identity with
                        {
                            Attached = [.. identity.Attached.Union([arn]).Order(StringComparer.Ordinal)],
                        }
                    );
                case "DetachPolicy":
                    return await ChangeAsync(call, kind, identity =>
                        identity.Attached.Contains(arn)
                            ? identity with
                            {
                                Attached = [.. identity.Attached.Where(one => one != arn)],
                            }
                            : throw MissingPolicy(arn)
                    );
                case "ListAttachedPolicies":
                    return call.Page(
                        "AttachedPolicies",
                        (await OpenAsync(call, kind)).Attached.Select(one =>
                            (
                                one,
                                (object)
                                    new object[]
                                    {
                                        new XElement("PolicyName", ManagedPolicies.NameOf(one)),
                                        new XElement("PolicyArn", one),
                                    }
                            )
                        )
                    );
                default:
                    return null;
            }
        }

        return null;
    }

    private async ValueTask<object[]> CreateAsync(IamCall call, IdentityKind kind)
    {
        string account = AccountOf(call.Caller);
        var identity = new Identity
        {
            Kind = kind,
            Id = "",
            Name = call.NeedName(kind + "Name", kind == IdentityKind.Group ? 128 : 64),
            Path = PathOf(call, "Path"),
            Description = call.Value("Description") is { Length: > 0 } text ? text : null,
            Trust = kind == IdentityKind.Role ? TrustOf(call, "AssumeRolePolicyDocument") : null,
            MaxSessionSeconds = call.Number("MaxSessionDuration", 3600, 43_200, 3600),
        };
        if (call.Form.Keys.Any(name => name.StartsWith("Tags.member", StringComparison.Ordinal)))
        {
            throw IamException.Invalid("Tags are not implemented.");
        }

        if (account == CallerStore.Everybody && kind == IdentityKind.User)
        {
            throw IamException.Invalid("An administrator makes users by 'storage s3 user create'.");
        }

        call.Expect(identity.ArnIn(account));
        return [Describe(call, await identities.CreateAsync(account, identity, call.Cancellation))];
    }

    private async ValueTask<object[]> GetUserAsync(IamCall call)
    {
        if (call.Value("UserName").Length > 0)
        {
            return [Describe(call, await OpenAsync(call, IdentityKind.User))];
        }

        call.Expect(call.Caller.Arn);
        if (call.Caller.Identity is { } self)
        {
            Identity user = await identities.FindAsync(
                call.Caller.Account,
                IdentityKind.User,
                self.Name,
                call.Cancellation
            );
            return [Describe(call, user)];
        }

        S3User? owner = await users.FindAsync(call.Caller.Account, call.Cancellation);
        return
        [
            new XElement(
                "User",
                new XElement("Path", "/"),
                new XElement("UserName", call.Caller.Account),
                new XElement("UserId", call.Caller.Account),
                new XElement("Arn", call.Caller.Arn),
                new XElement("CreateDate", IamCall.Time(owner?.CreatedUnixMilliseconds ?? 0))
            ),
        ];
    }

    private async ValueTask<object[]> GetGroupAsync(IamCall call)
    {
        Identity group = await OpenAsync(call, IdentityKind.Group);
        return
        [
            Describe(call, group),
            .. call.Page(
                "Users",
                (await MembersOfAsync(call, group)).Select(user =>
                    (user.Name.ToLowerInvariant(), (object)Describe(call, user).Elements())
                )
            ),
        ];
    }

    private async ValueTask<object[]> ListAsync(IamCall call, IdentityKind kind)
    {
        string account = AccountOf(call.Caller);
        string prefix = call.Value("PathPrefix") is { Length: > 0 } path ? path : "/";
        call.Expect($"arn:aws:iam::{account}:{kind.ToString().ToLowerInvariant()}{prefix}");
        return call.Page(
            kind + "s",
            (await identities.ListAsync(account, kind, call.Cancellation))
                .Where(identity => identity.Path.StartsWith(prefix, StringComparison.Ordinal))
                .Select(identity => (identity.Name.ToLowerInvariant(), (object)Describe(call, identity).Elements()))
        );
    }

    private ValueTask<object[]> RenameAsync(IamCall call, IdentityKind kind)
    {
        string path = PathOf(call, "NewPath", "");
        string parameter = $"New{kind}Name";
        string name = call.Value(parameter).Length > 0 ? call.NeedName(parameter, 64) : "";
        return ChangeAsync(call, kind, identity =>
            identity with
            {
                Path = path.Length > 0 ? path : identity.Path,
                Name = name.Length > 0 ? name : identity.Name,
            }
        );
    }

    private ValueTask<object[]> UpdateRoleAsync(IamCall call) =>
        ChangeAsync(call, IdentityKind.Role, role =>
            role with
            {
                Description = call.Form.ContainsKey("Description") ? call.Value("Description") : role.Description,
                MaxSessionSeconds = call.Number("MaxSessionDuration", 3600, 43_200, role.MaxSessionSeconds),
            }
        );

    private ValueTask<object[]> UpdateTrustAsync(IamCall call)
    {
        string trust = TrustOf(call, "PolicyDocument");
        return ChangeAsync(call, IdentityKind.Role, role => role with { Trust = trust });
    }

    private async ValueTask<object[]> DeleteAsync(IamCall call, IdentityKind kind)
    {
        if (
            kind == IdentityKind.Group
            && (await MembersOfAsync(call, await OpenAsync(call, IdentityKind.Group))).Count > 0
        )
        {
            throw Conflict("remove its users first");
        }

        return await ChangeAsync(call, kind, identity => identity.Policies.Count + identity.Attached.Length > 0
                ? throw Conflict("remove its policies first")
            : identity.Keys.Length > 0 ? throw Conflict("delete its access keys first")
            : null);
    }

    private async ValueTask<object[]> JoinAsync(IamCall call, bool isMember)
    {
        string id = (await OpenAsync(call, IdentityKind.Group)).Id;
        return await ChangeAsync(call, IdentityKind.User, user =>
            user with
            {
                Groups = isMember ? [.. user.Groups.Union([id])] : [.. user.Groups.Where(one => one != id)],
            }
        );
    }

    private async ValueTask<object[]> ListGroupsAsync(IamCall call)
    {
        Identity user = await OpenAsync(call, IdentityKind.User);
        return call.Page(
            "Groups",
            (await identities.ListAsync(AccountOf(call.Caller), IdentityKind.Group, call.Cancellation))
                .Where(group => user.Groups.Contains(group.Id))
                .Select(group => (group.Name.ToLowerInvariant(), (object)Describe(call, group).Elements()))
        );
    }

    private async ValueTask<object[]> SummarizeAsync(IamCall call)
    {
        string account = AccountOf(call.Caller);
        call.Expect("*");
        var numbers = new List<(string Name, int Value)>
        {
            ("AccessKeysPerUserQuota", AccessKeyActions.MostKeys),
            ("UsersQuota", 5000),
            ("GroupsQuota", 300),
            ("RolesQuota", 1000),
        };
        foreach (IdentityKind kind in Enum.GetValues<IdentityKind>())
        {
            numbers.Add((kind + "s", (await identities.ListAsync(account, kind, call.Cancellation)).Count));
        }

        return
        [
            new XElement(
                "SummaryMap",
                numbers.Select(number => new XElement(
                    "entry",
                    new XElement("key", number.Name),
                    new XElement("value", number.Value)
                ))
            ),
        ];
    }

    private async ValueTask<List<Identity>> MembersOfAsync(IamCall call, Identity group) =>
        [
            .. (await identities.ListAsync(AccountOf(call.Caller), IdentityKind.User, call.Cancellation)).Where(user =>
                user.Groups.Contains(group.Id)
            ),
        ];

    private async ValueTask<object[]> ChangeAsync(IamCall call, IdentityKind kind, Func<Identity, Identity?> change)
    {
        Identity identity = await OpenAsync(call, kind);
        string account = ScopeOf(call, kind);
        await identities.ChangeAsync(account, kind, identity.Name, change, call.Cancellation);
        return [];
    }

    // Finds what a request names, if the caller may do that with it.
    private async ValueTask<Identity> OpenAsync(IamCall call, IdentityKind kind)
    {
        string name = call.Need(kind + "Name");
        string account = ScopeOf(call, kind);
        Identity? identity = await identities.TryFindAsync(account, kind, name, call.Cancellation);
        if (
            identity is null
            && account == CallerStore.Everybody
            && kind == IdentityKind.User
            && await users.FindNameAsync(name, call.Cancellation) is not null
        )
        {
            // A user of the gateways who was given no policies yet.
            identity = await identities.CreateAsync(
                account,
                new Identity
                {
                    Kind = kind,
                    Name = name,
                    Id = "",
                },
                call.Cancellation
            );
        }

        if (identity is null)
        {
            call.Expect($"arn:aws:iam::{account}:{kind.ToString().ToLowerInvariant()}/{name}");
            throw IamException.Missing($"{kind.ToString().ToLowerInvariant()} with name {name}");
        }

        call.Expect(identity.ArnIn(account));
        return identity;
    }

    // Where a request looks: a user may work with its own policies of an administrator only if one of them says so.
    private static string ScopeOf(IamCall call, IdentityKind kind)
    {
        Caller caller = call.Caller;
        if (caller.IsAdministrator || kind != IdentityKind.User || call.Value("UserName") != caller.Account)
        {
            return AccountOf(caller);
        }

        var question = new PolicyQuestion(
            caller,
            $"{call.Service}:{call.Action}",
            $"arn:aws:iam::{CallerStore.Everybody}:user/{caller.Account}",
            new RequestFacts(caller, call.Request)
        );
        return PolicyDocument.Judge(caller.Granted, question) == PolicyAnswer.Allow
            ? CallerStore.Everybody
            : throw IamException.Denied(question.Action);
    }

    internal static string AccountOf(Caller caller) => caller.IsAdministrator ? CallerStore.Everybody : caller.Account;

    private static string TrustOf(IamCall call, string parameter)
    {
        string trust = call.Need(parameter);
        PolicyDocument.Parse(trust, PolicyKind.Trust);
        return trust;
    }

    private static string PathOf(IamCall call, string parameter, string missing = "/")
    {
        string path = call.Value(parameter);
        return path.Length == 0 ? missing
            : path.Length <= 512 && path[0] == '/' && path[^1] == '/' ? path
            : throw IamException.Invalid($"{parameter} begins and ends with a slash.");
    }

    private static XElement Describe(IamCall call, Identity identity, bool isWhole = false) =>
        new(
            identity.Kind.ToString(),
            new XElement("Path", identity.Path),
            new XElement(identity.Kind + "Name", identity.Name),
            new XElement(identity.Kind + "Id", identity.Id),
            new XElement("Arn", identity.ArnIn(AccountOf(call.Caller))),
            new XElement("CreateDate", IamCall.Time(identity.CreatedUnixMilliseconds)),
            identity.Trust is null
                ? null
                : new XElement("AssumeRolePolicyDocument", S3Uri.Encode(identity.Trust, keepSlash: false)),
            isWhole && identity.Description is not null ? new XElement("Description", identity.Description) : null,
            isWhole ? new XElement("MaxSessionDuration", identity.MaxSessionSeconds) : null
        );

    private static IamException MissingPolicy(string name) => IamException.Missing($"policy with name {name}");

    private static IamException Conflict(string why) => new("DeleteConflict", 409, $"It cannot be deleted now: {why}.");
}
