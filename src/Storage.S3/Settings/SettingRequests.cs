using System.Xml.Linq;
using Storage.S3.Authentication;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Lifecycle;
using Storage.S3.Objects;
using Storage.S3.Protocol;

namespace Storage.S3.Settings;

/// <summary>Sets, reads and removes buckets' settings.</summary>
internal sealed class SettingRequests(BucketStore buckets, StorageClasses classes, GatewayRegion region)
{
    private const int LargestDocument = 256 << 10;

    /// <summary>Serves a request on one of the settings in <see cref="SettingTable"/>.</summary>
    internal Task HandleAsync(S3Call call, BucketRecord bucket)
    {
        BucketSetting setting = SettingTable.Settings.First(one =>
            call.Action == one.Get || call.Action == one.Put || call.Action == one.Delete
        );
        return call.Action == setting.Get ? GetAsync(call, bucket, setting)
            : call.Action == setting.Put ? PutAsync(call, bucket, setting)
            : DeleteAsync(call, bucket, setting);
    }

    /// <summary>Answers as for a bucket on which nothing was set.</summary>
    internal Task AnswerUnsetAsync(S3Call call) => BucketDefaults.AnswerAsync(call, region.Name);

    private Task GetAsync(S3Call call, BucketRecord bucket, BucketSetting setting) =>
        bucket.Settings.Document(setting.Name) is { } document ? S3Xml.WriteAsync(call.Context, 200, document)
        : setting.Missing is { } missing ? throw new S3Exception(missing)
        : AnswerUnsetAsync(call);

    private async Task PutAsync(S3Call call, BucketRecord bucket, BucketSetting setting)
    {
        XElement document = S3Xml.Parse(await call.Body.ReadAllAsync(LargestDocument, call.Cancellation));
        if (setting.Name == LifecycleRule.Setting)
        {
            LifecycleRule.ExpectClasses(document, classes, bucket);
        }

        await buckets.ChangeAsync(
            bucket,
            settings => settings.With(setting.Name, SettingTable.Check(setting.Name, document, settings)),
            call.Cancellation
        );
    }

    private async Task DeleteAsync(S3Call call, BucketRecord bucket, BucketSetting setting)
    {
        if (bucket.Settings.Documents.ContainsKey(setting.Name))
        {
            await buckets.ChangeAsync(bucket, settings => settings.With(setting.Name, null), call.Cancellation);
        }

        call.Response.StatusCode = 204;
    }
}
