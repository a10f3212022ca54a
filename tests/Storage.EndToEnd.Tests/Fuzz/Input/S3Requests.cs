using System.Security.Cryptography;
using System.Text;
using Storage.Fuzz.Tests.Kit;

namespace Storage.Fuzz.Tests.Input;

/// <summary>S3 requests on one bucket. Each begins as a valid one, and gets extreme parameters, headers or a document
/// before it is signed.</summary>
internal sealed class S3Requests(Extremes random, S3Account account, string bucket)
{
    private const string Future = "2100-01-01T00:00:00Z";
    private const string Listing = "?prefix ?delimiter ?encoding-type";
    private const string Conditions = "!if-match !if-none-match";
    private const string Reading =
        $"?versionId ?partNumber ?response-content-type ?response-expires !range !if-range "
        + $"!if-modified-since !checksum-mode !customer {Conditions}";
    private const string Writing =
        "!meta-a !tagging !acl !grant-read !storage-class !server-side-encryption !customer !content-type !expires "
        + "!website-redirect-location !lock !object-lock-legal-hold !content-encoding !cache-control";
    private const string Copying = "copy-source !copy-source-if-match !copy-source-if-modified-since";

    // Method, what the path names, then: a parameter that selects the operation, ?an optional one, !an optional header.
    private static readonly string[] s_operations =
    [
        "GET service ?prefix ?max-buckets ?continuation-token",
        $"GET bucket {Listing} ?max-keys ?marker",
        $"GET bucket list-type {Listing} ?max-keys ?continuation-token ?start-after ?fetch-owner",
        $"GET bucket versions {Listing} ?max-keys ?key-marker ?version-id-marker",
        $"GET bucket uploads {Listing} ?max-uploads ?key-marker ?upload-id-marker",
        "HEAD bucket !expected-bucket-owner",
        "OPTIONS key !origin !access-control-request-method !access-control-request-headers",
        "POST bucket delete !bypass-governance-retention",
        $"PUT key {Writing} {Conditions}",
        $"PUT key {Writing}",
        $"PUT key {Copying} !metadata-directive !tagging-directive !checksum-algorithm {Writing}",
        $"GET key {Reading} !origin",
        $"HEAD key {Reading}",
        "GET key attributes object-attributes !max-parts !part-number-marker ?versionId",
        "DELETE key ?versionId !if-match !if-match-size !if-match-last-modified-time !bypass-governance-retention",
        $"POST key uploads !checksum-algorithm !checksum-type {Writing}",
        "PUT key uploadId partNumber",
        $"PUT key uploadId partNumber {Copying} !copy-source-range",
        "GET key uploadId ?max-parts ?part-number-marker",
        $"POST key uploadId !mp-object-size !checksum-type {Conditions}",
        "DELETE key uploadId",
    ];

    private readonly Documents _documents = new(random);
    private readonly S3Bodies _bodies = new(random, account);
    private readonly string _oddKey = random.Text(1100) + random.Pick("", "/", "//a");
    private readonly Dictionary<string, string> _learned = [];

    /// <summary>Valid requests that make the bucket, an object and an upload.</summary>
    public IEnumerable<HttpCall> Beginning()
    {
        var create = new HttpCall(account.Port, "PUT", $"/{bucket}");
        create.With("x-amz-object-ownership", "ObjectWriter");
        yield return account
            .Signer()
            .Sign(random.OneIn(2) ? create.With("x-amz-bucket-object-lock-enabled", "true") : create);
        yield return account
            .Signer()
            .Sign(new HttpCall(account.Port, "PUT", $"/{bucket}/a") { Body = random.Bytes(100) });
        yield return account
            .Signer()
            .Sign(new HttpCall(account.Port, "POST", $"/{bucket}/a") { Query = { ("uploads", "") } });
    }

    /// <summary>Takes ids and tokens from an answer, for later requests.</summary>
    public void Learn(HttpAnswer answer)
    {
        Note("uploadId", "<Key>a</Key><UploadId>([^<]+)");
        Note("versionId", "x-amz-version-id: (\\S+)");
        Note("continuation-token", "ContinuationToken>([^<]+)");
        Note("etag", "(?i)\netag: (\\S+)");

        void Note(string name, string pattern) =>
            _learned[name] = answer.Find(pattern) ?? _learned.GetValueOrDefault(name, "1");
    }

