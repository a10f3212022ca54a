using System.Xml.Linq;
using Storage.S3.Access;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Protocol;
using Storage.S3.Settings;

namespace Storage.S3.Replication;

/// <summary>Sets where a bucket's objects are copied to, and tells it.</summary>
internal sealed class ReplicationRequests(
    BucketStore buckets,
    RemoteStores remotes,
    ICallerDirectory callers,
    TimeProvider time
)
{
    private const int MostRules = 1000;
    private const int StoresAtOnce = 32;

    private static readonly S3Error s_none = new(
        "ReplicationConfigurationNotFoundError",
        404,
        "The replication configuration was not found"
    );

    internal async ValueTask<bool> TryHandleAsync(S3Call call, BucketRecord bucket)
    {
        switch (call.Action)
        {
            case S3Action.GetBucketReplication:
                await S3Xml.WriteAsync(
                    call.Context,
                    200,
                    bucket.Settings.Document(ReplicationRule.Setting) ?? throw new S3Exception(s_none)
                );
                return true;
            case S3Action.PutBucketReplication:
                await PutAsync(call, bucket);
                return true;
            case S3Action.DeleteBucketReplication:
                await buckets.ChangeAsync(bucket, settings => With(settings, null, []), call.Cancellation);
                call.Response.StatusCode = 204;
                return true;
            default:
                return false;
        }
    }

    private async Task PutAsync(S3Call call, BucketRecord bucket)
    {
        XElement document = ReplicationRule.Shape.Check(
            S3Xml.Parse(await call.Body.ReadAllAsync(256 << 10, call.Cancellation))
        );
        if (S3Xml.Children(document, "Rule").Count() > MostRules)
        {
            throw new S3Exception(S3Error.InvalidArgument, $"A bucket has at most {MostRules} replication rules.");
        }

        if (bucket.Settings.Versioning != VersioningState.Enabled)
        {
            throw Unversioned();
        }

        string arn = S3Xml.Child(document, "Role") ?? "";
        Caller? role = await callers.FindRoleOfServiceAsync(arn, bucket, call.Cancellation);
        var rights = new RuleRights(call, bucket, arn, role);
        ReplicationRule[] rules = ReplicationRule.Read(document);
        var targets = new List<BucketRecord>();
        foreach (ReplicationRule rule in rules)
        {
            if (await CheckAsync(call, bucket, rule, rights) is { } target)
            {
                targets.Add(target);
            }
        }

        ReplicaPlace[] places =
        [
            .. rules.Select(rule => rule.Destination).Where(one => one.Remote.Length > 0).Distinct(),
        ];
        await remotes.ExpectUnusedAsync(
            [.. places.Except(ReplicationRule.Of(bucket.Settings).Select(rule => rule.Destination))],
            bucket.Owner,
            call.Cancellation
        );
        await Tasks.ForEachAsync(places, StoresAtOnce, async place =>
        {
            if (await remotes.FindAsync(place.Remote, call.Cancellation) is { } store)
            {
                await new RemoteVersioning(time).ExpectForRuleAsync(store.BucketOf(place.Bucket), call.Cancellation);
            }
        });
        foreach (ReplicaPlace place in places)
        {
            await remotes.ExpectUsableAsync(place, bucket.Owner, takes: true, call.Cancellation);
        }

        string text = StoredXml.Write(document);
        await buckets.ChangeAsync(
            bucket,
            settings =>
                settings.Versioning == VersioningState.Enabled ? With(settings, text, targets) : throw Unversioned(),
            call.Cancellation
        );
    }

    // The rules, and who owns their destinations in this cluster.
    private static BucketSettings With(BucketSettings settings, string? rules, List<BucketRecord> targets)
    {
        settings = DestinationOwner.ForgetAll(settings, ReplicationRule.SettingFor(""));
        foreach (BucketRecord target in targets.DistinctBy(target => target.Name))
        {
            settings = DestinationOwner.Note(settings, ReplicationRule.SettingFor(target.Name), target);
        }

        return settings.With(ReplicationRule.Setting, rules);
    }

    private static S3Exception Unversioned() =>
        new(S3Error.InvalidRequest, "Versioning must be 'Enabled' on the bucket to apply a replication configuration");

    // Returns the destination, if it is in this cluster.
    private async ValueTask<BucketRecord?> CheckAsync(
        S3Call call,
        BucketRecord bucket,
        ReplicationRule rule,
        RuleRights rights
    )
    {
        ReplicaPlace place = rule.Destination;
        string keys = rule.Prefixes.MaxBy(prefix => prefix.Length) + "*";
        rights.ExpectReadable(keys);
        if (place.Remote.Length > 0)
        {
            // The name goes into the address of requests that bear the operator's keys.
            if (
                place.Bucket.Length > 255
                || !char.IsAsciiLetterOrDigit(place.Bucket[0])
                || !place.Bucket.All(c => char.IsAsciiLetterOrDigit(c) || c is '.' or '-' or '_')
            )
            {
                throw new S3Exception(S3Error.InvalidArgument, "The destination does not end with a bucket's name.");
            }

            await remotes.ExpectUsableAsync(place, bucket.Owner, takes: false, call.Cancellation);
            return null;
        }

        BucketRecord target;
        try
        {
            target = await buckets.FindNowAsync(place.Bucket, call.Cancellation);
        }
        catch (S3Exception error) when (error.Error == S3Error.NoSuchBucket)
        {
            throw new S3Exception(S3Error.InvalidRequest, "Destination bucket must exist.");
        }

        if (target.Id == bucket.Id)
        {
            throw new S3Exception(
                S3Error.InvalidRequest,
                "Destination bucket cannot be the same as the source bucket."
            );
        }

        if (target.Settings.Versioning != VersioningState.Enabled)
        {
            throw new S3Exception(S3Error.InvalidRequest, "Destination bucket must have versioning enabled.");
        }

        rights.ExpectWritable(target, keys);
        return target;
    }
}
