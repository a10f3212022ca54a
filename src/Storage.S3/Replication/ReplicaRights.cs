using Storage.S3.Access;
using Storage.S3.Backend;
using Storage.S3.Encryption;
using Storage.S3.Objects;
using Storage.S3.Protocol;

namespace Storage.S3.Replication;

/// <summary>
/// Asks the <see cref="Authorizer"/> what replication may do. Replication acts as the account that owns the source
/// bucket, and needs what that account would need to make the copy by requests. At a destination AWS's permissions
/// <c>s3:Replicate…</c> do as well. A Deny of either kind wins.
/// </summary>
internal sealed class ReplicaRights(Caller caller, BucketRecord target, string key, ObjectEntry? written = null)
{
    /// <summary>The permissions for reading a source: one of them has to be allowed, and none denied.</summary>
    internal static readonly Permission[] Reading =
    [
        Permission.GetObject,
        Permission.GetObject.For(version: true),
        new("s3:GetObjectVersionForReplication", PermissionScope.Object),
    ];

    private readonly Dictionary<string, string?> _headers = HeadersOf(written);

    /// <summary>See <see cref="RequestFacts.IsAboutPrefix"/>.</summary>
    internal bool IsAboutPrefix { get; init; }

    internal bool MayWrite => Allows(Permission.PutObject, Permission.ReplicateObject, null);

    internal bool MayHide => Allows(Permission.DeleteObject, Permission.ReplicateDelete, null);

    /// <summary>Refuses to take a version out of its bucket if the bucket's owner may not read it.</summary>
    /// <param name="source">The version's bucket.</param>
    /// <param name="key">Its key.</param>
    /// <param name="entry">The version.</param>
    /// <param name="keepsOwner">The copy belongs to whom the version belongs, so nobody new can read it.</param>
    /// <exception cref="S3Exception">It may not be copied.</exception>
    internal static void ExpectReadable(BucketRecord source, string key, ObjectEntry entry, bool keepsOwner)
    {
        Caller owner = Caller.OwnerOf(source);
        var facts = new RequestFacts(owner, null, entry) { Headers = HeadersOf(null) };
        Verdict[] verdicts = [.. Reading.Select(one => Authorizer.Judge(owner, one, source, key, entry, facts))];
        if (!entry.IsMarker && (verdicts.Contains(Verdict.Denied) || !(keepsOwner || verdicts.Any(IsAllowed))))
        {
            throw new S3Exception(S3Error.AccessDenied, $"The owner of {source.Name} may not read this version.");
        }
    }

    /// <summary>Whether the copy may get tags.</summary>
    /// <param name="there">The copy, or null if it is being made.</param>
    internal bool MayTag(ObjectEntry? there) =>
        Allows(
            there is null ? Permission.PutNewObjectTagging : Permission.PutObjectTagging,
            Permission.ReplicateTags,
            there
        );

    /// <summary>Whether the copy may get an access control list.</summary>
    /// <param name="there">The copy, or null if it is being made.</param>
    internal bool MaySetList(ObjectEntry? there) =>
        Allows(there is null ? Permission.PutNewObjectAcl : Permission.PutObjectAcl, Permission.ReplicateObject, there);

    /// <summary>Whether the copy may get a retention or a legal hold.</summary>
    /// <param name="permission">Which of them.</param>
    /// <param name="there">The copy, or null if it is being made.</param>
    internal bool MayLock(Permission permission, ObjectEntry? there) =>
        (caller.Account == target.Owner || target.Settings.Documents.ContainsKey(ObjectLock.Setting))
        && Allows(permission, Permission.ReplicateObject, there);

    private bool Allows(Permission ordinary, Permission replicating, ObjectEntry? there)
    {
        var facts = new RequestFacts(caller, null, there) { Headers = _headers, IsAboutPrefix = IsAboutPrefix };
        Verdict[] verdicts =
        [
            Authorizer.Judge(caller, ordinary, target, key, there, facts),
            Authorizer.Judge(caller, replicating, target, key, there, facts),
        ];
        return !verdicts.Contains(Verdict.Denied) && verdicts.Any(IsAllowed);
    }

    private static bool IsAllowed(Verdict verdict) => verdict is Verdict.Allowed or Verdict.AllowedByList;

    // What conditions of policies see: the PUT that would make the copy. Nothing leaves the cluster, so it is secure.
    private static Dictionary<string, string?> HeadersOf(ObjectEntry? written)
    {
        var headers = new Dictionary<string, string?>(StringComparer.OrdinalIgnoreCase);
        if (written is not null)
        {
            headers[ObjectTags.Header] = written.Tags;
            foreach ((string name, string? value) in ObjectEncryption.HeadersOf(written.Encryption))
            {
                headers[name] = value;
            }

            foreach ((string name, string value) in ObjectLock.HeadersOf(written))
            {
                headers[name] = value;
            }

            if (AccessList.Read(written.Acl, written.Owner).IsPublic)
            {
                headers["x-amz-acl"] = "public-read";
            }
        }

        return headers;
    }
}
