using System.Xml.Linq;
using Storage.S3.Access;
using Storage.S3.Authentication;
using Storage.S3.Backend;
using Storage.S3.Objects;
using Storage.S3.Protocol;
using Storage.S3.Settings;
using Storage.S3.Users;

namespace Storage.S3.Buckets;

/// <summary>Requests on buckets as a whole: list, create, head and remove.</summary>
internal sealed class BucketRequests(BucketStore buckets, QuotaKeeper quotas, GatewayRegion region, S3Options options)
{
    private const int LargestConfiguration = 64 << 10;
    private const string HasTagsFact = "new bucket has tags";

    private static readonly Occasion s_withTags = new("with tags", (access, _, _) =>
        access.Facts?.GetValueOrDefault(HasTagsFact) == "true"
    );

    /// <summary>What the tags of a new bucket need. AWS asks only for the first; without the second, a caller could get
    /// round a Deny that was written when there was no other way to tag a bucket.</summary>
    internal static Need[] NeedsOfTags =>
        [
            new(Permission.OfBucket("TagResource"), s_withTags),
            new(Permission.OfBucket("PutBucketTagging") with { IsGivenUnlessDenied = true }, s_withTags),
        ];

    internal async Task ListBucketsAsync(S3Call call)
    {
        string prefix = call.Query("prefix");
        string token = call.Query("continuation-token");
        string after = token.Length > 0 ? S3Xml.FromToken(token) : "";
        int limit = call.Limit("max-buckets", int.MaxValue);
        bool here = call.Query("bucket-region").Length == 0 || call.Query("bucket-region") == region.Name;
        List<(string Name, DateTimeOffset Created)> list =
            here && !call.Caller.IsAnonymous ? await buckets.ListAsync(call.Owner, call.Cancellation) : [];
        list = call.Access.Visible(list, bucket => bucket.Name);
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

    /// <summary>What conditions may ask of the document of CreateBucket.</summary>
    internal static async ValueTask<Dictionary<string, string>> FactsOfNewAsync(S3Call call)
    {
        XElement? configuration = await ConfigurationOfAsync(call);
        return new()
        {
            ["s3:locationconstraint"] = configuration is null
                ? ""
                : S3Xml.Child(configuration, "LocationConstraint") ?? "",
            [HasTagsFact] = TagsOf(configuration).Length > 0 ? "true" : "",
        };
    }

    /// <summary>Serves CreateBucket.</summary>
    internal async Task CreateAsync(S3Call call)
    {
        string name = call.Access.Bucket;
        using QuotaReservation room = await quotas.ReserveBucketAsync(call.Owner, name, call.Cancellation);
        XElement? configuration = await ConfigurationOfAsync(call);
        if (configuration is not null)
        {
            CheckConfiguration(configuration);
        }

        await CheckHostAsync(call, name);
        BucketSettings? settings = await SettingsOfAsync(call, TagsOf(configuration));
        await buckets.CreateAsync(name, call.Owner, call.Cancellation, settings);
        if (settings is not null)
        {
            ExpectSettings(await buckets.FindNowAsync(name, call.Cancellation), settings);
        }

        call.Response.Headers.Location = "/" + name;
    }

    internal Task HeadAsync(S3Call call)
    {
        call.Response.Headers["x-amz-bucket-region"] = region.Name;
        return Task.CompletedTask;
    }

    internal async Task DeleteAsync(S3Call call, BucketRecord bucket)
    {
        await buckets.RemoveAsync(bucket, call.Cancellation);
        call.Response.StatusCode = 204;
    }

    private static async ValueTask<XElement?> ConfigurationOfAsync(S3Call call) =>
        await call.Body.ReadAllAsync(LargestConfiguration, call.Cancellation) is { Length: > 0 } body
            ? S3Xml.Parse(body)
            : null;

    private static XElement[] TagsOf(XElement? configuration) =>
        configuration is null ? [] : [.. S3Xml.Children(configuration, "Tags").Elements()];

    // The caller may have had the bucket before. A good answer would then promise a protection that it lacks.
    private static void ExpectSettings(BucketRecord bucket, BucketSettings wanted)
    {
        BucketSettings found = bucket.Settings;
        if (
            (wanted.Documents.ContainsKey(ObjectLock.Setting) && !found.Documents.ContainsKey(ObjectLock.Setting))
            || Differs(Ownership.Setting)
            || Differs(TagSet.Setting)
        )
        {
            throw new S3Exception(
                new S3Error(
                    "BucketAlreadyOwnedByYou",
                    409,
                    "You have this bucket already, without the object lock, the ownership or the tags that the "
                        + "request asks for. Set them with PutObjectLockConfiguration, PutBucketOwnershipControls "
                        + "and PutBucketTagging."
                )
            );
        }

        bool Differs(string setting) =>
            wanted.Documents.TryGetValue(setting, out string? text)
            && found.Documents.GetValueOrDefault(setting) != text;
    }

    // What the request says of a new bucket; null for nothing.
    private static async ValueTask<BucketSettings?> SettingsOfAsync(S3Call call, XElement[] tags)
    {
        BucketSettings settings = BucketSettings.None;
        if (tags.Length > 0)
        {
            XElement tagging = S3Xml.Element("Tagging", S3Xml.Element("TagSet", tags.AsEnumerable()));
            settings = settings.With(TagSet.Setting, SettingTable.Check(TagSet.Setting, tagging, settings));
        }

        if (ObjectLock.IsAskedFor(call.Header(ObjectLock.EnabledHeader)))
        {
            settings = ObjectLock.Enable(settings);
        }

        string ownership = call.Header(Ownership.Header);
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

    private void CheckConfiguration(XElement configuration)
    {
        if (configuration.Name.LocalName != "CreateBucketConfiguration")
        {
            throw new S3Exception(S3Error.MalformedXml);
        }

        foreach (XElement setting in configuration.Elements().Where(setting => setting.Value.Length > 0))
        {
            if (setting.Name.LocalName == "Tags")
            {
                if (!setting.HasElements && !string.IsNullOrWhiteSpace(setting.Value))
                {
                    throw new S3Exception(S3Error.MalformedXml, "Tags holds elements Tag, each with Key and Value.");
                }

                continue;
            }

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

            // The AWS CLI sends "aws-global" when its user has chosen no region.
            if (!region.Takes(setting.Value) && setting.Value != "aws-global")
            {
                throw new S3Exception(
                    S3Error.IllegalLocationConstraint,
                    $"The {setting.Value} location constraint is not this gateway's region, {region.Name}."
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
