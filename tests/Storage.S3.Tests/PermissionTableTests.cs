using System.Globalization;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.S3.Protocol;
using Storage.S3.Tests.Kit;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>Each request is allowed with exactly its permissions, and refused if any one of them is missing or denied.
/// The permissions are written down here from AWS's references, not taken from the gateway's table.</summary>
public sealed class PermissionTableTests
{
    // OPERATION | METHOD TARGET | HEADERS | BODY | PERMISSIONS | the error that an allowed request gets, if any.
    // A permission is on the request's own bucket or object, or on KEY where it is written NAME@KEY.
    // The bucket has the objects k, tagged and locked (GOVERNANCE), and an upload of one part to the key up.
    private const string Requests = """
        ListBuckets | GET / | | | ListAllMyBuckets
        CreateBucket | PUT /$B-new | | | CreateBucket
        CreateBucket | PUT /$B-new | x-amz-acl: private | | CreateBucket
        CreateBucket | PUT /$B-new | x-amz-acl: public-read | | CreateBucket PutBucketAcl
        CreateBucket | PUT /$B-new | x-amz-grant-read: id=third | | CreateBucket PutBucketAcl
        CreateBucket | PUT /$B-new | x-amz-object-ownership: ObjectWriter | | CreateBucket PutBucketOwnershipControls
        CreateBucket | PUT /$B-new | $LOCKS | | CreateBucket PutBucketObjectLockConfiguration PutBucketVersioning
        CreateBucket | PUT /$B-new | | tagged | CreateBucket TagResource
        HeadBucket | HEAD /$B | | | ListBucket
        DeleteBucket | DELETE /$B | | | DeleteBucket | BucketNotEmpty
        ListObjects | GET /$B | | | ListBucket
        ListObjectsV2 | GET /$B?list-type=2 | | | ListBucket
        ListObjectVersions | GET /$B?versions | | | ListBucketVersions
        ListMultipartUploads | GET /$B?uploads | | | ListBucketMultipartUploads
        GetBucketAcl | GET /$B?acl | | | GetBucketAcl
        PutBucketAcl | PUT /$B?acl | x-amz-acl: private | | PutBucketAcl
        GetBucketPolicy | GET /$B?policy | | | GetBucketPolicy | NoSuchBucketPolicy
        PutBucketPolicy | PUT /$B?policy | | policy | PutBucketPolicy
        DeleteBucketPolicy | DELETE /$B?policy | | | DeleteBucketPolicy
        GetBucketPolicyStatus | GET /$B?policyStatus | | | GetBucketPolicyStatus
        GetBucketOwnershipControls | GET /$B?ownershipControls | | | GetBucketOwnershipControls | NotFound
        PutBucketOwnershipControls | PUT /$B?ownershipControls | | ownership | PutBucketOwnershipControls
        DeleteBucketOwnershipControls | DELETE /$B?ownershipControls | | | PutBucketOwnershipControls
        GetPublicAccessBlock | GET /$B?publicAccessBlock | | | GetBucketPublicAccessBlock | NoSuchPublicAccessBlock
        PutPublicAccessBlock | PUT /$B?publicAccessBlock | | block | PutBucketPublicAccessBlock
        DeletePublicAccessBlock | DELETE /$B?publicAccessBlock | | | PutBucketPublicAccessBlock
        GetBucketLocation | GET /$B?location | | | GetBucketLocation
        GetBucketAccelerateConfiguration | GET /$B?accelerate | | | GetAccelerateConfiguration
        GetBucketRequestPayment | GET /$B?requestPayment | | | GetBucketRequestPayment
        GetBucketVersioning | GET /$B?versioning | | | GetBucketVersioning
        PutBucketVersioning | PUT /$B?versioning | | versioning | PutBucketVersioning
        GetObjectLockConfiguration | GET /$B?object-lock | | | GetBucketObjectLockConfiguration
        PutObjectLockConfiguration | PUT /$B?object-lock | | locks | PutBucketObjectLockConfiguration
        GetBucketCors | GET /$B?cors | | | GetBucketCORS | NoSuchCORS
        PutBucketCors | PUT /$B?cors | | cors | PutBucketCORS
        DeleteBucketCors | DELETE /$B?cors | | | PutBucketCORS
        GetBucketEncryption | GET /$B?encryption | | | GetEncryptionConfiguration | NotFound
        PutBucketEncryption | PUT /$B?encryption | | other | PutEncryptionConfiguration | MalformedXML
        DeleteBucketEncryption | DELETE /$B?encryption | | | PutEncryptionConfiguration
        GetBucketLifecycleConfiguration | GET /$B?lifecycle | | | GetLifecycleConfiguration | NoSuchLifecycle
        PutBucketLifecycleConfiguration | PUT /$B?lifecycle | | other | PutLifecycleConfiguration | MalformedXML
        DeleteBucketLifecycle | DELETE /$B?lifecycle | | | PutLifecycleConfiguration
        GetBucketTagging | GET /$B?tagging | | | GetBucketTagging | NoSuchTagSet
        PutBucketTagging | PUT /$B?tagging | | tags | PutBucketTagging
        DeleteBucketTagging | DELETE /$B?tagging | | | PutBucketTagging
        GetBucketWebsite | GET /$B?website | | | GetBucketWebsite | NoSuchWebsite
        PutBucketWebsite | PUT /$B?website | | other | PutBucketWebsite | MalformedXML
        DeleteBucketWebsite | DELETE /$B?website | | | DeleteBucketWebsite
        ListBucketInventoryConfigurations | GET /$B?inventory | | | GetInventoryConfiguration
        GetBucketInventoryConfiguration | GET /$B?inventory&id=a | | | GetInventoryConfiguration | NoSuch
        PutBucketInventoryConfiguration | PUT /$B?inventory&id=a | | other | PutInventoryConfiguration | MalformedXML
        DeleteBucketInventoryConfiguration | DELETE /$B?inventory&id=a | | | PutInventoryConfiguration | NoSuch
        ListBucketIntelligentTieringConfigurations | GET /$B?intelligent-tiering | | | Get$TIERING
        GetBucketIntelligentTieringConfiguration | GET /$B?intelligent-tiering&id=a | | | Get$TIERING | NoSuch
        PutBucketIntelligentTieringConfiguration | PUT /$B?intelligent-tiering&id=a | | other | Put$TIERING | NotImpl
        DeleteBucketIntelligentTieringConfiguration | DELETE /$B?intelligent-tiering&id=a | | | Put$TIERING | NoSuch
        GetBucketLogging | GET /$B?logging | | | GetBucketLogging
        PutBucketLogging | PUT /$B?logging | | logging | PutBucketLogging
        GetBucketNotificationConfiguration | GET /$B?notification | | | GetBucketNotification
        ListenBucketNotification | GET /$B?events=none | | | ListenBucketNotification | InvalidArgument
        PutBucketNotificationConfiguration | PUT /$B?notification | | notification | PutBucketNotification
        GetBucketReplication | GET /$B?replication | | | GetReplicationConfiguration | NotFound
        PutBucketReplication | PUT /$B?replication | | other | PutReplicationConfiguration | MalformedXML
        DeleteBucketReplication | DELETE /$B?replication | | | PutReplicationConfiguration
        GetObject | GET /$B/k | | | GetObject
        GetObject | GET /$B/k?versionId=$V | | | GetObjectVersion
        HeadObject | HEAD /$B/k | | | GetObject
        HeadObject | HEAD /$B/k?versionId=$V | | | GetObjectVersion
        GetObjectAttributes | GET /$B/k?attributes | $ETAG | | GetObject GetObjectAttributes
        GetObjectAttributes | GET /$B/k?attributes&versionId=$V | $ETAG | | GetObjectVersion GetObjectVersionAttributes
        PutObject | PUT /$B/n | | text | PutObject
        PutObject | PUT /$B/n | x-amz-acl: private | text | PutObject
        PutObject | PUT /$B/n | x-amz-acl: bucket-owner-full-control | text | PutObject
        PutObject | PUT /$B/n | x-amz-grant-full-control: id=tester | text | PutObject
        PutObject | PUT /$B/n | x-amz-acl: public-read | text | PutObject PutObjectAcl
        PutObject | PUT /$B/n?x-amz-acl=public-read | | text | PutObject PutObjectAcl
        PutObject | PUT /$B/n | x-amz-grant-read: id=third | text | PutObject PutObjectAcl
        PutObject | PUT /$B/n | x-amz-grant-write: id=third | text | PutObject PutObjectAcl
        PutObject | PUT /$B/n | x-amz-grant-read-acp: id=third | text | PutObject PutObjectAcl
        PutObject | PUT /$B/n | x-amz-grant-write-acp: id=third | text | PutObject PutObjectAcl
        PutObject | PUT /$B/n | x-amz-grant-full-control: id=tester,id=third | text | PutObject PutObjectAcl
        PutObject | PUT /$B/n | x-amz-tagging: a=b | text | PutObject PutObjectTagging
        PutObject | PUT /$B/n | $RETAIN | text | PutObject PutObjectRetention
        PutObject | PUT /$B/n | $HOLD | text | PutObject PutObjectLegalHold
        PutObject | PUT /$B/n | x-amz-server-side-encryption: AES256; x-amz-storage-class: STANDARD | text | PutObject
        PutObject | PUT /$B/n | If-None-Match: * | text | PutObject
        PutObject | PUT /$B/k | If-Match: $E | text | PutObject GetObject
        PutObject | PUT /$B/n | $REPLICA | text | PutObject ReplicateObject
        CopyObject | PUT /$B/n | $FROM/k | | PutObject GetObject@k
        CopyObject | PUT /$B/n | $FROM/k?versionId=$V | | PutObject GetObjectVersion@k
        CopyObject | PUT /$B/n | $FROM/k; x-amz-acl: public-read | | PutObject PutObjectAcl GetObject@k
        CopyObject | PUT /$B/n | $FROM/k; $RETAIN; $HOLD | | PutObject PutObjectRetention PutObjectLegalHold GetObject@k
        CopyObject | PUT /$B/n | $FROM/k; $REPLACE; x-amz-tagging: a=b | | PutObject PutObjectTagging GetObject@k
        CopyObject | PUT /$B/n | $FROM/tagged | | PutObject PutObjectTagging GetObject@tagged GetObjectTagging@tagged
        CopyObject | PUT /$B/n | $FROM/tagged; $REPLACE | | PutObject GetObject@tagged
        CopyObject | PUT /$B/k | $FROM/locked; If-Match: $E | | PutObject GetObject GetObject@locked
        DeleteObject | DELETE /$B/k | | | DeleteObject
        DeleteObject | DELETE /$B/k | If-Match: * | | DeleteObject
        DeleteObject | DELETE /$B/k | If-Match: $E | | DeleteObject GetObject
        DeleteObject | DELETE /$B/k | $REPLICA | | DeleteObject ReplicateDelete
        DeleteObject | DELETE /$B/k?versionId=$V | | | DeleteObjectVersion
        DeleteObject | DELETE /$B/locked?versionId=$L | $BYPASS | | DeleteObjectVersion BypassGovernanceRetention
        DeleteObjects | POST /$B?delete | | keys | DeleteObject@k
        DeleteObjects | POST /$B?delete | | matching | DeleteObject@k GetObject@k
        DeleteObjects | POST /$B?delete | | versions | DeleteObjectVersion@k
        DeleteObjects | POST /$B?delete | $BYPASS | locked | DeleteObjectVersion@locked BypassGovernanceRetention@locked
        GetObjectAcl | GET /$B/k?acl | | | GetObjectAcl
        GetObjectAcl | GET /$B/k?acl&versionId=$V | | | GetObjectVersionAcl
        PutObjectAcl | PUT /$B/k?acl | x-amz-acl: private | | PutObjectAcl
        PutObjectAcl | PUT /$B/k?acl&versionId=$V | x-amz-acl: private | | PutObjectVersionAcl
        GetObjectTagging | GET /$B/k?tagging | | | GetObjectTagging
        GetObjectTagging | GET /$B/k?tagging&versionId=$V | | | GetObjectVersionTagging
        PutObjectTagging | PUT /$B/k?tagging | | tags | PutObjectTagging
        PutObjectTagging | PUT /$B/k?tagging | $REPLICA | tags | PutObjectTagging ReplicateTags
        PutObjectTagging | PUT /$B/k?tagging&versionId=$V | | tags | PutObjectVersionTagging
        DeleteObjectTagging | DELETE /$B/k?tagging | | | DeleteObjectTagging
        DeleteObjectTagging | DELETE /$B/k?tagging&versionId=$V | | | DeleteObjectVersionTagging
        GetObjectRetention | GET /$B/locked?retention&versionId=$L | | | GetObjectRetention
        PutObjectRetention | PUT /$B/k?retention | | retention | PutObjectRetention
        PutObjectRetention | PUT /$B/locked?retention | $BYPASS | release | PutObjectRetention BypassGovernanceRetention
        GetObjectLegalHold | GET /$B/k?legal-hold | | | GetObjectLegalHold | NoSuchObjectLock
        PutObjectLegalHold | PUT /$B/k?legal-hold&versionId=$V | | hold | PutObjectLegalHold
        CreateMultipartUpload | POST /$B/n?uploads | | | PutObject
        CreateMultipartUpload | POST /$B/n?uploads | x-amz-acl: public-read | | PutObject PutObjectAcl
        CreateMultipartUpload | POST /$B/n?uploads | x-amz-tagging: a=b | | PutObject PutObjectTagging
        CreateMultipartUpload | POST /$B/n?uploads | $RETAIN; $HOLD | | PutObject PutObjectRetention PutObjectLegalHold
        UploadPart | PUT /$B/up?uploadId=$U&partNumber=2 | | text | PutObject
        UploadPartCopy | PUT /$B/up?uploadId=$U&partNumber=2 | $FROM/tagged | | PutObject GetObject@tagged
        UploadPartCopy | PUT /$B/up?uploadId=$U&partNumber=2 | $FROM/k?versionId=$V | | PutObject GetObjectVersion@k
        CompleteMultipartUpload | POST /$B/up?uploadId=$U | | parts | PutObject
        CompleteMultipartUpload | POST /$B/up?uploadId=$U | If-Match: $E | parts | PutObject GetObject | NoSuchKey
        AbortMultipartUpload | DELETE /$B/up?uploadId=$U | | | AbortMultipartUpload
        ListParts | GET /$B/up?uploadId=$U | | | ListMultipartUploadParts
        PostObject | POST /$B | form | | PutObject@n
        PostObject | POST /$B | form; acl: public-read | | PutObject@n PutObjectAcl@n
        PostObject | POST /$B | form; x-amz-tagging: a=b | | PutObject@n PutObjectTagging@n
        PostObject | POST /$B | form; $RETAIN; $HOLD | | PutObject@n PutObjectRetention@n PutObjectLegalHold@n
        """;

