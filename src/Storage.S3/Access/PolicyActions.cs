namespace Storage.S3.Access;

/// <summary>The names of S3's actions that a policy may hold. A misspelt one is refused, since a Deny of it would
/// guard nothing.</summary>
internal static class PolicyActions
{
    internal const string Listen = "s3:ListenBucketNotification";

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
            AssociateAccessGrantsIdentityCenter CreateAccessGrant CreateAccessGrantsInstance CreateAccessGrantsLocation
            CreateAccessPointForObjectLambda CreateBucketMetadataTableConfiguration CreateMultiRegionAccessPoint
            CreateStorageLensGroup DeleteAccessGrant DeleteAccessGrantsInstance DeleteAccessGrantsInstanceResourcePolicy
            DeleteAccessGrantsLocation DeleteAccessPointForObjectLambda DeleteAccessPointPolicyForObjectLambda
            DeleteBucketMetadataTableConfiguration DeleteJobTagging DeleteMultiRegionAccessPoint
            DeleteStorageLensConfiguration DeleteStorageLensConfigurationTagging DeleteStorageLensGroup
            DescribeMultiRegionAccessPointOperation DissociateAccessGrantsIdentityCenter GetAccessGrant
            GetAccessGrantsInstance GetAccessGrantsInstanceForPrefix GetAccessGrantsInstanceResourcePolicy
            GetAccessGrantsLocation GetAccessPointConfigurationForObjectLambda GetAccessPointForObjectLambda
            GetAccessPointPolicyForObjectLambda GetAccessPointPolicyStatus GetAccessPointPolicyStatusForObjectLambda
            GetBucketAbac GetBucketMetadataTableConfiguration GetDataAccess GetJobTagging GetMultiRegionAccessPoint
            GetMultiRegionAccessPointPolicy GetMultiRegionAccessPointPolicyStatus GetMultiRegionAccessPointRoutes
            GetStorageLensConfiguration GetStorageLensConfigurationTagging GetStorageLensDashboard GetStorageLensGroup
            ListAccessGrants ListAccessGrantsInstances ListAccessGrantsLocations ListAccessPointsForObjectLambda
            ListCallerAccessGrants ListMultiRegionAccessPoints ListStorageLensConfigurations ListStorageLensGroups
            ListTagsForResource PauseReplication PutAccessGrantsInstanceResourcePolicy
            PutAccessPointConfigurationForObjectLambda PutAccessPointPolicy PutAccessPointPolicyForObjectLambda
            PutAccessPointPublicAccessBlock PutBucketAbac PutJobTagging PutMultiRegionAccessPointPolicy
            PutStorageLensConfiguration PutStorageLensConfigurationTagging SubmitMultiRegionAccessPointRoutes
            TagResource UntagResource UpdateAccessGrantsLocation UpdateBucketMetadataInventoryTableConfiguration
            UpdateBucketMetadataJournalTableConfiguration UpdateJobPriority UpdateJobStatus UpdateObjectEncryption
            UpdateStorageLensGroup
            """.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries),
        // No longer, or never, a permission of AWS, but in policies that vendors publish. It allows and denies nothing.
        "HeadBucket",
        // MinIO's permission for the request of the same name.
        "ListenBucketNotification",
    ];

    /// <summary>Whether an Allow of a pattern gives <see cref="Listen"/>. Listeners see who else uses a bucket, which
    /// the author of <c>s3:List*</c> did not mean.</summary>
    internal static bool AllowsListening(string pattern) =>
        pattern == "*"
        || pattern.Equals("s3:*", StringComparison.OrdinalIgnoreCase)
        || pattern.Equals(Listen, StringComparison.OrdinalIgnoreCase);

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
}
