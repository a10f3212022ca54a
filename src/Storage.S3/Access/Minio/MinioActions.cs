namespace Storage.S3.Access.Minio;

/// <summary>A permission of this gateway, with the actions that decide about the same requests in MinIO.</summary>
/// <param name="Name">Its name here.</param>
/// <param name="AllowedBy">An Allow of any of these gives it.</param>
/// <param name="DeniedBy">A Deny of any of these takes it away.</param>
internal sealed record MinioAction(string Name, string[] AllowedBy, string[] DeniedBy);

/// <summary>
/// All permissions that a policy of MinIO can give. Wildcards are spelled out with these, because here they would cover
/// more: IAM, and the access control lists, websites and inventories by which data can be published.
/// </summary>
internal static class MinioActions
{
    /// <summary>The permissions on the whole store.</summary>
    internal static readonly MinioAction[] OfStore = [.. Same("ListAllMyBuckets")];

    /// <summary>The permissions on buckets.</summary>
    internal static readonly MinioAction[] OfBuckets =
    [
        .. Same(
            """
            CreateBucket DeleteBucket DeleteBucketPolicy GetBucketLocation GetBucketNotification
            GetBucketObjectLockConfiguration GetBucketPolicy GetBucketPolicyStatus GetBucketTagging GetBucketVersioning
            GetEncryptionConfiguration GetLifecycleConfiguration GetReplicationConfiguration ListBucket
            ListBucketMultipartUploads PutBucketNotification PutBucketObjectLockConfiguration PutBucketPolicy
            PutBucketTagging PutBucketVersioning PutEncryptionConfiguration PutLifecycleConfiguration
            ListenBucketNotification
            """
        ),
        // In MinIO a rule needs a target, which only admin:SetBucketTarget can make.
        Row("PutReplicationConfiguration", "", alsoDeniedBy: "PutReplicationConfiguration"),
        Row("ListBucketVersions", "ListBucketVersions ListBucket"),
        Row("GetBucketCORS", "GetBucketCors"),
        Row("PutBucketCORS", "PutBucketCors", alsoDeniedBy: "DeleteBucketCors"),
        Row("GetAccelerateConfiguration", "GetBucketPolicy"),
        Row("GetBucketAcl", "GetBucketPolicy"),
        Row("GetBucketLogging", "GetBucketPolicy"),
        Row("GetBucketRequestPayment", "GetBucketPolicy"),
        Row("GetBucketWebsite", "GetBucketPolicy"),
    ];

    /// <summary>The permissions on objects. MinIO mostly judges a version as it judges the current object.</summary>
    internal static readonly MinioAction[] OfObjects =
    [
        .. Same(
            """
            AbortMultipartUpload BypassGovernanceRetention DeleteObject DeleteObjectTagging GetObject
            GetObjectAttributes GetObjectLegalHold GetObjectRetention GetObjectTagging ListMultipartUploadParts
            PutObject PutObjectLegalHold PutObjectRetention PutObjectTagging ReplicateDelete ReplicateObject
            ReplicateTags
            """
        ),
        Row("DeleteObjectVersion", "DeleteObject", alsoDeniedBy: "DeleteObjectVersion"),
        Row("DeleteObjectVersionTagging", "DeleteObjectTagging"),
        Row("GetObjectVersion", "GetObject"),
        Row("GetObjectVersionAttributes", "GetObjectVersionAttributes", alsoDeniedBy: "GetObjectVersion"),
        Row("GetObjectVersionTagging", "GetObjectTagging"),
        Row("PutObjectVersionTagging", "PutObjectTagging"),
    ];

    /// <summary>What <c>mc anonymous set</c> allows. None of them gives more here than there.</summary>
    internal static readonly string[] OfPublicBuckets = Names(
        """
        AbortMultipartUpload DeleteObject GetBucketLocation GetObject ListBucket ListBucketMultipartUploads
        ListMultipartUploadParts PutObject
        """
    );

    private static readonly string[] s_known =
    [
        .. OfStore
            .Concat(OfBuckets)
            .Concat(OfObjects)
            .Where(row => row.AllowedBy.Length > 0)
            .SelectMany(row => row.DeniedBy.Append(row.Name))
            .Distinct(),
    ];

    /// <summary>Whether MinIO takes a pattern to name an action. It minds the case of letters.</summary>
    internal static bool Matches(string pattern, string action) =>
        Wildcard.Matches(pattern, action) || (pattern, action) is ("s3:GetObjectVersion", "s3:GetObject");

    /// <summary>Whether a pattern names something that exists in both stores.</summary>
    internal static bool IsKnown(string pattern) => s_known.Any(action => Matches(pattern, action));

    private static IEnumerable<MinioAction> Same(string names) =>
        Names(names).Select(name => new MinioAction(name, [name], [name]));

    private static MinioAction Row(string name, string there, string alsoDeniedBy = "") =>
        new("s3:" + name, Names(there), Names($"{there} {alsoDeniedBy}"));

    private static string[] Names(string words) =>
        [.. words.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries).Select(word => "s3:" + word)];
}