    private const string Everything = """{"Effect":"Allow","Action":"s3:*","Resource":"*"}""";
    private const string ETag = "9a0364b9e99bb480dd25e1f0284c8555"; // of "content"

    private static readonly string s_until = DateTime
        .UtcNow.AddDays(1)
        .ToString("yyyy-MM-dd'T'HH:mm:ss'Z'", CultureInfo.InvariantCulture);

    // Longer names stand before those that they begin with.
    private static readonly (string Name, string Text)[] s_words =
    [
        ("$LOCKS", "x-amz-bucket-object-lock-enabled: true"),
        ("$TIERING", "IntelligentTieringConfiguration"),
        ("$ETAG", "x-amz-object-attributes: ETag"),
        ("$RETAIN", $"x-amz-object-lock-mode: GOVERNANCE; x-amz-object-lock-retain-until-date: {s_until}"),
        ("$HOLD", "x-amz-object-lock-legal-hold: ON"),
        ("$REPLICA", "x-amz-replication-status: REPLICA"),
        ("$REPLACE", "x-amz-tagging-directive: REPLACE"),
        ("$BYPASS", "x-amz-bypass-governance-retention: true"),
        ("$FROM", "x-amz-copy-source: $B"),
        ("$E", ETag),
    ];

    private static readonly Dictionary<string, string> s_bodies = new()
    {
        [""] = "",
        ["text"] = "content",
        ["other"] = "<Other/>",
        ["policy"] = """{"Statement":{"Effect":"Deny","Principal":{"AWS":"third"},"Action":"*","Resource":"*"}}""",
        ["ownership"] = Xml("OwnershipControls Rule ObjectOwnership", "ObjectWriter"),
        ["block"] = Xml("PublicAccessBlockConfiguration BlockPublicAcls", "true"),
        ["versioning"] = Xml("VersioningConfiguration Status", "Enabled"),
        ["locks"] = Xml("ObjectLockConfiguration ObjectLockEnabled", "Enabled"),
        ["cors"] = Xml("CORSConfiguration CORSRule", Xml("AllowedMethod", "GET") + Xml("AllowedOrigin", "*")),
        ["tags"] = Xml("Tagging TagSet Tag", Xml("Key", "a") + Xml("Value", "b")),
        ["tagged"] = Xml("CreateBucketConfiguration Tags Tag", Xml("Key", "a") + Xml("Value", "b")),
        ["logging"] = "<BucketLoggingStatus/>",
        ["notification"] = "<NotificationConfiguration/>",
        ["keys"] = Xml("Delete Object Key", "k"),
        ["matching"] = Xml("Delete Object", Xml("Key", "k") + Xml("ETag", ETag)),
        ["versions"] = Xml("Delete Object", Xml("Key", "k") + Xml("VersionId", "$V")),
        ["locked"] = Xml("Delete Object", Xml("Key", "locked") + Xml("VersionId", "$L")),
        ["retention"] = Xml("Retention", Xml("Mode", "COMPLIANCE") + Xml("RetainUntilDate", s_until)),
        ["release"] = "<Retention/>",
        ["hold"] = Xml("LegalHold Status", "ON"),
        ["parts"] = Xml("CompleteMultipartUpload Part", Xml("PartNumber", "1") + Xml("ETag", ETag)),
    };

