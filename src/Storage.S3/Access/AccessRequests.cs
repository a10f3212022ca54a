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
    private const int LargestPolicy = 20 << 10;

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
        await buckets.ChangeAsync(
            bucket,
            settings =>
                settings
                    .With(BucketPolicy.Setting, null)
                    .With(BucketPolicy.BindingSetting, null)
                    .With(BucketPolicy.PrincipalsSetting, null),
            call.Cancellation
        );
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
        string? ids = await callers.FindPrincipalIdsAsync(text, call.Cancellation);
        await buckets.ChangeAsync(
            bucket,
            settings =>
            {
                BucketPolicy.Check(text, bucket.Name, settings);
                return settings
                    .With(BucketPolicy.Setting, text)
                    .With(BucketPolicy.PrincipalsSetting, ids)
                    .With(BucketPolicy.BindingSetting, binds ? "true" : null);
            },
            call.Cancellation
        );
        call.Response.StatusCode = 204;
    }

    private static AccessList ListOf(BucketRecord bucket) =>
        AccessList.Read(bucket.Settings.Documents.GetValueOrDefault(Ownership.AclSetting), bucket.Owner);
}
