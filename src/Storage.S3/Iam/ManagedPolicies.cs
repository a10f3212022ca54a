namespace Storage.S3.Iam;

/// <summary>Policies that come with the gateway, under the names that they have at AWS.</summary>
internal static class ManagedPolicies
{
    /// <summary>What their ARNs have in place of an account.</summary>
    internal const string Account = "aws";

    private static readonly Dictionary<string, NamedPolicy> s_policies = new[]
    {
        Allowing("AdministratorAccess", "\"*\""),
        Allowing("AmazonS3FullAccess", "\"s3:*\""),
        Allowing("AmazonS3ReadOnlyAccess", "[\"s3:Get*\",\"s3:List*\"]"),
        Allowing("AmazonSNSFullAccess", "\"sns:*\""),
        Allowing("AmazonSNSReadOnlyAccess", "[\"sns:Get*\",\"sns:List*\"]"),
        Allowing("IAMFullAccess", "\"iam:*\""),
        Allowing("IAMReadOnlyAccess", "[\"iam:Get*\",\"iam:List*\"]"),
    }.ToDictionary(policy => policy.ArnIn(Account), StringComparer.Ordinal);

    /// <summary>All of them, in the order of their names.</summary>
    internal static IEnumerable<NamedPolicy> All => s_policies.Values.OrderBy(one => one.Name, StringComparer.Ordinal);

    /// <summary>Finds a policy by its ARN; null if it is none of these.</summary>
    internal static NamedPolicy? Find(string arn) => s_policies.GetValueOrDefault(arn);

    private static NamedPolicy Allowing(string name, string actions) =>
        new NamedPolicy { Name = name, Id = "ANPA" + name.ToUpperInvariant() }.With(
            $$"""{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":{{actions}},"Resource":"*"}]}""",
            isDefault: true,
            DateTimeOffset.UnixEpoch
        );
}
