using Storage.S3.Access;
using Storage.S3.Authentication;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Objects;
using Storage.S3.Settings;
using static Storage.S3.Protocol.S3Action;
using static Storage.S3.Protocol.S3Scope;

namespace Storage.S3.Protocol;

/// <summary>
/// All requests that are served, one row each: what tells it from others, what it may carry, every permission that it
/// needs (as "Required permissions for Amazon S3 API operations" of the S3 user guide lists them), and its handler.
/// <see cref="OperationRouter"/> finds a request's row, and <see cref="OperationDispatcher"/> follows it.
/// </summary>
internal static class OperationTable
{
    private const string Meta = "x-amz-meta-*";
    private const string Write = "If-Match If-None-Match";
    private const string Read =
        "If-Match If-None-Match If-Modified-Since If-Unmodified-Since If-Range x-amz-checksum-mode "
        + "x-amz-tagging-directive "
        + Encrypted;
    private const string Page = "prefix delimiter encoding-type";

    // Ceph's clients do without an order where it costs something.
    private const string Unordered = "allow-unordered";

    // Asks for the state of restores, which there are none of.
    private const string Restores = "x-amz-optional-object-attributes";

    private const string Overrides =
        "response-cache-control response-content-disposition response-content-encoding "
        + "response-content-language response-content-type response-expires";

    private const string Lists =
        "x-amz-acl x-amz-grant-read x-amz-grant-write x-amz-grant-read-acp x-amz-grant-write-acp "
        + "x-amz-grant-full-control";

    private const string Bypass = "x-amz-bypass-governance-retention";
    private const string Traits =
        "x-amz-tagging x-amz-object-lock-mode x-amz-object-lock-retain-until-date x-amz-object-lock-legal-hold "
        + "x-amz-storage-class x-amz-website-redirect-location "
        + Encrypted;
    private const string Encrypted =
        "x-amz-server-side-encryption x-amz-server-side-encryption-aws-kms-key-id " + CustomerKey;
    private const string CustomerKey =
        "x-amz-server-side-encryption-customer-algorithm x-amz-server-side-encryption-customer-key "
        + "x-amz-server-side-encryption-customer-key-MD5";
    private const string CopySourceKey =
        "x-amz-copy-source-server-side-encryption-customer-algorithm "
        + "x-amz-copy-source-server-side-encryption-customer-key "
        + "x-amz-copy-source-server-side-encryption-customer-key-MD5";
    private const string Copied = "x-amz-metadata-directive x-amz-tagging-directive x-amz-checksum-algorithm";
    private const string Source =
        "x-amz-copy-source-if-match x-amz-copy-source-if-none-match x-amz-copy-source-if-modified-since "
        + "x-amz-copy-source-if-unmodified-since x-amz-source-expected-bucket-owner "
        + CopySourceKey;

    // What tells of a body. It is checked wherever there is one.
    private static readonly string s_body =
        string.Join(' ', ChecksumVerifier.Algorithms.Select(ChecksumVerifier.HeaderOf))
        + " x-amz-decoded-content-length x-amz-trailer x-amz-checksum-algorithm";

    private static readonly Need s_replica = Need.OfReplica(Permission.ReplicateObject);

    // Without these the answer to a read lacks the count of tags and the headers of locks.
    private static readonly Permission[] s_shown =
    [
        Permission.GetObjectTagging,
        Permission.GetObjectRetention,
        Permission.GetObjectLegalHold,
    ];

    // Without these a listing with metadata=true lacks an object's headers and its tags.
    private static readonly Permission[] s_listed = [Permission.GetObject, Permission.GetObjectTagging];

