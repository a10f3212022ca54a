using System.Security.Cryptography;
using System.Text;
using Storage.S3.Access;
using Storage.S3.Access.Minio;
using Storage.S3.Backend;
using Storage.S3.Protocol;
using Storage.S3.Users;

namespace Storage.S3.Iam;

/// <summary>A key as it is to be here; see <see cref="KeyRecord"/>.</summary>
internal sealed record PlannedKey(
    AccessKeyPair Pair,
    bool IsActive,
    string? Policy = null,
    long? ExpiresUnixSeconds = null
);

/// <summary>A user or group as it is to be here.</summary>
/// <param name="Name">Its name here.</param>
/// <param name="Policies">The names of its attached policies.</param>
/// <param name="Inline">Its inline policy <see cref="MinioPlan.InlineName"/>, or null.</param>
internal sealed record PlannedIdentity(string Name, string[] Policies, string? Inline)
{
    /// <summary>Of a user: the names of its groups.</summary>
    internal string[] Groups { get; init; } = [];

    /// <summary>Of a user: its own key, and those of its service accounts.</summary>
    internal PlannedKey[] Keys { get; init; } = [];
}

/// <summary>
/// Decides what the identities of a MinIO become in one account; it does no I/O. A policy or a group that is left out
/// may have held a Deny, so whoever had it is denied everything.
/// </summary>
internal sealed class MinioPlan
{
    /// <summary>The name of the one inline policy that an import manages.</summary>
    internal const string InlineName = "minio";

    /// <summary>The policy of whoever may do nothing.</summary>
    internal const string DenyAll = """{"Statement":[{"Effect":"Deny","Action":"*","Resource":"*"}]}""";

    private const int MostServiceAccounts = 1000;
    private const string AllowAll = """{"Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"}]}""";

    private readonly MinioExport _export;
    private readonly ILookup<string, string> _groupsOfUsers;
    private readonly ILookup<string, string> _keysOfUsers;
    private readonly Dictionary<string, string> _policyNames;
    private readonly Dictionary<string, string> _groupNames;
    private readonly HashSet<string> _untranslated = [];

    /// <summary>Makes the plan.</summary>
    /// <param name="export">What MinIO has.</param>
    /// <param name="accountKeys">The account's own access keys. An export does not say who MinIO's root user is; the
    /// operator does, by giving its key to the account.</param>
    internal MinioPlan(MinioExport export, IEnumerable<string> accountKeys)
    {
        _export = export;
        _groupsOfUsers = export
            .Groups.SelectMany(group => group.Value.Members.Distinct(), (group, user) => (user, group.Key))
            .ToLookup(pair => pair.user, pair => pair.Key);
        _keysOfUsers = export.ServiceAccounts.ToLookup(key => key.Value.Parent, key => key.Key);
        _policyNames = ChooseNames("policy", export.Policies.Keys);
        _groupNames = ChooseNames("group", export.Groups.Keys);
        PlanPolicies();
        Groups = [.. export.Groups.Select(group => PlanGroup(group.Key, group.Value))];

        string[] names = [.. export.Users.Keys.Union(accountKeys.Where(_keysOfUsers.Contains))];
        ILookup<string, string> spellings = names.ToLookup(name => name, StringComparer.OrdinalIgnoreCase);
        Users = [.. names.Where(name => Admits(name, spellings[name].Count())).Select(PlanUser)];
        foreach (string parent in _keysOfUsers.Select(keys => keys.Key).Except(names))
        {
            Note(
                "user " + parent,
                "its service accounts are left out, since it is no user of the export. If it is MinIO's root user, "
                    + "give its key to the account by 'storage s3 key create', and import again"
            );
        }

        foreach (
            string name in export
                .ProviderPolicies.Keys.Except(names)
                .Concat(export.GroupPolicies.Keys.Except(export.Groups.Keys))
        )
        {
            Note(name, "users and groups of LDAP and OpenID Connect are not carried over");
        }
    }

    /// <summary>The translated policies, by their names here.</summary>
    internal Dictionary<string, string> Policies { get; } = [];

    internal PlannedIdentity[] Groups { get; }

    internal PlannedIdentity[] Users { get; }

    /// <summary>What is not carried over as it was, and why.</summary>
    internal List<string> Problems { get; } = [];

    private void Note(string subject, string text) =>
        Problems.Add($"{subject[..Math.Min(subject.Length, 200)]}: {text}");

