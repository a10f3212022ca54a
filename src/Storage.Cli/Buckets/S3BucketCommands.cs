using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Cli.Volumes;
using Storage.Contracts;
using Storage.Services;

namespace Storage.Cli.Buckets;

/// <summary><c>s3 bucket</c>: all users' buckets, without their keys.</summary>
internal static class S3BucketCommands
{
    private static readonly Argument<string> s_bucket = new("BUCKET") { Description = "The bucket." };

    public static Command Build() =>
        StorageCommand.Group(
            "bucket",
            "Buckets of all users.",
            List(),
            Create(),
            SetPool(),
            Set(),
            S3BucketSettingCommands.Versioning(),
            S3BucketSettingCommands.Dialect(),
            S3BucketSettingCommands.Policy(),
            S3BucketSettingCommands.Lifecycle(),
            Remove(),
            RemoveObject(),
            S3ShareCommand.Build(),
            S3RecountCommand.Build()
        );

    private static Verb List() =>
        new Verb("ls", "All buckets, with their owners.", "storage s3 bucket ls").Does(
            async (run, cancellation) =>
            {
                List<BucketInfo> buckets = await run.ListAllAsync(
                    (services, caller, token) =>
                        services.Buckets.ListAsync(
                            new() { PageSize = Pages.Largest, PageToken = token },
                            caller,
                            cancellation
                        ),
                    page => page.Buckets,
                    page => page.NextPageToken,
                    cancellation
                );
                run.Print(buckets, console =>
                {
                    Table table = Terminal.Table("NAME", "OWNER", "CREATED", "POOL", "TIER", "HEALTH");
                    foreach (BucketInfo bucket in buckets)
                    {
                        table.Row(
                            bucket.Name,
                            bucket.Owner,
                            bucket.Created,
                            bucket.HasPool ? bucket.Pool : "-",
                            TierOf(bucket),
                            bucket.Health
                        );
                    }

                    console.Write(table);
                });
            }
        );

    private static Verb Create()
    {
        var verb = new Verb(
            "create",
            "Creates a bucket.",
            "storage s3 bucket create photos --owner alice",
            "storage s3 bucket create archive --owner alice --pool cold"
        );
        verb.Add(s_bucket);
        var owner = verb.Option<string>("--owner", "The user whose it is.", isRequired: true);
        var pool = verb.Option<string?>("--pool", "The pool for its objects; see 'set-pool'.");
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new CreateBucketRequest
                {
                    Bucket = run.Get(s_bucket),
                    Owner = run.Get(owner),
                    Pool = run.Get(pool) ?? "",
                };
                BucketChange change = await run.CallAsync(
                    (services, caller) => services.Buckets.CreateAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(change, $"bucket {change.Bucket} belongs to {change.Owner}");
            }
        );
    }

    private static Verb SetPool()
    {
        var verb = new Verb(
            "set-pool",
            "Stores a bucket's new objects in another pool. Its index and its stored objects stay where they are.",
            "storage s3 bucket set-pool photos cold"
        );
        verb.Add(s_bucket);
        var pool = verb.Argument<string?>(
            "POOL",
            "A pool of the application 'object'; without it, the cluster's default.",
            ArgumentArity.ZeroOrOne
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new SetBucketPoolRequest { Bucket = run.Get(s_bucket), Pool = run.Get(pool) ?? "" };
                BucketInfo bucket = await run.CallAsync(
                    (services, caller) => services.Buckets.SetPoolAsync(request, caller, cancellation),
                    cancellation
                );
                string where = bucket.HasPool ? $"the pool {bucket.Pool}" : "the cluster's default pool";
                run.Print(
                    bucket,
                    $"new objects of bucket {bucket.Name} go to {where}; stored ones stay where they are"
                );
            }
        );
    }

    private static Verb Set()
    {
        var verb = new Verb(
            "set",
            "Says in which tier of its pools a bucket's data should lie. The data follows in the background.",
            "storage s3 bucket set backups --tier slow"
        );
        verb.Add(s_bucket);
        var tier = verb.Takes(VolumeSetCommand.Tier("Where its data should lie; with 'auto', its use decides."));
        tier.Required = true;
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new SetBucketTierRequest { Bucket = run.Get(s_bucket), Tier = run.Get(tier) };
                BucketInfo bucket = await run.CallAsync(
                    (services, caller) => services.Wishes.SetOfBucketAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(bucket, $"bucket {bucket.Name}: tier {TierOf(bucket)}");
            }
        );
    }

    private static string TierOf(BucketInfo bucket) => bucket.HasTierWish ? bucket.TierWish : "auto";

    private static Verb Remove() =>
        new Verb("rm", "Removes an empty bucket.", "storage s3 bucket rm photos") { s_bucket }.Does(
            async (run, cancellation) =>
            {
                var request = new RemoveBucketRequest { Bucket = run.Get(s_bucket), MustExist = true };
                BucketChange change = await run.CallAsync(
                    (services, caller) => services.Buckets.RemoveAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(change, $"bucket {change.Bucket} removed");
            }
        );

    private static Verb RemoveObject()
    {
        var verb = new Verb(
            "rm-object",
            "Removes an object; for good, unless its bucket keeps versions.",
            "storage s3 bucket rm-object photos cat.jpg"
        );
        verb.Add(s_bucket);
        var key = verb.Argument<string>("KEY", "The object.");
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new RemoveBucketObjectRequest
                {
                    Bucket = run.Get(s_bucket),
                    Key = run.Get(key),
                    MustExist = true,
                };
                BucketChange change = await run.CallAsync(
                    (services, caller) => services.Buckets.RemoveObjectAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(
                    change,
                    change.ObjectRemoved ? $"object {request.Key} removed" : $"there is no object {request.Key}"
                );
            }
        );
    }
}
