using System.Xml.Linq;
using Storage.S3.Access;
using Storage.S3.Protocol;

namespace Storage.S3.Iam;

/// <summary>The inline and the attached policies of users, groups and roles; the actions are the same for each
/// kind.</summary>
internal sealed class IdentityPolicyActions(IdentityAccess access)
{
    /// <summary>The actions on one kind, by their names.</summary>
    internal IEnumerable<IamAction> Of(IdentityKind kind) =>
        [
            new($"Put{kind}Policy", call => PutAsync(call, kind)),
            new($"Get{kind}Policy", call => GetAsync(call, kind)),
            new($"Delete{kind}Policy", call => DeleteAsync(call, kind)),
            new($"List{kind}Policies", call => ListAsync(call, kind)),
            new($"Attach{kind}Policy", call => AttachAsync(call, kind)),
            new($"Detach{kind}Policy", call => DetachAsync(call, kind)),
            new($"ListAttached{kind}Policies", call => ListAttachedAsync(call, kind)),
        ];

    private ValueTask<object[]> PutAsync(IamCall call, IdentityKind kind)
    {
        string name = call.NeedName("PolicyName", IamLimits.PolicyNameLength);
        string policy = call.NeedPolicy("PolicyDocument", IamLimits.PolicyLength);
        PolicyDocument.ParseNew(policy, PolicyKind.Identity);
        return access.ChangeAsync(call, kind, identity => identity.WithPolicy(name, policy));
    }

    private async ValueTask<object[]> GetAsync(IamCall call, IdentityKind kind)
    {
        string name = call.Value("PolicyName");
        Identity found = await access.OpenAsync(call, kind);
        string policy = found.Policies.GetValueOrDefault(name) ?? throw Missing(name);
        return
        [
            new XElement(kind + "Name", found.Name),
            new XElement("PolicyName", name),
            new XElement("PolicyDocument", S3Uri.Encode(policy, keepSlash: false)),
        ];
    }

    private ValueTask<object[]> DeleteAsync(IamCall call, IdentityKind kind)
    {
        string name = call.Value("PolicyName");
        return access.ChangeAsync(call, kind, identity =>
            identity.Policies.ContainsKey(name) ? identity.WithPolicy(name, null) : throw Missing(name)
        );
    }

    private async ValueTask<object[]> ListAsync(IamCall call, IdentityKind kind)
    {
        Identity found = await access.OpenAsync(call, kind);
        return call.Page(
            "PolicyNames",
            found.Policies.Keys.Order(StringComparer.Ordinal).Select(name => (name, (object)name))
        );
    }

    private ValueTask<object[]> AttachAsync(IamCall call, IdentityKind kind)
    {
        string arn = call.Value("PolicyArn");
        return access.ChangeAsync(call.Knowing("iam:policyarn", arn), kind, identity =>
            identity.WithAttached([.. identity.Attached, arn])
        );
    }

    private ValueTask<object[]> DetachAsync(IamCall call, IdentityKind kind)
    {
        string arn = call.Value("PolicyArn");
        return access.ChangeAsync(call.Knowing("iam:policyarn", arn), kind, identity =>
            identity with
            {
                Attached = identity.Attached.Contains(arn) ? [.. identity.Attached.Except([arn])] : throw Missing(arn),
            }
        );
    }

    private async ValueTask<object[]> ListAttachedAsync(IamCall call, IdentityKind kind)
    {
        Identity found = await access.OpenAsync(call, kind);
        return call.Page(
            "AttachedPolicies",
            found
                .Attached.Where(arn => call.IsBelowPathPrefix(NamedPolicy.PathOf(arn)))
                .Select(arn => (arn, (object)Describe(arn)))
        );

        static XElement[] Describe(string arn) =>
            [new XElement("PolicyName", NamedPolicy.NameOf(arn)), new XElement("PolicyArn", arn)];
    }

    private static IamException Missing(string name) => IamException.Missing($"policy with name {name}");
}
