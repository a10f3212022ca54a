using Storage.S3.Protocol;

namespace Storage.S3.Access;

/// <summary>The names that policies have for what requests do.</summary>
internal static class PolicyActions
{
    // What AWS's service authorization reference lists for S3, also where no request of this gateway needs it: policies
    // written for AWS hold here as well.
    private static readonly string[] s_names =
    [
        .. """
            AbortMultipartUpload BypassGovernanceRetention CreateAccessPoint CreateBucket CreateJob DeleteAccessPoint
            DeleteAccessPointPolicy DeleteBucket DeleteBucketOwnershipControls DeleteBucketPolicy DeleteBucketWebsite
            DeleteObject DeleteObjectTagging DeleteObjectVersion DeleteObjectVersionTagging DescribeJob
            GetAccelerateConfiguration GetAccessPoint GetAccessPointPolicy GetAccountPublicAccessBlock
            GetAnalyticsConfiguration GetBucketAcl GetBucketCORS GetBucketLocation GetBucketLogging
            GetBucketNotification GetBucketObjectLockConfiguration GetBucketOwnershipControls GetBucketPolicy
            GetBucketPolicyStatus GetBucketPublicAccessBlock GetBucketRequestPayment GetBucketTagging
            GetBucketVersioning GetBucketWebsite GetEncryptionConfiguration GetIntelligentTieringConfiguration
            GetInventoryConfiguration GetLifecycleConfiguration GetMetricsConfiguration GetObject GetObjectAcl
            GetObjectAttributes GetObjectLegalHold GetObjectRetention GetObjectTagging GetObjectTorrent GetObjectVersion
            GetObjectVersionAcl GetObjectVersionAttributes GetObjectVersionForReplication GetObjectVersionTagging
            GetObjectVersionTorrent GetReplicationConfiguration InitiateReplication ListAccessPoints ListAllMyBuckets
            ListBucket ListBucketMultipartUploads ListBucketVersions ListJobs ListMultipartUploadParts
            ObjectOwnerOverrideToBucketOwner PutAccelerateConfiguration PutAccountPublicAccessBlock
            PutAnalyticsConfiguration PutBucketAcl PutBucketCORS PutBucketLogging PutBucketNotification
            PutBucketObjectLockConfiguration PutBucketOwnershipControls PutBucketPolicy PutBucketPublicAccessBlock
            PutBucketRequestPayment PutBucketTagging PutBucketVersioning PutBucketWebsite PutEncryptionConfiguration
            PutIntelligentTieringConfiguration PutInventoryConfiguration PutLifecycleConfiguration
            PutMetricsConfiguration PutObject PutObjectAcl PutObjectLegalHold PutObjectRetention PutObjectTagging
            PutObjectVersionAcl PutObjectVersionTagging PutReplicationConfiguration ReplicateDelete ReplicateObject
            ReplicateTags RestoreObject
            """.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries),
    ];

    // Operations that have another name in policies if they are about a version.
    private static readonly string[] s_ofVersions = ["Acl", "Tagging", "Attributes"];

    /// <summary>Whether a pattern of a policy may mean something. Actions of other services are taken as they
    /// are.</summary>
    internal static bool IsKnown(string pattern)
    {
        int colon = pattern.IndexOf(':', StringComparison.Ordinal);
        return pattern == "*"
            || (
                colon > 0
                && pattern.Length > colon + 1
                && (
                    !pattern[..colon].Equals("s3", StringComparison.OrdinalIgnoreCase)
                    || s_names.Any(name => Wildcard.Matches(pattern[(colon + 1)..], name, ignoreCase: true))
                )
            );
    }

    /// <summary>What a policy has to allow for an operation.</summary>
    /// <param name="action">The operation.</param>
    /// <param name="ofVersion">Whether it is about a version that the request names.</param>
    internal static string NameOf(S3Action action, bool ofVersion)
    {
        string name = action.ToString();
        return "s3:"
            + action switch
            {
                S3Action.ListBuckets => "ListAllMyBuckets",
                S3Action.HeadBucket or S3Action.ListObjects or S3Action.ListObjectsV2 => "ListBucket",
                S3Action.ListObjectVersions => "ListBucketVersions",
                S3Action.ListMultipartUploads => "ListBucketMultipartUploads",
                S3Action.ListParts => "ListMultipartUploadParts",
                S3Action.GetObject or S3Action.HeadObject => ofVersion ? "GetObjectVersion" : "GetObject",
                S3Action.DeleteObject or S3Action.DeleteObjects => ofVersion ? "DeleteObjectVersion" : "DeleteObject",
                S3Action.PutObject
                or S3Action.CopyObject
                or S3Action.CreateMultipartUpload
                or S3Action.UploadPart
                or S3Action.UploadPartCopy
                or S3Action.CompleteMultipartUpload => "PutObject",
                _ when ofVersion && s_ofVersions.Any(end => name.EndsWith(end, StringComparison.Ordinal)) =>
                    name.Replace("Object", "ObjectVersion", StringComparison.Ordinal),
                _ => name switch
                {
                    "DeleteBucketTagging" => "PutBucketTagging",
                    "DeleteBucketOwnershipControls" => "PutBucketOwnershipControls",
                    "GetBucketCors" => "GetBucketCORS",
                    "PutBucketCors" or "DeleteBucketCors" => "PutBucketCORS",
                    "GetPublicAccessBlock" => "GetBucketPublicAccessBlock",
                    "PutPublicAccessBlock" or "DeletePublicAccessBlock" => "PutBucketPublicAccessBlock",
                    "GetBucketAccelerateConfiguration" => "GetAccelerateConfiguration",
                    "GetBucketEncryption" => "GetEncryptionConfiguration",
                    "PutBucketEncryption" or "DeleteBucketEncryption" => "PutEncryptionConfiguration",
                    "GetBucketLifecycleConfiguration" => "GetLifecycleConfiguration",
                    "PutBucketLifecycleConfiguration" or "DeleteBucketLifecycle" => "PutLifecycleConfiguration",
                    "GetBucketNotificationConfiguration" => "GetBucketNotification",
                    "PutBucketNotificationConfiguration" => "PutBucketNotification",
                    "GetBucketInventoryConfiguration" or "ListBucketInventoryConfigurations" =>
                        "GetInventoryConfiguration",
                    "PutBucketInventoryConfiguration" or "DeleteBucketInventoryConfiguration" =>
                        "PutInventoryConfiguration",
                    "GetBucketReplication" => "GetReplicationConfiguration",
                    "PutBucketReplication" or "DeleteBucketReplication" => "PutReplicationConfiguration",
                    "GetObjectLockConfiguration" => "GetBucketObjectLockConfiguration",
                    "PutObjectLockConfiguration" => "PutBucketObjectLockConfiguration",
                    _ => name,
                },
            };
    }
}