    private static IEnumerable<string[]> Rows =>
        Requests.Split('\n').Select(line => line.Split('|', StringSplitOptions.TrimEntries));

    [Fact]
    public void EveryOperationIsWrittenDownAndHasARow()
    {
        Assert.Equal(Enum.GetNames<S3Action>().Order(), Rows.Select(row => row[0]).Distinct().Order());
        Assert.All(Enum.GetValues<S3Action>(), action => Assert.Equal(action, OperationTable.Of(action).Action));
    }

    [Theory]
    [InlineData("user")]
    [InlineData("group")]
    [InlineData("role")]
    [InlineData("session")]
    [InlineData("bucket, for a user of its owner")]
    [InlineData("bucket, for another account")]
    public async Task ARequestNeedsExactlyItsPermissionsInThePolicyOfA(string kind)
    {
        Account account = await Account.CreateAsync(kind);
        var wrong = new List<string>();
        foreach ((int number, string[] row) in Rows.Index().Where(row => account.CanBeGiven(row.Item[0])))
        {
            Func<string, string> fill = await PrepareAsync(account.Owner, $"bucket{number}", row);
            string own = fill(row[1]).Split(' ')[1].Split('?')[0][1..];
            (string Action, string Resource)[] needs =
            [
                .. fill(row[4])
                    .Split(' ')
                    .Select(need => need.Split('@'))
                    .Select(need =>
                        (
                            "s3:" + need[0],
                            "arn:aws:s3:::"
                                + (
                                    need.Length > 1 ? fill("$B/") + need[1]
                                    : own.Length > 0 ? own
                                    : "*"
                                )
                        )
                    ),
            ];

            // Refusals come first: they change nothing.
            foreach ((string action, string resource) in needs)
            {
                await ExpectAsync(
                    false,
                    "without " + action,
                    $$"""{"Effect":"Allow","NotAction":"{{action}}","Resource":"*"}""",
                    $$"""{"Effect":"Allow","Action":"{{action}}","NotResource":"{{resource}}"}"""
                );
                await ExpectAsync(
                    false,
                    "against a Deny of " + action,
                    Everything,
                    Statement("Deny", action, resource)
                );
            }

            await ExpectAsync(
                true,
                "with its permissions",
                [.. needs.Select(need => Statement("Allow", need.Action, need.Resource))]
            );

            async Task ExpectAsync(bool allowed, string how, params string[] statements)
            {
                WireAnswer answer = await SendAsync(await account.GiveAsync(fill("$B"), statements), row, fill);
                string code = answer.Text.Contains("<Code>", StringComparison.Ordinal)
                    ? RawClient.Find(answer, "Code")
                    : "";
                bool isServed =
                    (answer.Status < 300 && code.Length == 0)
                    || (row.Length > 5 && code.Contains(row[5], StringComparison.Ordinal));
                if (allowed ? !isServed : answer.Status != 403 && code != "AccessDenied")
                {
                    wrong.Add($"{row[1]} {row[2]}, {how}: {answer.Status} {code}");
                }
            }
        }

        Assert.True(wrong.Count == 0, string.Join('\n', wrong));
    }