    // MinIO takes any name, and tells names apart by their case.
    private Dictionary<string, string> ChooseNames(string kind, ICollection<string> names)
    {
        ILookup<string, string> spellings = names.ToLookup(name => name, StringComparer.OrdinalIgnoreCase);
        return names.ToDictionary(
            name => name,
            name =>
                IamCall.IsName(name, IamLimits.PolicyNameLength) && spellings[name].Count() == 1 ? name : Rename(name)
        );

        string Rename(string name)
        {
            string other =
                string.Concat(name.Take(100).Select(c => char.IsAsciiLetterOrDigit(c) ? c : '_'))
                + "-"
                + Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(name)), 0, 8);
            Note($"{kind} {name}", $"it is called {other} here");
            return spellings.Contains(other)
                ? throw new S3AdminException(S3AdminProblem.Invalid, $"rename the {kind} {other} in MinIO first")
                : other;
        }
    }

    private void PlanPolicies()
    {
        // Every MinIO has these two, and a report about them would hide what matters.
        IEnumerable<string> unused = ((string[])["consoleAdmin", "diagnostics"]).Except(
            _export.UserPolicies.Values.Concat(_export.GroupPolicies.Values).SelectMany(names => names)
        );
        foreach (string name in _export.Policies.Keys.Except(unused))
        {
            if (!TryTranslate("policy " + name, _export.Policies[name], out string? document))
            {
                _untranslated.Add(name);
            }
            else if (document is not null)
            {
                Policies.Add(_policyNames[name], document);
            }
        }
    }

    private bool TryTranslate(string subject, string policy, out string? document)
    {
        try
        {
            document = MinioPolicy.Translate(policy, PolicyKind.Identity, text => Note(subject, text));
            return true;
        }
        catch (S3Exception error)
        {
            Note(subject, error.Message);
            document = null;
            return false;
        }
    }

    // MinIO refuses the members of a disabled group everything, also what their other policies allow.
    private PlannedIdentity PlanGroup(string name, MinioGroup group)
    {
        PlannedIdentity planned = WithPolicies(
            "group " + name,
            _groupNames[name],
            _export.GroupPolicies.GetValueOrDefault(name, [])
        );
        return group.IsEnabled ? planned : planned with { Inline = DenyAll };
    }

    private PlannedIdentity WithPolicies(string subject, string name, string[] policies)
    {
        if (policies.Where(policy => !_policyNames.ContainsKey(policy)).ToArray() is [_, ..] missing)
        {
            Note(subject, $"the export lacks its policies {string.Join(", ", missing)}, so it is denied everything");
            return new PlannedIdentity(name, [], DenyAll);
        }

        string[] attached = [.. policies.Distinct().Select(policy => _policyNames[policy]).Where(Policies.ContainsKey)];
        string? fault =
            policies.FirstOrDefault(_untranslated.Contains) is { } lost ? $"its policy {lost} is refused"
            : attached.Length > IamLimits.AttachedPolicies ? $"it has more than {IamLimits.AttachedPolicies} policies"
            : null;
        if (fault is null)
        {
            return new PlannedIdentity(name, attached, null);
        }

        Note(subject, $"{fault}, so it is denied everything");
        return new PlannedIdentity(name, [], DenyAll);
    }

    // A user cannot get another name, because policies use it as a variable.
    private bool Admits(string user, int spellings)
    {
        int longest = IdentityActions.LongestNameOf(IdentityKind.User);
        string? fault =
            !IamCall.IsName(user, longest) ? $"a name here has up to {longest} letters, digits and _+=,.@-"
            : spellings > 1 ? "another user's name differs only in its case"
            : _export.ProviderPolicies.ContainsKey(user) ? "a user of an identity provider has the same name"
            : _groupsOfUsers[user].Count() > IamLimits.GroupsOfUser
                ? $"it is in more than {IamLimits.GroupsOfUser} groups"
            : _keysOfUsers[user].Count() > MostServiceAccounts ? $"they are more than {MostServiceAccounts}"
            : null;
        if (fault is not null)
        {
            Note("user " + user, $"it is left out with its service accounts, since {fault}");
        }

        return fault is null;
    }

    private PlannedIdentity PlanUser(string name)
    {
        MinioUser? user = _export.Users.GetValueOrDefault(name);
        IEnumerable<PlannedKey> keys = _keysOfUsers[name]
            .Select(key => PlanServiceAccount(key, user?.IsEnabled != false))
            .OfType<PlannedKey>();
        if (user is null)
        {
            // As keys of the account itself, the root user's service accounts could call IAM and outlive their expiry.
            string? all = MinioPolicy.Translate(AllowAll, PolicyKind.Identity, Problems.Add);
            return new PlannedIdentity(name, [], all) { Keys = [.. keys.Where(IsUsable)] };
        }

        PlannedIdentity planned = WithPolicies("user " + name, name, _export.UserPolicies.GetValueOrDefault(name, []));
        return planned with
        {
            Inline = user.IsEnabled ? planned.Inline : DenyAll, // it may have keys that were made here
            Groups = [.. _groupsOfUsers[name].Select(group => _groupNames[group])],
            Keys = [.. keys.Prepend(new PlannedKey(new(name, user.Secret), user.IsEnabled)).Where(IsUsable)],
        };
    }

    private PlannedKey? PlanServiceAccount(string key, bool isParentEnabled)
    {
        MinioServiceAccount account = _export.ServiceAccounts[key];
        string? policy = null;
        string? fault =
            account.IsOfProvider ? "its rights come from LDAP or OpenID Connect"
            : account.Groups.Except(_groupsOfUsers[account.Parent]).Any() ? "it has other groups than its user"
            : _export.Users.ContainsKey(key) ? "a user has the same key"
            : account.Policy is not null && !TryTranslate("key " + key, account.Policy, out policy)
                ? "its policy is refused"
            : null;
        if (fault is not null)
        {
            Note("key " + key, $"it is left out, since {fault}");
            return null;
        }

        return new PlannedKey(
            new(key, account.Secret),
            account.IsEnabled && isParentEnabled,
            account.Policy is null ? null : policy ?? DenyAll,
            account.Expires?.ToUnixTimeSeconds()
        );
    }

    private bool IsUsable(PlannedKey key)
    {
        string? fault = GivenKeys.FindFault(key.Pair);
        if (fault is not null)
        {
            Note("key " + key.Pair.AccessKey, $"it is left out, since {fault}");
        }

        return fault is null;
    }
}
