using System.Xml.Linq;
using Storage.S3.Access;
using Storage.S3.Backend;
using Storage.S3.Events;
using Storage.S3.Inventory;
using Storage.S3.Objects;
using Storage.S3.Protocol;
using Storage.S3.Replication;
using Storage.S3.Settings;

namespace Storage.S3.Buckets;

/// <summary>Requests on buckets: create, head, remove, list, and the sub-resources clients ask for.</summary>
internal sealed class BucketRequests(
    BucketStore buckets,
    ListRequests lists,
    ObjectChanges changes,
    MultipartRequests multipart,
    NotificationRequests notifications,
    ReplicationRequests replication,
    StorageClasses classes,
    S3Options options
)
{
    private const string ObjectOwnership = "x-amz-object-ownership";

    private readonly MultiDelete _multiDelete = new(changes);
    private readonly SettingRequests _settings = new(buckets, classes);
    private readonly AccessRequests _access = new(buckets);
    private readonly LoggingRequests _logging = new(buckets);
    private readonly InventoryRequests _inventories = new(buckets);

    internal async Task ListBucketsAsync(S3Call call)
    {
        Expect(call, "s3:ListAllMyBuckets", "*");
        string prefix = call.Query("prefix");
        string token = call.Query("continuation-token");
        string after = token.Length > 0 ? S3Xml.FromToken(token) : "";
        int limit = call.Limit("max-buckets", int.MaxValue);
        bool here = call.Query("bucket-region").Length == 0 || call.Query("bucket-region") == options.Region;
        List<(string Name, DateTimeOffset Created)> list =
            here && !call.Caller.IsAnonymous ? await buckets.ListAsync(call.Owner, call.Cancellation) : [];
        list =
        [
            .. list.Where(bucket =>
                    bucket.Name.StartsWith(prefix, StringComparison.Ordinal)
                    && string.CompareOrdinal(bucket.Name, after) > 0
                )
                .OrderBy(bucket => bucket.Name, StringComparer.Ordinal),
        ];
        bool more = limit > 0 && list.Count > limit;
        list = list.Count > limit ? list[..limit] : list;
        await S3Xml.WriteAsync(
            call.Context,
            200,
            S3Xml.Element(
                "ListAllMyBucketsResult",
                S3Xml.Owner(call.Owner),
                S3Xml.Element(
                    "Buckets",
                    list.Select(bucket =>
                        S3Xml.Element(
                            "Bucket",
                            S3Xml.Element("Name", bucket.Name),
                            S3Xml.Element("CreationDate", S3Xml.Time(bucket.Created))
                        )
                    )
                ),
                more ? S3Xml.Element("ContinuationToken", S3Xml.ToToken(list[^1].Name)) : null,
                prefix.Length > 0 ? S3Xml.Element("Prefix", prefix) : null
            )
        );
    }

    /// <summary>Serves CreateBucket.</summary>
    internal async Task CreateAsync(S3Call call, string name)
    {
        call.Caller.ExpectSigned();
        Expect(call, "s3:CreateBucket", name);
        byte[] body = await call.Body.ReadAllAsync(64 << 10, call.Cancellation);
        if (body.Length > 0)
        {
            CheckConfiguration(S3Xml.Parse(body));
        }

        await CheckHostAsync(call, name);
        await buckets.CreateAsync(name, call.Owner, call.Cancellation, await SettingsOfAsync(call));
        call.Response.Headers.Location = "/" + name;
    }

    // What the headers say of a new bucket; null for nothing.
    private static async ValueTask<BucketSettings?> SettingsOfAsync(S3Call call)
    {
        BucketSettings settings = BucketSettings.None;
        if (call.Header("x-amz-bucket-object-lock-enabled").Equals("true", StringComparison.OrdinalIgnoreCase))
        {
            settings = ObjectLock.Enable(settings);
        }

        string ownership = call.Header(ObjectOwnership);
        if (ownership.Length > 0)
        {
            XElement rule = S3Xml.Element("Rule", S3Xml.Element("ObjectOwnership", ownership));
            settings = settings.With(
                Ownership.Setting,
                SettingTable.Check(Ownership.Setting, S3Xml.Element("OwnershipControls", rule), settings)
            );
        }

        AccessList? list = await call.Lists.FromHeadersAsync(call.Request, call.Owner, call.Owner, call.Cancellation);
        if (list is not null)
        {
            Ownership.CheckList(list, settings);
            settings = settings.With(Ownership.AclSetting, list.ToText(call.Owner));
        }

        return settings.Documents.Count > 0 ? settings : null;
    }

    internal async Task HandleAsync(S3Call call, BucketRecord bucket)
    {
        switch (call.Action)
        {
            case S3Action.HeadBucket:
                call.Response.Headers["x-amz-bucket-region"] = options.Region;
                break;
            case S3Action.DeleteBucket:
                await buckets.RemoveAsync(bucket, call.Cancellation);
                call.Response.StatusCode = 204;
                break;
            case S3Action.DeleteObjects:
                await _multiDelete.HandleAsync(call, bucket);
                break;
            case S3Action.ListMultipartUploads:
                await multipart.ListUploadsAsync(call, bucket);
                break;
            case S3Action.ListObjects or S3Action.ListObjectsV2 or S3Action.ListObjectVersions:
                await lists.HandleAsync(call, bucket);
                break;
            default:
                if (
                    !await _settings.TryHandleAsync(call, bucket)
                    && !await _access.TryHandleAsync(call, bucket)
                    && !await _logging.TryHandleAsync(call, bucket)
                    && !await _inventories.TryHandleAsync(call, bucket)
                    && !await notifications.TryHandleAsync(call, bucket)
                    && !await replication.TryHandleAsync(call, bucket)
                )
                {
                    await BucketDefaults.AnswerAsync(call, options.Region);
                }

                break;
        }
    }

    private static void Expect(S3Call call, string action, string bucket)
    {
        if (!Authorizer.AllowsInAccount(call.Caller, action, "arn:aws:s3:::" + bucket, call.Request))
        {
            throw new S3Exception(S3Error.AccessDenied);
        }
    }

    private void CheckConfiguration(XElement configuration)
    {
        if (configuration.Name.LocalName != "CreateBucketConfiguration")
        {
            throw new S3Exception(S3Error.MalformedXml);
        }

        foreach (XElement setting in configuration.Elements().Where(setting => setting.Value.Length > 0))
        {
            if (setting.Name.LocalName != "LocationConstraint")
            {
                throw new S3Exception(
                    S3Error.NotImplemented,
                    $"{setting.Name.LocalName} of a new bucket is not implemented."
                )
                {
                    Details = [("Setting", setting.Name.LocalName)],
                };
            }

            if (setting.Value != options.Region)
            {
                throw new S3Exception(
                    S3Error.IllegalLocationConstraint,
                    $"The {setting.Value} location constraint is not this gateway's region, {options.Region}."
                );
            }
        }
    }

    // Without a domain, PUT /KEY to BUCKET.HOST looks like the creation of a bucket KEY: the object's data would be
    // lost with a good answer.
    private async ValueTask CheckHostAsync(S3Call call, string name)
    {
        string host = call.Request.Host.Host;
        if (options.BucketOfHost(host) is not null || System.Net.IPAddress.TryParse(host.Trim('[', ']'), out _))
        {
            return;
        }

        for (int dot = host.IndexOf('.', StringComparison.Ordinal); dot > 0; dot = host.IndexOf('.', dot + 1))
        {
            if (BucketStore.IsValidName(host[..dot]) && await buckets.ExistsAsync(host[..dot], call.Cancellation))
            {
                throw new S3Exception(
                    S3Error.InvalidRequest,
                    $"The host names the bucket {host[..dot]}, and the path {name} what looks like a new bucket. "
                        + $"Use path-style addresses, or start the gateway with the domain {host[(dot + 1)..]}."
                );
            }
        }
    }
}