    internal static readonly IReadOnlyList<ServedOperation> Served =
    [
        // Accounts and buckets
        Row(
            ListBuckets,
            "GET",
            Service,
            "",
            [On("ListAllMyBuckets")],
            ListOwnBuckets,
            "prefix max-buckets continuation-token bucket-region"
        ) with
        {
            JudgedBy = JudgedBy.Account,
        },
        Row(ListBuckets, "HEAD", Service, "", [On("ListAllMyBuckets")], ListOwnBuckets) with
        {
            JudgedBy = JudgedBy.Account,
        },
        Row(
            CreateBucket,
            "PUT",
            Bucket,
            "",
            [On("CreateBucket"), .. Need.OfNewBucket, .. BucketRequests.NeedsOfTags],
            (h, call, _, _) => h.Buckets.CreateAsync(call),
            headers: $"{s_body} {Lists} x-amz-object-ownership x-amz-bucket-object-lock-enabled"
        ) with
        {
            JudgedBy = JudgedBy.Account,
            Facts = BucketRequests.FactsOfNewAsync,
        },
        Row(HeadBucket, "HEAD", Bucket, "", [Permission.ListBucket], (h, call, _, _) => h.Buckets.HeadAsync(call)),
        Row(DeleteBucket, "DELETE", Bucket, "", [On("DeleteBucket")], (h, call, bucket, _) =>
            h.Buckets.DeleteAsync(call, bucket)
        ),
        // Listings
        Row(
            ListObjects,
            "GET",
            Bucket,
            "",
            [Permission.ListBucket],
            List,
            $"{Page} {Unordered} max-keys marker metadata",
            Restores
        ) with
        {
            UsesIndex = true,
            Optional = s_listed,
        },
        Row(
            ListObjectsV2,
            "GET",
            Bucket,
            "list-type=2",
            [Permission.ListBucket],
            List,
            $"{Page} {Unordered} max-keys continuation-token fetch-owner start-after metadata",
            Restores
        ) with
        {
            UsesIndex = true,
            Optional = s_listed,
        },
        Row(
            ListObjectVersions,
            "GET",
            Bucket,
            "versions",
            [On("ListBucketVersions", "READ")],
            List,
            Page + " max-keys key-marker version-id-marker metadata",
            Restores
        ) with
        {
            UsesIndex = true,
            Optional = s_listed,
        },
        Row(
            ListMultipartUploads,
            "GET",
            Bucket,
            "uploads",
            [On("ListBucketMultipartUploads", "READ")],
            (h, call, bucket, _) => h.Multipart.ListUploadsAsync(call, bucket),
            Page + " max-uploads key-marker upload-id-marker"
        ) with
        {
            UsesIndex = true,
        },
        // Who may use a bucket
        Row(GetBucketAcl, "GET", Bucket, "acl", [On("GetBucketAcl", "READ_ACP")], (_, call, bucket, _) =>
            AccessRequests.GetListAsync(call, bucket)
        ),
        Row(
            PutBucketAcl,
            "PUT",
            Bucket,
            "acl",
            [On("PutBucketAcl", "WRITE_ACP")],
            (h, call, bucket, _) => h.Access.PutListAsync(call, bucket),
            headers: $"{s_body} {Lists}"
        ),
        Row(GetBucketPolicy, "GET", Bucket, "policy", [KeptByOwner("GetBucketPolicy")], (_, call, bucket, _) =>
            AccessRequests.GetPolicyAsync(call, bucket)
        ),
        Row(
            PutBucketPolicy,
            "PUT",
            Bucket,
            "policy",
            [KeptByOwner("PutBucketPolicy")],
            (h, call, bucket, _) => h.Access.PutPolicyAsync(call, bucket),
            headers: s_body + " x-amz-confirm-remove-self-bucket-access"
        ),
        Row(DeleteBucketPolicy, "DELETE", Bucket, "policy", [KeptByOwner("DeleteBucketPolicy")], (h, call, bucket, _) =>
            h.Access.DeletePolicyAsync(call, bucket)
        ),
        Row(GetBucketPolicyStatus, "GET", Bucket, "policyStatus", [On("GetBucketPolicyStatus")], (_, call, bucket, _) =>
            AccessRequests.GetStatusAsync(call, bucket)
        ),
        Row(
            GetBucketOwnershipControls,
            "GET",
            Bucket,
            "ownershipControls",
            [On("GetBucketOwnershipControls")],
            Setting
        ),
        Row(
            PutBucketOwnershipControls,
            "PUT",
            Bucket,
            "ownershipControls",
            [On("PutBucketOwnershipControls")],
            Setting,
            headers: s_body
        ),
        Row(
            DeleteBucketOwnershipControls,
            "DELETE",
            Bucket,
            "ownershipControls",
            [On("PutBucketOwnershipControls")],
            Setting
        ),
        Row(GetPublicAccessBlock, "GET", Bucket, "publicAccessBlock", [On("GetBucketPublicAccessBlock")], Setting),
        Row(
            PutPublicAccessBlock,
            "PUT",
            Bucket,
            "publicAccessBlock",
            [On("PutBucketPublicAccessBlock")],
            Setting,
            headers: s_body
        ),
        Row(
            DeletePublicAccessBlock,
            "DELETE",
            Bucket,
            "publicAccessBlock",
            [On("PutBucketPublicAccessBlock")],
            Setting
        ),
        // Settings of a bucket
        Row(GetBucketLocation, "GET", Bucket, "location", [On("GetBucketLocation")], Unset),
        Row(GetBucketAccelerateConfiguration, "GET", Bucket, "accelerate", [On("GetAccelerateConfiguration")], Unset),
        Row(GetBucketRequestPayment, "GET", Bucket, "requestPayment", [On("GetBucketRequestPayment")], Unset),
        Row(GetBucketVersioning, "GET", Bucket, "versioning", [On("GetBucketVersioning")], Setting),
        Row(PutBucketVersioning, "PUT", Bucket, "versioning", [On("PutBucketVersioning")], Setting, headers: s_body),
        Row(
            GetObjectLockConfiguration,
            "GET",
            Bucket,
            "object-lock",
            [On("GetBucketObjectLockConfiguration")],
            Setting
        ),
        Row(
            PutObjectLockConfiguration,
            "PUT",
            Bucket,
            "object-lock",
            [On("PutBucketObjectLockConfiguration")],
            Setting,
            headers: s_body
        ),
        Row(GetBucketCors, "GET", Bucket, "cors", [On("GetBucketCORS")], Setting),
        Row(PutBucketCors, "PUT", Bucket, "cors", [On("PutBucketCORS")], Setting, headers: s_body),
        Row(DeleteBucketCors, "DELETE", Bucket, "cors", [On("PutBucketCORS")], Setting),
        Row(GetBucketEncryption, "GET", Bucket, "encryption", [On("GetEncryptionConfiguration")], Setting),
        Row(
            PutBucketEncryption,
            "PUT",
            Bucket,
            "encryption",
            [On("PutEncryptionConfiguration")],
            Setting,
            headers: s_body
        ),
        Row(DeleteBucketEncryption, "DELETE", Bucket, "encryption", [On("PutEncryptionConfiguration")], Setting),
        Row(GetBucketLifecycleConfiguration, "GET", Bucket, "lifecycle", [On("GetLifecycleConfiguration")], Setting),
        Row(
            PutBucketLifecycleConfiguration,
            "PUT",
            Bucket,
            "lifecycle",
            [On("PutLifecycleConfiguration")],
            Setting,
            headers: s_body + " x-amz-transition-default-minimum-object-size"
        ),
        Row(DeleteBucketLifecycle, "DELETE", Bucket, "lifecycle", [On("PutLifecycleConfiguration")], Setting),
        Row(GetBucketTagging, "GET", Bucket, "tagging", [On("GetBucketTagging")], Setting),
        Row(PutBucketTagging, "PUT", Bucket, "tagging", [On("PutBucketTagging")], Setting, headers: s_body),
        Row(DeleteBucketTagging, "DELETE", Bucket, "tagging", [On("PutBucketTagging")], Setting),
        Row(GetBucketWebsite, "GET", Bucket, "website", [On("GetBucketWebsite")], Setting),
        Row(PutBucketWebsite, "PUT", Bucket, "website", [On("PutBucketWebsite")], Setting, headers: s_body),
        Row(DeleteBucketWebsite, "DELETE", Bucket, "website", [On("DeleteBucketWebsite")], Setting),
        Row(
            ListBucketInventoryConfigurations,
            "GET",
            Bucket,
            "inventory",
            [On("GetInventoryConfiguration")],
            Inventories
        ),
        Row(
            GetBucketInventoryConfiguration,
            "GET",
            Bucket,
            "inventory id",
            [On("GetInventoryConfiguration")],
            Inventories
        ),
        Row(
            PutBucketInventoryConfiguration,
            "PUT",
            Bucket,
            "inventory id",
            [On("PutInventoryConfiguration")],
            Inventories,
            headers: s_body
        ),
        Row(
            DeleteBucketInventoryConfiguration,
            "DELETE",
            Bucket,
            "inventory id",
            [On("PutInventoryConfiguration")],
            Inventories
        ),
        Row(
            ListBucketIntelligentTieringConfigurations,
            "GET",
            Bucket,
            "intelligent-tiering",
            [On("GetIntelligentTieringConfiguration")],
            Archives
        ),
        Row(
            GetBucketIntelligentTieringConfiguration,
            "GET",
            Bucket,
            "intelligent-tiering id",
            [On("GetIntelligentTieringConfiguration")],
            Archives
        ),
        Row(
            PutBucketIntelligentTieringConfiguration,
            "PUT",
            Bucket,
            "intelligent-tiering id",
            [On("PutIntelligentTieringConfiguration")],
            Archives,
            headers: s_body
        ),
        Row(
            DeleteBucketIntelligentTieringConfiguration,
            "DELETE",
            Bucket,
            "intelligent-tiering id",
            [On("PutIntelligentTieringConfiguration")],
            Archives
        ),
        Row(GetBucketLogging, "GET", Bucket, "logging", [On("GetBucketLogging")], Logging),
        Row(PutBucketLogging, "PUT", Bucket, "logging", [On("PutBucketLogging")], Logging, headers: s_body),
        Row(
            GetBucketNotificationConfiguration,
            "GET",
            Bucket,
            "notification",
            [On("GetBucketNotification")],
            Notifications
        ),
        Row(
            PutBucketNotificationConfiguration,
            "PUT",
            Bucket,
            "notification",
            [On("PutBucketNotification")],
            Notifications,
            headers: s_body
        ),
        // Events show the names of objects, so whoever is denied a listing gets none.
        Row(
            ListenBucketNotification,
            "GET",
            Bucket,
            "events",
            [On("ListenBucketNotification"), Permission.ListBucket with { IsGivenUnlessDenied = true }],
            (h, call, bucket, _) => h.Listeners.HandleAsync(call, bucket),
            "prefix suffix ping"
        ) with
        {
            Optional = [Permission.GetObject],
        },
        Row(GetBucketReplication, "GET", Bucket, "replication", [On("GetReplicationConfiguration")], Replicas),
        Row(
            PutBucketReplication,
            "PUT",
            Bucket,
            "replication",
            [On("PutReplicationConfiguration")],
            Replicas,
            headers: s_body
        ),
        Row(DeleteBucketReplication, "DELETE", Bucket, "replication", [On("PutReplicationConfiguration")], Replicas),
        // Objects
        Row(
            GetObject,
            "GET",
            Key,
            "",
            [Permission.GetObject],
            ReadObject,
            $"{Overrides} versionId partNumber",
            Read
        ) with
        {
            JudgedBy = JudgedBy.Object,
            Optional = s_shown,
        },
        Row(
            HeadObject,
            "HEAD",
            Key,
            "",
            [Permission.GetObject],
            ReadObject,
            Overrides + " versionId partNumber",
            Read
        ) with
        {
            JudgedBy = JudgedBy.Object,
            Optional = s_shown,
        },
        Row(
            GetObjectAttributes,
            "GET",
            Key,
            "attributes",
            [Permission.GetObject, Permission.GetObjectAttributes],
            (h, call, bucket, key) => h.Objects.GetAttributesAsync(call, bucket, key),
            "versionId",
            "x-amz-object-attributes x-amz-max-parts x-amz-part-number-marker " + CustomerKey
        ) with
        {
            JudgedBy = JudgedBy.Object,
        },
        Row(
            PutObject,
            "PUT",
            Key,
            "",
            [Permission.PutObject, .. Need.OfNewObject, Need.OfCondition, s_replica],
            (h, call, _, _) => h.Put.ServeAsync(call),
            headers: $"{s_body} {Meta} {Write} {Traits} {Lists}"
        ) with
        {
            JudgedBy = JudgedBy.Handler,
            CreatesObject = true,
        },
        // A form becomes a PutObject before it is looked up here (FormRequests); this row gets what is no form.
        Row(PostObject, "POST", Bucket, "", [], (_, _, _, _) => throw FormRequests.NoForm()),
        Row(
            CopyObject,
            "PUT",
            Key,
            "x-amz-copy-source",
            [Permission.PutObject, .. Need.OfNewObject, Need.OfCondition, s_replica],
            (h, call, bucket, key) => h.Copies.HandleAsync(call, bucket, key),
            headers: $"{Copied} {Source} {Meta} {Write} {Traits} {Lists}"
        ) with
        {
            SourceNeeds = [Permission.GetObject, Need.OfCopiedTags],
            Facts = FactsOfCopy,
            CreatesObject = true,
        },
        Row(
            DeleteObject,
            "DELETE",
            Key,
            "",
            [Permission.DeleteObject, Need.OfCondition, Need.OfReplica(Permission.ReplicateDelete)],
            (h, call, bucket, key) => h.Objects.DeleteAsync(call, bucket, key),
            "versionId",
            $"If-Match x-amz-if-match-last-modified-time x-amz-if-match-size {Bypass}"
        ) with
        {
            Optional = [Permission.BypassGovernanceRetention],
        },
        Row(
            DeleteObjects,
            "POST",
            Bucket,
            "delete",
            [Permission.DeleteObject, Need.OfCondition],
            (h, call, bucket, _) => h.MultiDelete.HandleAsync(call, bucket),
            headers: $"{s_body} {Bypass}"
        ) with
        {
            JudgedBy = JudgedBy.EachKey,
            Optional = [Permission.BypassGovernanceRetention],
            UsesIndex = true,
        },
        // Lists, tags and locks of an object
        Row(
            GetObjectAcl,
            "GET",
            Key,
            "acl",
            [Permission.GetObjectAcl],
            (h, call, bucket, key) => h.Acls.GetAsync(call, bucket, key),
            "versionId"
        ) with
        {
            JudgedBy = JudgedBy.Object,
        },
        Row(
            PutObjectAcl,
            "PUT",
            Key,
            "acl",
            [Permission.PutObjectAcl, s_replica],
            (h, call, bucket, key) => h.Acls.PutAsync(call, bucket, key),
            "versionId",
            $"{s_body} {Lists}"
        ) with
        {
            JudgedBy = JudgedBy.Object,
        },
        Row(GetObjectTagging, "GET", Key, "tagging", [Permission.GetObjectTagging], Tags, "versionId") with
        {
            JudgedBy = JudgedBy.Object,
        },
        Row(
            PutObjectTagging,
            "PUT",
            Key,
            "tagging",
            [Permission.PutObjectTagging, Need.OfReplica(Permission.ReplicateTags)],
            Tags,
            "versionId",
            s_body
        ) with
        {
            JudgedBy = JudgedBy.Object,
            Facts = ObjectTags.FactsAsync,
        },
        Row(
            DeleteObjectTagging,
            "DELETE",
            Key,
            "tagging",
            [Permission.DeleteObjectTagging, Need.OfReplica(Permission.ReplicateTags)],
            Tags,
            "versionId"
        ) with
        {
            JudgedBy = JudgedBy.Object,
        },
        Row(GetObjectRetention, "GET", Key, "retention", [Permission.GetObjectRetention], Lock, "versionId") with
        {
            JudgedBy = JudgedBy.Object,
        },
        Row(
            PutObjectRetention,
            "PUT",
            Key,
            "retention",
            [Permission.PutObjectRetention, s_replica],
            Lock,
            "versionId",
            $"{s_body} {Bypass}"
        ) with
        {
            JudgedBy = JudgedBy.Object,
            Optional = [Permission.BypassGovernanceRetention],
            Facts = ObjectLock.FactsAsync,
        },
        Row(GetObjectLegalHold, "GET", Key, "legal-hold", [Permission.GetObjectLegalHold], Lock, "versionId") with
        {
            JudgedBy = JudgedBy.Object,
        },
        Row(
            PutObjectLegalHold,
            "PUT",
            Key,
            "legal-hold",
            [Permission.PutObjectLegalHold, s_replica],
            Lock,
            "versionId",
            s_body
        ) with
        {
            JudgedBy = JudgedBy.Object,
            Facts = ObjectLock.FactsAsync,
        },
        // Uploads in parts
        Row(
            CreateMultipartUpload,
            "POST",
            Key,
            "uploads",
            [Permission.PutObject, .. Need.OfNewObject, s_replica],
            (h, call, bucket, key) => h.Multipart.CreateAsync(call, bucket, key),
            headers: $"x-amz-checksum-algorithm x-amz-checksum-type {Meta} {Traits} {Lists}"
        ) with
        {
            CreatesObject = false,
        },
        Row(
            UploadPart,
            "PUT",
            Key,
            "uploadId",
            [Permission.PutObject],
            (h, call, bucket, key) => h.Multipart.PutPartAsync(call, bucket, key),
            "partNumber",
            $"{s_body} {Encrypted}"
        ) with
        {
            JudgedBy = JudgedBy.Upload,
            CreatesObject = false,
        },
        Row(
            UploadPartCopy,
            "PUT",
            Key,
            "uploadId x-amz-copy-source",
            [Permission.PutObject],
            (h, call, bucket, key) => h.Multipart.CopyPartAsync(call, bucket, key),
            "partNumber",
            $"x-amz-copy-source-range {Source} {CustomerKey}"
        ) with
        {
            JudgedBy = JudgedBy.Upload,
            SourceNeeds = [Permission.GetObject],
            Facts = FactsOfCopy,
            CreatesObject = false,
        },
        Row(
            CompleteMultipartUpload,
            "POST",
            Key,
            "uploadId",
            [Permission.PutObject, Need.OfCondition, s_replica],
            (h, call, bucket, key) => h.Multipart.CompleteAsync(call, bucket, key),
            headers: $"x-amz-checksum-type x-amz-mp-object-size {s_body} {Write} {Encrypted}"
        ) with
        {
            JudgedBy = JudgedBy.Upload,
            CreatesObject = true,
        },
        Row(
            AbortMultipartUpload,
            "DELETE",
            Key,
            "uploadId",
            [Permission.OfKey("AbortMultipartUpload", "WRITE")],
            (h, call, bucket, key) => h.Multipart.AbortAsync(call, bucket, key)
        ),
        Row(
            ListParts,
            "GET",
            Key,
            "uploadId",
            [Permission.OfKey("ListMultipartUploadParts", "WRITE")],
            (h, call, bucket, key) => h.Multipart.ListPartsAsync(call, bucket, key),
            "max-parts part-number-marker"
        ),
    ];