    private static string Statement(string effect, string action, string resource) =>
        $$"""{"Effect":"{{effect}}","Action":"{{action}}","Resource":"{{resource}}"}""";

    private static string Xml(string path, string text) =>
        path.Split(' ').AsEnumerable().Reverse().Aggregate(text, (inner, name) => $"<{name}>{inner}</{name}>");

    private static string Fill(string text, IEnumerable<(string Name, string Text)> words) =>
        words.Aggregate(text, (done, word) => done.Replace(word.Name, word.Text, StringComparison.Ordinal));

    private static string[] Headers(string text) =>
        text.Split(';', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);

    private static Task<WireAnswer> SendAsync(RawClient client, string[] row, Func<string, string> fill) =>
        Headers(fill(row[2])) is ["form", .. var fields]
            ? BrowserForm.PostAsync(client, fill("$B"), ["key: n", .. fields])
            : client.SendAsync(fill(row[1]), fill(s_bodies[row[3]]), Headers(fill(row[2])));

    // Makes a request's bucket with as much as the request names, and returns what fills in its variables.
    private static async Task<Func<string, string>> PrepareAsync(RawClient owner, string bucket, string[] row)
    {
        List<(string, string)> words = [.. s_words, ("$B", bucket)];
        string named = string.Join(' ', row) + s_bodies[row[3]];
        await owner.DoAsync($"PUT /{bucket}", "", Fill("$LOCKS", words));
        words.Add(("$V", (await owner.DoAsync($"PUT /{bucket}/k", "content")).Header("x-amz-version-id")));
        if (named.Contains("tagged", StringComparison.Ordinal))
        {
            await owner.DoAsync($"PUT /{bucket}/tagged", "content", "x-amz-tagging: a=b");
        }

        if (named.Contains("locked", StringComparison.Ordinal))
        {
            WireAnswer made = await owner.DoAsync($"PUT /{bucket}/locked", "content", Headers(Fill("$RETAIN", words)));
            words.Add(("$L", made.Header("x-amz-version-id")));
        }

        if (named.Contains("$U", StringComparison.Ordinal))
        {
            string upload = RawClient.Find(await owner.DoAsync($"POST /{bucket}/up?uploads"), "UploadId");
            await owner.DoAsync($"PUT /{bucket}/up?uploadId={upload}&partNumber=1", "content");
            words.Add(("$U", upload));
        }

        return text => Fill(text, words);
    }

