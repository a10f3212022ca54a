using System.CommandLine;
using Storage.Cli.Commands;
using Storage.S3.Authentication;
using Storage.Services;

namespace Storage.Cli.Buckets;

/// <summary><c>s3 bucket share</c>.</summary>
internal static class S3ShareCommand
{
    public static Verb Build()
    {
        var bucket = new Argument<string>("BUCKET") { Description = "The bucket." };
        var key = new Argument<string>("KEY") { Description = "The object." };
        var endpoint = new Option<string>("--endpoint")
        {
            Description = "Where the link's user reaches an S3 gateway, as https://HOST:PORT.",
            Required = true,
        };
        var lifetime = new Option<string>("--for")
        {
            Description = "How long the link works: 1s to 7d.",
            DefaultValueFactory = _ => "1d",
        };
        return new Verb(
            "share",
            "Prints a link by which anybody can download one object for some time.",
            "storage s3 bucket share photos cat.jpg --endpoint https://s3.example.org --for 2h"
        )
        {
            bucket,
            key,
            endpoint,
            lifetime,
        }.Does(
            async (run, cancellation) =>
            {
                var link = new ObjectLink(
                    S3Fields.Address(run.Get(endpoint)!),
                    run.Cluster.S3Region,
                    run.Get(bucket),
                    run.Get(key),
                    Durations.Parse(run.Get(lifetime)!, warn: ServiceCalls.Warn)
                );
                string url = await run.CallAsync(
                    (services, caller) => services.Buckets.ShareAsync(link, caller, cancellation),
                    cancellation
                );
                run.Print([KeyValuePair.Create("url", url)], _ => Console.Out.WriteLine(url));
            }
        );
    }
}