    private static readonly Dictionary<S3Action, ServedOperation> s_byAction = Served
        .DistinctBy(row => row.Action)
        .ToDictionary(row => row.Action);

    /// <summary>The row of an operation.</summary>
    internal static ServedOperation Of(S3Action action) => s_byAction[action];

    private static ServedOperation Row(
        S3Action action,
        string method,
        S3Scope scope,
        string selectors,
        Need[] needs,
        Handler serve,
        string parameters = "",
        string headers = ""
    ) =>
        new(action, method, scope, Split(selectors), needs, serve)
        {
            Parameters = Split(parameters),
            Headers = Split(headers),
            UsesIndex = scope == Key,
        };

    private static string[] Split(string text) => text.Split(' ', StringSplitOptions.RemoveEmptyEntries);

    private static Need On(string permission, string? acl = null) => new(Permission.OfBucket(permission, acl));

    private static Need KeptByOwner(string permission) =>
        new(Permission.OfBucket(permission) with { IsKeptByOwner = true });

    private static ValueTask<Dictionary<string, string>> FactsOfCopy(S3Call call) =>
        new(CopySource.FactsOf(call.Request));

    // Handlers that several rows share.
    private static Task ListOwnBuckets(OperationHandlers h, S3Call call, BucketRecord bucket, string key) =>
        h.Buckets.ListBucketsAsync(call);

