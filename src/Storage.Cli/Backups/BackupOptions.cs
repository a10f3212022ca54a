using System.CommandLine;
using Storage.Cli.Buckets;
using Storage.Cli.Commands;
using Storage.Cli.Volumes;
using Storage.Contracts;
using Storage.Services;

namespace Storage.Cli.Backups;

/// <summary>The options that say where backups lie, and which ones stay.</summary>
internal static class BackupOptions
{
    private const string BucketVariable = "STORAGE_BACKUP_BUCKET";

    private static readonly Option<string?> s_bucket = new("--bucket", "-b")
    {
        Description = $"The bucket, or a part of it: BUCKET/PREFIX. Default: ${BucketVariable}.",
        HelpName = "BUCKET",
    };

    private static readonly Option<string?> s_endpoint = new("--endpoint")
    {
        Description = "The S3 store. Default: $AWS_ENDPOINT_URL, else AWS.",
        HelpName = "URL",
    };

    private static readonly Option<string?> s_credentials = new("--credentials")
    {
        Description =
            "File with the store's keys, as of the AWS CLI. Default: $AWS_ACCESS_KEY_ID and $AWS_SECRET_ACCESS_KEY, "
            + "else ~/.aws/credentials.",
        HelpName = "FILE",
    };

    private static readonly Option<string?> s_keyFile = new("--key-file")
    {
        Description =
            "File whose content is the backups' passphrase, every byte of it; '-' reads standard input. The first "
            + "backup in a bucket decides whether they are encrypted.",
        HelpName = "FILE",
    };

    private static readonly Option<string?> s_target = new("--target")
    {
        Description = "A target of the cluster ('volume backup target ls'), in place of a bucket and its keys.",
        HelpName = "NAME",
    };

    private static readonly Option<int> s_last = Keep("last", "backups");
    private static readonly Option<int> s_hourly = Keep("hourly", "hours");
    private static readonly Option<int> s_daily = Keep("daily", "days");
    private static readonly Option<int> s_weekly = Keep("weekly", "weeks");
    private static readonly Option<int> s_monthly = Keep("monthly", "months");

    private static readonly Option<string?> s_zone = new("--time-zone")
    {
        Description = "The zone of times of day, and in which days begin, such as Europe/Berlin; default UTC.",
        HelpName = "ZONE",
    };

    /// <summary>Adds the options that name a bucket or a target.</summary>
    public static Verb WithBucket(this Verb verb)
    {
        foreach (
            Option option in (Option[])[s_bucket, s_endpoint, s_credentials, OtherStore.CaFile, s_keyFile, s_target]
        )
        {
            verb.Add(option);
        }

        return verb;
    }

    /// <summary>Adds the options <c>--keep-…</c> and <c>--time-zone</c>.</summary>
    public static Verb WithRetention(this Verb verb)
    {
        foreach (Option<int> rule in (Option<int>[])[s_last, s_hourly, s_daily, s_weekly, s_monthly])
        {
            verb.Add(rule);
        }

        verb.Add(s_zone);
        return verb;
    }

    /// <summary>The target's name; empty if the command names a bucket.</summary>
    public static string Target(Invocation run) => run.Get(s_target) ?? "";

    /// <summary>The bucket that the command names; null if it names a target.</summary>
    public static DirectBucket? Bucket(Invocation run)
    {
        if (run.Has(s_target))
        {
            return
                ((Option[])[s_bucket, s_endpoint, s_credentials, OtherStore.CaFile, s_keyFile]).FirstOrDefault(run.Has)
                    is { } other
                ? throw new OperatorException($"a target has its own bucket and keys: leave {other.Name} out.")
                : null;
        }

        string place = run.Get(s_bucket)
            ?? Environment.GetEnvironmentVariable(BucketVariable)
            ?? throw new OperatorException(
                $"name a bucket with --bucket, or in ${BucketVariable}; or a target with --target."
            );
        byte[]? passphrase = run.Get(s_keyFile) is { } file
            ? PassphraseOptions.ReadOfBackups(file).ToByteArray()
            : null;
        return new DirectBucket(place, run.Get(s_endpoint), run.Get(s_credentials), passphrase)
        {
            CaPem = OtherStore.ReadCaFile(run),
        };
    }

    /// <summary>The rules of the options <c>--keep-…</c>.</summary>
    public static BackupRetention Retention(Invocation run)
    {
        var keep = new BackupRetention
        {
            Last = run.Get(s_last),
            Hourly = run.Get(s_hourly),
            Daily = run.Get(s_daily),
            Weekly = run.Get(s_weekly),
            Monthly = run.Get(s_monthly),
        };
        if (Zone(run) is { Id: not "UTC" } zone)
        {
            keep.TimeZone = zone.Id;
        }

        return keep;
    }

    /// <summary>The zone of <c>--time-zone</c>; null if it is not given.</summary>
    public static TimeZoneInfo? Zone(Invocation run) => run.Get(s_zone) is { } name ? TimeZones.Find(name) : null;

    private static Option<int> Keep(string rule, string units) =>
        new($"--keep-{rule}")
        {
            Description =
                rule == "last"
                    ? "Keep so many of each volume's newest backups."
                    : $"Keep the newest backup of each of so many {units} that have one.",
            HelpName = "N",
            Validators =
            {
                result =>
                {
                    if (result.Tokens is [{ Value: ['-', ..] }])
                    {
                        result.AddError($"--keep-{rule} takes a number from 0 on.");
                    }
                },
            },
        };
}
