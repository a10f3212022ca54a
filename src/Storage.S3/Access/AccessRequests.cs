using System.Text;
using System.Xml.Linq;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Protocol;
using Storage.S3.Settings;

namespace Storage.S3.Access;

/// <summary>Requests on who may use a bucket: its access control list and its policy.</summary>
internal sealed class AccessRequests(BucketStore buckets, ICallerDirectory callers)
{
    internal const int LargestPolicy = 20 << 10;

    /// <summary>A bucket's settings with another policy.</summary>
    /// <param name="settings">The present ones.</param>
    /// <param name="bucket">The bucket's name.</param>
    /// <param name="text">The policy; null for none.</param>
    /// <param name="principalIds">What <see cref="ICallerDirectory.FindPrincipalIdsAsync"/> has found for it.</param>
    /// <param name="bindsOwner">It may also keep the owner from changing it.</param>
    /// <exception cref="S3Exception">The policy is refused.</exception>
    internal static BucketSettings WithPolicy(
        BucketSettings settings,
        string bucket,
        string? text,
        string? principalIds = null,
        bool bindsOwner = false
    )
    {
        if (text is not null)
        {
            BucketPolicy.Check(text, bucket, settings);
        }

        return settings
            .With(BucketPolicy.Setting, text)
            .With(BucketPolicy.PrincipalsSetting, principalIds)
            .With(BucketPolicy.BindingSetting, bindsOwner ? "true" : null);
    }

    internal static Task GetListAsync(S3Call call, BucketRecord bucket) =>
        S3Xml.WriteAsync(call.Context, 200, ListOf(bucket).ToXml(bucket.Owner));

    internal static Task GetStatusAsync(S3Call call, BucketRecord bucket)
    {
        bool isPublic = BucketPolicy.Of(bucket.Settings)?.Document.IsPublic == true || ListOf(bucket).IsPublic;
        return S3Xml.WriteAsync(
            call.Context,
            200,
            S3Xml.Element("PolicyStatus", S3Xml.Element("IsPublic", isPublic ? "true" : "false"))
        );
    }

    internal async Task DeletePolicyAsync(S3Call call, BucketRecord bucket)
    {
        await buckets.ChangeAsync(bucket, settings => WithPolicy(settings, bucket.Name, null), call.Cancellation);
        call.Response.StatusCode = 204;
    }

    internal async Task PutListAsync(S3Call call, BucketRecord bucket)
    {
        AccessList list = await call.Lists.ReadAsync(call, bucket.Owner, bucket.Owner);
        await buckets.ChangeAsync(
            bucket,
            settings =>
            {
                Ownership.CheckList(list, settings);
                return settings.With(Ownership.AclSetting, list.ToText(bucket.Owner));
            },
            call.Cancellation
        );
    }

    internal static async Task GetPolicyAsync(S3Call call, BucketRecord bucket)
    {
        string policy = bucket.Settings.Documents.GetValueOrDefault(BucketPolicy.Setting)
            ?? throw new S3Exception(S3Error.NoSuchBucketPolicy);
        byte[] text = Encoding.UTF8.GetBytes(policy);
        call.Response.ContentType = "application/json";
        call.Response.ContentLength = text.Length;
        await call.Response.Body.WriteAsync(text, call.Cancellation);
    }

    internal async Task PutPolicyAsync(S3Call call, BucketRecord bucket)
    {
        string text = Encoding.UTF8.GetString(await call.Body.ReadAllAsync(LargestPolicy, call.Cancellation));
        bool binds = call.Header("x-amz-confirm-remove-self-bucket-access")
            .Equals("true", StringComparison.OrdinalIgnoreCase);
        Minio.MinioPolicy.ExpectSettableBy(call.Caller, text, binds);
        string? ids = await callers.FindPrincipalIdsAsync(text, call.Cancellation);
        await buckets.ChangeAsync(
            bucket,
            settings => WithPolicy(settings, bucket.Name, text, ids, binds),
            call.Cancellation
        );
        call.Response.StatusCode = 204;
    }

    private static AccessList ListOf(BucketRecord bucket) =>
        AccessList.Read(bucket.Settings.Documents.GetValueOrDefault(Ownership.AclSetting), bucket.Owner);
}