    private static Task List(OperationHandlers h, S3Call call, BucketRecord bucket, string key) =>
        h.Lists.HandleAsync(call, bucket);

    private static Task Setting(OperationHandlers h, S3Call call, BucketRecord bucket, string key) =>
        h.Settings.HandleAsync(call, bucket);

    private static Task Archives(OperationHandlers h, S3Call call, BucketRecord bucket, string key) =>
        ArchiveRequests.AnswerAsync(call);

    private static Task Unset(OperationHandlers h, S3Call call, BucketRecord bucket, string key) =>
        h.Settings.AnswerUnsetAsync(call);

    private static Task ReadObject(OperationHandlers h, S3Call call, BucketRecord bucket, string key) =>
        h.Reads.HandleAsync(call, bucket, key);

    private static Task Tags(OperationHandlers h, S3Call call, BucketRecord bucket, string key) =>
        h.Objects.ServeTagsAsync(call, bucket, key);

    private static Task Lock(OperationHandlers h, S3Call call, BucketRecord bucket, string key) =>
        h.Objects.ServeLockAsync(call, bucket, key);

    private static async Task Inventories(OperationHandlers h, S3Call call, BucketRecord bucket, string key) =>
        await h.Inventories.TryHandleAsync(call, bucket);

    private static async Task Logging(OperationHandlers h, S3Call call, BucketRecord bucket, string key) =>
        await h.Logging.TryHandleAsync(call, bucket);

    private static async Task Notifications(OperationHandlers h, S3Call call, BucketRecord bucket, string key) =>
        await h.Notifications.TryHandleAsync(call, bucket);

    private static async Task Replicas(OperationHandlers h, S3Call call, BucketRecord bucket, string key) =>
        await h.Replication.TryHandleAsync(call, bucket);
}