    public HttpCall Next()
    {
        if (random.OneIn(12))
        {
            return _bodies.Form(bucket, random.Mostly("a"));
        }

        string[] words = (random.OneIn(3) ? Setting() : random.Pick(s_operations)).Split(' ');
        string key = string.Join(
            '/',
            (random.OneIn(5) ? _oddKey : random.Word("a a a b/c")).Split('/').Select(Uri.EscapeDataString)
        );
        string name = random.OneIn(60) ? Uri.EscapeDataString(random.Text(100)) : bucket;
        var call = new HttpCall(
            account.Port,
            words[0],
            words[1] switch
            {
                "service" => "/",
                "bucket" => $"/{name}",
                _ => $"/{name}/{key}",
            }
        );
        foreach (
            string word in words[2..].Where(word => word[0] is not ('?' or '!') || random.OneIn(word[0] == '?' ? 3 : 6))
        )
        {
            Add(call, word);
        }

        string selector = call.Query.Count > 0 ? call.Query[0].Name : "";
        if (call.Method is "PUT" or "POST" && DocumentOf(selector, call.Method) is { } document)
        {
            call.Body = document;
#pragma warning disable CA5351 // the protocol's checksum
            call.With("content-md5", Convert.ToBase64String(MD5.HashData(document)));
#pragma warning restore CA5351
        }
        else if (call.Method == "PUT" && !call.Headers.ContainsKey("x-amz-copy-source"))
        {
            return _bodies.Upload(call);
        }

        return random.Next(20) switch
        {
            0 => call,
            1 => account.Signer().Presign(call, random.Mostly("60", 2)),
            2 => account
                .Signer()
                .Sign(call)
                .With(
                    random.Word("authorization x-amz-date x-amz-content-sha256"),
                    random.Value(call.Headers["authorization"])
                ),
            3 when call.Query.Count == 0 => call.With("authorization", $"AWS {account.AccessKey}:{random.Text(50)}")
                .With("date", random.Time()),
            _ => account.Signer().Sign(call),
        };
    }

    private string Setting() =>
        random.Word("PUT PUT PUT PUT GET GET DELETE")
        + (
            random.OneIn(4)
                ? $" key {random.Word("acl tagging retention legal-hold")} ?versionId"
                : " bucket "
                    + random.Pick(
                        "acl",
                        "cors",
                        "encryption",
                        "lifecycle",
                        "lifecycle",
                        "inventory id",
                        "logging",
                        "notification",
                        "ownershipControls",
                        "policy",
                        "policy",
                        "replication",
                        "tagging",
                        "versioning",
                        "website",
                        "object-lock",
                        "publicAccessBlock"
                    )
        );

    private void Add(HttpCall call, string word)
    {
        string name = word.TrimStart('?', '!');
        if (name == "customer")
        {
            const string Prefix = "x-amz-server-side-encryption-customer-";
            byte[] key = new byte[random.OneIn(4) ? random.Length(100) : 32];
            call.With(Prefix + "algorithm", random.Mostly("AES256"))
                .With(Prefix + "key", random.Mostly(Convert.ToBase64String(key)));
#pragma warning disable CA5351 // the protocol's checksum
            call.With(Prefix + "key-md5", Convert.ToBase64String(MD5.HashData(key)));
#pragma warning restore CA5351
        }
        else if (name == "lock")
        {
            call.With("x-amz-object-lock-mode", random.Mostly("GOVERNANCE"))
                .With("x-amz-object-lock-retain-until-date", random.Mostly(Future, 2));
        }
        else if (word[0] == '!' || name is "copy-source" or "object-attributes")
        {
            bool isOfHttp =
                name.Split('-')[0] is "range" or "content" or "expires" or "cache" or "origin" or "access"
                || name is "if-match" or "if-none-match" or "if-range" or "if-modified-since";
            call.With(isOfHttp ? name : $"x-amz-{name}", random.Mostly(UsualValueOf(name), 3));
        }
        else
        {
            call.Query.Add((name, random.Mostly(UsualValueOf(name), word[0] == '?' ? 2 : 10)));
        }
    }

    private string UsualValueOf(string name) =>
        name switch
        {
            "uploadId" or "versionId" or "continuation-token" => _learned[name],
            "upload-id-marker" => _learned["uploadId"],
            "version-id-marker" => _learned["versionId"],
            "if-match" or "if-none-match" or "if-range" or "copy-source-if-match" => random.Pick("*", _learned["etag"]),
            "range" or "copy-source-range" =>
                $"bytes={random.Pick("0", "", random.NumberText())}-{random.Pick("9", "", random.NumberText())}",
            "copy-source" => $"{bucket}/a{random.Pick("", "", $"?versionId={random.Mostly(_learned["versionId"])}")}",
            "list-type" => "2",
            "delimiter" or "website-redirect-location" => "/",
            "encoding-type" => "url",
            "tagging" => random.OneIn(2) ? "" : $"{random.Mostly("a")}={random.Mostly("b")}",
            "acl" => random.Pick("", "public-read"),
            "grant-read" => $"id={random.Mostly(account.Id)}",
            "expected-bucket-owner" => account.Id,
            "storage-class" => "STANDARD",
            "server-side-encryption" => random.Word("AES256 aws:kms"),
            "object-lock-legal-hold" => "ON",
            "metadata-directive" or "tagging-directive" => "REPLACE",
            "checksum-algorithm" => random.Word("CRC32 CRC64NVME SHA256"),
            "checksum-type" => random.Word("COMPOSITE FULL_OBJECT"),
            "checksum-mode" => "ENABLED",
            "object-attributes" => "ETag,ObjectParts,Checksum,ObjectSize",
            "access-control-request-method" => "GET",
            "fetch-owner" or "bypass-governance-retention" => "true",
            _ when name.EndsWith("since", StringComparison.Ordinal)
                    || name.EndsWith("expires", StringComparison.Ordinal)
                    || name.EndsWith("time", StringComparison.Ordinal) => "Fri, 01 Jan 2100 00:00:00 GMT",
            _ when name.StartsWith("max-", StringComparison.Ordinal)
                    || name.StartsWith("part", StringComparison.Ordinal)
                    || name.EndsWith("size", StringComparison.Ordinal) => "1",
            _ => "a",
        };

