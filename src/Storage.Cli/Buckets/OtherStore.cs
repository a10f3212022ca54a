using System.CommandLine;
using Storage.Cli.Commands;
using Storage.S3Client.Credentials;
using Storage.Security;

namespace Storage.Cli.Buckets;

/// <summary>How commands are told of another S3 store.</summary>
internal static class OtherStore
{
    public static Option<string?> Credentials() =>
        new("--credentials")
        {
            Description =
                "File with the store's keys, as of the AWS CLI. Default: $AWS_ACCESS_KEY_ID and "
                + "$AWS_SECRET_ACCESS_KEY, else ~/.aws/credentials.",
            HelpName = "FILE",
        };

    public static Option<string?> CaFile { get; } =
        new("--ca-file")
        {
            Description = "The authorities of the store's certificate, as PEM. Default: those of the system.",
            HelpName = "FILE",
        };

    /// <summary>The authorities of <see cref="CaFile"/> as PEM; empty if it is not given.</summary>
    public static string ReadCaFile(Invocation run) => OutsideTrust.ReadFile(run.Get(CaFile));

    public static Option<string> Region() =>
        new("--region")
        {
            Description = "The region that the other store expects; $AWS_REGION or the profile may name it too.",
            DefaultValueFactory = _ => "us-east-1",
        };

    /// <summary>Reads keys for gateways to keep. They are no option, since others can see a command line.</summary>
    public static async ValueTask<StoreKeys> ReadKeysAsync(AwsProfile profile, CancellationToken cancellation)
    {
        StoreKeys keys = await profile.FindKeys(TimeProvider.System).GetAsync(cancellation);
        return keys.SessionToken is null
            ? keys
            : throw new OperatorException(
                "these are temporary credentials (they have a session token), and gateways need the store's keys for "
                    + "good. Name a file with lasting keys: --credentials FILE"
            );
    }

    /// <summary>The region of <see cref="Region"/> if the user gave one, else that of the profile.</summary>
    public static string ReadRegion(Invocation run, Option<string> region, AwsProfile profile) =>
        run.Has(region) ? run.Get(region)! : profile.FindRegion();
}
