using Storage.S3.Backend;

namespace Storage.S3.Iam;

/// <summary>One text of a <see cref="NamedPolicy"/>.</summary>
/// <param name="Number">Counts from 1, and is never used again.</param>
/// <param name="Document">The JSON as it was sent.</param>
/// <param name="CreatedUnixMilliseconds">When it was made.</param>
internal sealed record NamedPolicyVersion(long Number, string Document, long CreatedUnixMilliseconds)
{
    internal string Id => $"v{Number}";
}

/// <summary>A policy that users, groups and roles of one account share. AWS calls it customer managed.</summary>
internal sealed record NamedPolicy : IVersioned
{
    public int Version { get; init; } = 1;

    public required string Name { get; init; }

    /// <summary>Begins and ends with a slash.</summary>
    public string Path { get; init; } = "/";

    /// <summary>Unique, and never used again.</summary>
    public string Id { get; init; } = "";

    public string? Description { get; init; }

    public long CreatedUnixMilliseconds { get; init; }

    /// <summary>The oldest first.</summary>
    public NamedPolicyVersion[] Versions { get; init; } = [];

    /// <summary>The number of the version that holds.</summary>
    public long DefaultNumber { get; init; }

    /// <summary>The highest number that a version has had.</summary>
    public long LastNumber { get; init; }

    internal NamedPolicyVersion Default => Versions.Single(one => one.Number == DefaultNumber);

    /// <summary>The name in the ARN of any policy.</summary>
    internal static string NameOf(string arn) => arn[(arn.LastIndexOf('/') + 1)..];

    /// <summary>The path in the ARN of a policy that exists.</summary>
    internal static string PathOf(string arn) =>
        arn[arn.IndexOf('/', StringComparison.Ordinal)..(arn.LastIndexOf('/') + 1)];

    internal string ArnIn(string account) => $"arn:aws:iam::{account}:policy{Path}{Name}";

    /// <exception cref="IamException">It has no such version.</exception>
    internal NamedPolicyVersion Find(string versionId) =>
        Array.Find(Versions, one => one.Id == versionId)
        ?? throw IamException.Missing($"version {versionId} of the policy {Name}");

    /// <summary>The same with a further version.</summary>
    /// <exception cref="IamException">It has as many as it may.</exception>
    internal NamedPolicy With(string document, bool isDefault, DateTimeOffset now) =>
        Versions.Length < IamLimits.PolicyVersions
            ? this with
            {
                Versions = [.. Versions, new(LastNumber + 1, document, now.ToUnixTimeMilliseconds())],
                LastNumber = LastNumber + 1,
                DefaultNumber = isDefault ? LastNumber + 1 : DefaultNumber,
            }
            : throw IamException.Limit($"A policy has at most {IamLimits.PolicyVersions} versions. Delete one first.");
}
