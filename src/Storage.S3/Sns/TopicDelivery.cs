using System.Text.Json;
using Storage.S3.Access;
using Storage.S3.Protocol;

namespace Storage.S3.Sns;

/// <summary>Whether a topic takes the events of a bucket. That is asked when a rule is set and again before an event is
/// sent, so a topic's owner can take the right back.</summary>
internal sealed class TopicDelivery(TopicArn arn, Topic? topic)
{
    internal const string Action = "sns:Publish";

    private readonly PolicyDocument? _policy = topic?.ReadPolicy();

    /// <summary>Whether the topic's policy lets the service <c>s3.amazonaws.com</c> publish for a bucket.</summary>
    internal bool AllowsService(BucketOrigin bucket, string region) =>
        Authorizer.Allows(Question(Caller.S3Service, bucket, region), arn.Account, _policy);

    /// <summary>Whether the service or the bucket's owner may publish for a bucket.</summary>
    internal bool Takes(BucketOrigin bucket, string region) =>
        AllowsService(bucket, region)
        || (
            _policy?.Judge(Question(Caller.S3Service, bucket, region)) != PolicyAnswer.Deny
            && Authorizer.Allows(
                Question(new Caller(bucket.Owner) { Incarnation = bucket.OwnerIncarnation }, bucket, region),
                arn.Account,
                _policy
            )
        );

    /// <summary>Whether the topic takes an event that <see cref="Events.EventRecord"/> wrote.</summary>
    internal bool Takes(byte[] queued)
    {
        try
        {
            return TakesRecord(queued);
        }
        catch (S3Exception error) when (error.Error == S3Error.AccessDenied)
        {
            return false; // the policy is too costly to judge; the event would stop those behind it for a day
        }
    }

    private bool TakesRecord(byte[] queued)
    {
        using var document = JsonDocument.Parse(queued);
        JsonElement record = document.RootElement.GetProperty("Records")[0];
        JsonElement bucket = record.GetProperty("s3").GetProperty("bucket");

        // The owner's incarnation was judged when the rule was set, and a bucket never gets another owner.
        return Takes(
            new BucketOrigin(
                bucket.GetProperty("name").GetString()!,
                bucket.GetProperty("ownerIdentity").GetProperty("principalId").GetString()!,
                OwnerIncarnation: 0
            ),
            record.GetProperty("awsRegion").GetString()!
        );
    }

    private PolicyQuestion Question(Caller caller, BucketOrigin bucket, string region) =>
        new(caller, Action, arn.In(region), RequestFacts.OfDelivery(caller, bucket, arn.Account));
}