    /// <summary>An account that gives somebody permissions by one kind of policy.</summary>
    private sealed record Account(string Kind, RawClient Owner, RawClient User, RawClient Stranger)
    {
        private const string Role = "RoleArn=arn:aws:iam::tester:role/worker";

        internal static async Task<Account> CreateAsync(string kind)
        {
            S3World world = await S3World.CreateAsync(smallObjectBytes: 100);
            var gateway = new S3Gateway(world.Cluster, world.Options, TimeProvider.System, NullLogger.Instance);
            RawClient owner = RawClient.Of(gateway, world.User);
            await world.Users().CreateAsync("third", "", "", "", default);
            await owner.CallAsync("iam", "CreateUser", "UserName=worker");
            await owner.CallAsync("iam", "CreateGroup", "GroupName=worker");
            await owner.CallAsync("iam", "AddUserToGroup", "GroupName=worker", "UserName=worker");
            await owner.CallAsync(
                "iam",
                "CreateRole",
                "RoleName=worker",
                "AssumeRolePolicyDocument="
                    + Policy(["""{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"stranger"}}"""])
            );
            var account = new Account(
                kind,
                owner,
                owner.With(await owner.CallAsync("iam", "CreateAccessKey", "UserName=worker")),
                RawClient.Of(gateway, await world.Users().CreateAsync("stranger", "", "", "", default))
            );
            await account.PutPolicyAsync("Role", [Everything]);
            return account;
        }