    private byte[]? DocumentOf(string selector, string method)
    {
        if (selector == "policy")
        {
            string members = $$"""
                "Principal":{"AWS":["*"]},"Action":["s3:*"],
                "Resource":["arn:aws:s3:::{{bucket}}","arn:aws:s3:::{{bucket}}/*"]
                """;
            return Encoding.UTF8.GetBytes(_documents.Spoil(S3Account.Policy(random, members)));
        }

        const string Tag = "Tag(Key=a Value=b)";
        string filter = random.Pick("Prefix=a", $"And(Prefix=a {Tag})");
        string? notation = selector switch
        {
            "uploadId" when method == "POST" => $"CompleteMultipartUpload(Part(PartNumber=1 ETag={_learned["etag"]}))",
            "delete" => $"Delete(Quiet=false Object(Key=b/c) Object(Key=a VersionId={_learned["versionId"]}))",
            "acl" => $"AccessControlPolicy(Owner(ID={account.Id}) "
                + $"AccessControlList(Grant(Grantee(ID={account.Id}) Permission=FULL_CONTROL)))",
            "tagging" => $"Tagging(TagSet({Tag}))",
            "retention" => $"Retention(Mode=GOVERNANCE RetainUntilDate={Future})",
            "legal-hold" => "LegalHold(Status=ON)",
            "cors" => "CORSConfiguration(CORSRule(ID=a AllowedHeader=* AllowedMethod=GET AllowedOrigin=* "
                + "ExposeHeader=a MaxAgeSeconds=1))",
            "encryption" =>
                "ServerSideEncryptionConfiguration(Rule(ApplyServerSideEncryptionByDefault(SSEAlgorithm=AES256) "
                    + "BucketKeyEnabled=false))",
            "lifecycle" => "LifecycleConfiguration(Rule(ID=a Status=Enabled "
                + $"Filter({random.Pick(filter, "ObjectSizeGreaterThan=1")}) "
                + random.Pick(
                    "Expiration(Days=1)",
                    $"Expiration(Date={Future})",
                    "AbortIncompleteMultipartUpload(DaysAfterInitiation=1)",
                    "NoncurrentVersionExpiration(NoncurrentDays=1 NewerNoncurrentVersions=1)"
                )
                + "))",
            "inventory" =>
                "InventoryConfiguration(Id=a IsEnabled=true IncludedObjectVersions=All Schedule(Frequency=Daily) "
                    + "OptionalFields(Field=Size) "
                    + $"Destination(S3BucketDestination(Bucket=arn:aws:s3:::{bucket} Format=CSV Prefix=a)))",
            "logging" => $"BucketLoggingStatus(LoggingEnabled(TargetBucket={bucket} TargetPrefix=a))",
            "notification" =>
                $"NotificationConfiguration(TopicConfiguration(Id=a Topic=arn:aws:sns:us-east-1:{account.Id}:a "
                    + "Event=s3:ObjectCreated:* Filter(S3Key(FilterRule(Name=prefix Value=a)))))",
            "ownershipControls" => "OwnershipControls(Rule(ObjectOwnership=BucketOwnerPreferred))",
            "replication" => $"ReplicationConfiguration(Role=a Rule(ID=a Priority=1 Status=Enabled Filter({filter}) "
                + "DeleteMarkerReplication(Status=Disabled) Destination(Bucket=arn:aws:s3:::bucket-1)))",
            "versioning" => $"VersioningConfiguration(Status={random.Word("Enabled Enabled Suspended")})",
            "website" => "WebsiteConfiguration(IndexDocument(Suffix=a) ErrorDocument(Key=a) RoutingRules(RoutingRule("
                + "Condition(HttpErrorCodeReturnedEquals=404) Redirect(HttpRedirectCode=301 ReplaceKeyWith=a))))",
            "object-lock" => "ObjectLockConfiguration(ObjectLockEnabled=Enabled "
                + $"Rule(DefaultRetention(Mode=GOVERNANCE {random.Word("Days Years")}=1)))",
            "publicAccessBlock" => "PublicAccessBlockConfiguration(BlockPublicAcls=false BlockPublicPolicy=false)",
            _ => null,
        };
        return notation is null ? null : _documents.Spoil(Documents.Xml(notation));
    }
}
