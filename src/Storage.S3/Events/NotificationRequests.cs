using System.Xml.Linq;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Protocol;
using Storage.S3.Settings;

namespace Storage.S3.Events;

/// <summary>Sets which events of a bucket are told to whom.</summary>
internal sealed class NotificationRequests(BucketStore buckets, ITopics topics)
{
    private const int MostRules = 100;
    private const int LongestId = 255;

    internal async ValueTask<bool> TryHandleAsync(S3Call call, BucketRecord bucket)
    {
        if (call.Action == S3Action.GetBucketNotificationConfiguration)
        {
            await S3Xml.WriteAsync(
                call.Context,
                200,
                bucket.Settings.Document(NotificationRule.Setting) ?? S3Xml.Element("NotificationConfiguration")
            );
            return true;
        }

        if (call.Action != S3Action.PutBucketNotificationConfiguration)
        {
            return false;
        }

        XElement document = NotificationRule.Shape.Check(
            S3Xml.Parse(await call.Body.ReadAllAsync(256 << 10, call.Cancellation))
        );
        NotificationRule[] rules = NotificationRule.Read(document);
        if (rules.Length > MostRules || rules.Any(rule => rule.Id.Length > LongestId))
        {
            throw new S3Exception(
                S3Error.InvalidArgument,
                $"A bucket has at most {MostRules} notification rules, whose ids have at most {LongestId} characters."
            );
        }

        var owners = new Dictionary<string, long>();
        foreach (string topic in rules.Select(rule => rule.Topic).Distinct())
        {
            owners[topic] = await topics.ExpectTakesEventsAsync(topic, call, bucket);
        }

        string? text = document.HasElements ? StoredXml.Write(document) : null;
        await buckets.ChangeAsync(
            bucket,
            settings => NotificationRule.NoteOwners(settings.With(NotificationRule.Setting, text), owners),
            call.Cancellation
        );
        return true;
    }
}