        // A bucket's policy says nothing about the account, and only its owner's users say where its log goes.
        internal bool CanBeGiven(string operation) =>
            !(Kind.StartsWith("bucket", StringComparison.Ordinal) && operation is ("ListBuckets" or "CreateBucket"))
            && !(Kind == "bucket, for another account" && operation == "PutBucketLogging");

        /// <summary>Sets the policy, and returns a client of whom it is about.</summary>
        internal async Task<RawClient> GiveAsync(string bucket, string[] statements)
        {
            switch (Kind)
            {
                case "user" or "group":
                    await PutPolicyAsync(Kind == "user" ? "User" : "Group", statements);
                    return User;
                case "role":
                    await PutPolicyAsync("Role", statements);
                    return await AssumeAsync();
                case "session":
                    return await AssumeAsync("Policy=" + Policy(statements));
                default:
                    bool isOwn = Kind == "bucket, for a user of its owner";
                    string who = isOwn ? "arn:aws:iam::tester:user/worker" : "stranger";
                    await Owner.DoAsync(
                        $"PUT /{bucket}?policy",
                        Policy(statements.Select(one => $$"""{"Principal":{"AWS":"{{who}}"},{{one[1..]}}"""))
                    );
                    return isOwn ? User : Stranger;
            }
        }

        private static string Policy(IEnumerable<string> statements) =>
            $$"""{"Version":"2012-10-17","Statement":[{{string.Join(',', statements)}}]}""";

        private Task<WireAnswer> PutPolicyAsync(string of, string[] statements) =>
            Owner.CallAsync(
                "iam",
                $"Put{of}Policy",
                $"{of}Name=worker",
                "PolicyName=test",
                "PolicyDocument=" + Policy(statements)
            );

        private async Task<RawClient> AssumeAsync(params string[] more) =>
            Stranger.With(await Stranger.CallAsync("sts", "AssumeRole", [Role, "RoleSessionName=test", .. more]));
    }
}
