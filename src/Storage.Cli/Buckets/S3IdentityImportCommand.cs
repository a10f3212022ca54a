using System.CommandLine;
using Google.Protobuf;
using Storage.Cli.Commands;
using Storage.Coding;
using Storage.Contracts;
using Storage.S3.Users;

namespace Storage.Cli.Buckets;

/// <summary><c>s3 import-identities</c>: takes over the users of a MinIO.</summary>
internal static class S3IdentityImportCommand
{
    public static Verb Build()
    {
        var verb = new Verb(
            "import-identities",
            "Takes over a MinIO's users, groups, service accounts and policies; it may be repeated.",
            "storage s3 import-identities old-iam-info.zip --user minio"
        );
        var file = verb.Argument<string>("FILE", "The zip of 'mc admin cluster iam export'; - for the standard input.");
        var user = verb.Option<string?>("--user", "The user whose IAM users they become; needed if there are several.");
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new ImportS3IdentitiesRequest
                {
                    User = run.Get(user) ?? "",
                    Archive = ByteString.CopyFrom(
                        UserText.ReadFileOrInput(run.Get(file), S3Admin.LargestIdentityExport)
                    ),
                };
                S3IdentityImport done = await run.CallAsync(
                    (services, caller) => services.S3Users.ImportIdentitiesAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(
                    done,
                    $"{done.User} has taken over {done.Users} users, {done.Groups} groups, {done.Policies} policies "
                        + $"and {done.Keys} keys."
                        + (done.Problems.Count > 0 ? " These things are not as they were:" : "")
                        + string.Concat(done.Problems.Select(problem => "\n  " + problem))
                );
            }
        );
    }
}
