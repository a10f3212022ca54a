using System.CommandLine;
using System.Text.Json.Nodes;
using Microsoft.Extensions.Logging.Abstractions;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Client;
using Storage.S3.Backend;
using Storage.S3.Users;

namespace Storage.Cli.Data;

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
            Remove(),
            RemoveObject(),
            S3RecountCommand.Build()
        );

    public static OperatorBuckets Open(IObjectClient client) => new(client, TimeProvider.System, NullLogger.Instance);

    private static Verb List() =>
        new Verb("ls", "All buckets, with their owners.", "storage s3 bucket ls").Does(
            (run, cancellation) => DataSession.RunAsync(run, cancellation, async client =>
                {
                    Table table = Terminal.Table("NAME", "OWNER", "CREATED");
                    var json = new JsonArray();
                    foreach (OwnedBucket bucket in await Open(client).ListAsync(cancellation))
                    {
                        string created = VolumeCommands.Time(bucket.Created.ToUnixTimeMilliseconds());
                        table.Row(bucket.Name, bucket.Owner, created);
                        json.Add(
                            new JsonObject
                            {
                                ["name"] = bucket.Name,
                                ["owner"] = bucket.Owner,
                                ["created"] = created,
                            }
                        );
                    }

                    run.Print(json, table);
                })
        );

    private static Verb Create()
    {
        var owner = new Option<string>("--owner") { Description = "The user whose it is.", Required = true };
        return Change(
            new Verb("create", "Creates a bucket.", "storage s3 bucket create photos --owner alice")
            {
                s_bucket,
                owner,
            },
            async (run, buckets, cancellation) =>
            {
                S3User user = await buckets.Users.FindAsync(run.Get(owner)!, cancellation)
                    ?? throw new OperatorException($"there is no user '{run.Get(owner)}'; see 'storage s3 user ls'.");
                await buckets.CreateAsync(new OwnedBucket(run.Get(s_bucket), user.FullId), cancellation);
                return $"bucket {run.Get(s_bucket)} belongs to {user.FullId}";
            }
        );
    }

    private static Verb Remove() =>
        Change(
            new Verb("rm", "Removes an empty bucket.", "storage s3 bucket rm photos") { s_bucket },
            async (run, buckets, cancellation) =>
            {
                await buckets.RemoveAsync(await buckets.FindAsync(run.Get(s_bucket), cancellation), "", cancellation);
                return $"bucket {run.Get(s_bucket)} removed";
            }
        );

    private static Verb RemoveObject()
    {
        var key = new Argument<string>("KEY") { Description = "The object." };
        return Change(
            new Verb(
                "rm-object",
                "Removes an object; for good, unless its bucket keeps versions.",
                "storage s3 bucket rm-object photos cat.jpg"
            )
            {
                s_bucket,
                key,
            },
            async (run, buckets, cancellation) =>
            {
                string name = run.Get(key) is { Length: > 0 } given
                    ? given
                    : throw new OperatorException("the key is empty.");
                await buckets.RemoveAsync(await buckets.FindAsync(run.Get(s_bucket), cancellation), name, cancellation);
                return $"object {name} removed";
            }
        );
    }

    private static Verb Change(Verb verb, Func<Invocation, OperatorBuckets, CancellationToken, Task<string>> change) =>
        verb.Does(
            (run, cancellation) =>
                DataSession.RunAsync(run, cancellation, async client =>
                    run.Print(
                        new JsonObject { ["bucket"] = run.Get(s_bucket) },
                        await change(run, Open(client), cancellation)
                    )
                )
        );
}
