using Storage.Coding;
using Storage.Contracts;
using Storage.S3.Authentication;
using Storage.Services;

namespace Storage.Dashboard;

/// <summary>The buttons for buckets and S3 users. Each calls one method of a service, in the user's name.</summary>
internal static class BucketButtons
{
    public static IReadOnlyList<Button> All { get; } =
    [
        new("s3 bucket create", Privilege.Buckets, "{name} --owner={owner}", CreateAsync),
        new("s3 bucket rm", Privilege.Buckets, "!{bucket}", RemoveAsync),
        new("s3 bucket recount", Privilege.Buckets, "{bucket}", RecountAsync),
        new("s3 bucket set", Privilege.Buckets, "{bucket} --tier={tier}", SetTierAsync),
        Setting("versioning", "{bucket} {state}", form => new() { Versioning = form.Values[1] }),
        Setting("policy", "!{bucket} {#policy}", form =>
            new() { Policy = form.Values[1] is "none" ? "" : form.Values[1] }
        ),
        Setting(
            "lifecycle",
            "!{bucket} {rule} --prefix={=prefix}? --expire-days={days}? --old-version-days={versions}? "
                + "--upload-days={uploads}? --remove?",
            form => form.Has("remove") ? new() { RemoveRule = form.Values[1] } : new() { Rule = RuleOf(form) }
        ),
        new("s3 bucket rm-object", Privilege.Buckets, "!{bucket} {*%key}", RemoveObjectAsync),
        new("s3 bucket share", Privilege.Buckets, "{bucket} {*%key} --endpoint={endpoint} --for={time}", ShareAsync),
        new(
            "s3 quota",
            Privilege.Buckets,
            "--bucket={bucket} --max-size={size}? --max-objects={objects}?",
            SetQuotaAsync
        ),
        VolumeButtons.Proof(ProofSubject.Bucket, "bucket"),
        new("s3 user create", Privilege.Admin, "{name}", CreateUserAsync) { Kind = WorkKind.Data },
        new("s3 user info", Privilege.Admin, "{name}", ShowUserAsync) { Kind = WorkKind.Data },
        new("s3 user suspend", Privilege.Admin, "!{name}", SuspendUserAsync) { Kind = WorkKind.Data },
        new("s3 user resume", Privilege.Admin, "{name}", ResumeUserAsync) { Kind = WorkKind.Data },
        new("s3 user rm", Privilege.Admin, "!{name}", RemoveUserAsync) { Kind = WorkKind.Data },
    ];

    private static Button Setting(string name, string pattern, Func<Change, ConfigureBucketRequest> read) =>
        new($"s3 bucket {name}", Privilege.Buckets, pattern, async run =>
        {
            ConfigureBucketRequest request = read(run.Change);
            request.Bucket = run.Subject;
            await run.CallAsync(all => all.Buckets.ConfigureAsync(request, run.Caller, default));
            return $"the {name} of bucket {run.Subject} is changed"
                + (request.Rule is { } rule ? $"; rule {rule.Id} holds for {BucketRules.ScopeOf(rule)}" : "");
        }) { HasPrivateArguments = name == "policy" };

    private static BucketRule RuleOf(Change form) =>
        BucketRules.Of(
            form.Values[1],
            form.FindOption("prefix"),
            form.FindCount("expire-days", "days"),
            form.FindCount("old-version-days", "days"),
            form.FindCount("upload-days", "days")
        );

    private static async Task<string> CreateAsync(ChangeRun run)
    {
        var request = new CreateBucketRequest { Bucket = run.Subject, Owner = run.Change.Option("owner") };
        BucketChange change = await run.CallAsync(all => all.Buckets.CreateAsync(request, run.Caller, default));
        return $"bucket {change.Bucket} belongs to {change.Owner}";
    }

    private static async Task<string> RemoveAsync(ChangeRun run)
    {
        var request = new RemoveBucketRequest { Bucket = run.Subject, MustExist = true };
        await run.CallAsync(all => all.Buckets.RemoveAsync(request, run.Caller, default));
        return $"bucket {request.Bucket} removed";
    }

    private static async Task<string> SetTierAsync(ChangeRun run)
    {
        var request = new SetBucketTierRequest { Bucket = run.Subject, Tier = run.Change.Option("tier") };
        BucketInfo bucket = await run.CallAsync(all => all.Wishes.SetOfBucketAsync(request, run.Caller, default));
        return $"bucket {bucket.Name}: tier {request.Tier}";
    }

    private static async Task<string> RecountAsync(ChangeRun run)
    {
        var request = new RecountBucketRequest { Bucket = run.Subject };
        BucketCount count = await run.CallAsync(all => all.Buckets.RecountAsync(request, run.Caller, default));
        string counters = count switch
        {
            { CountedObjects: null } => "it has counters from now on",
            { Differs: false } => "its counters are right",
            _ => $"its counters were corrected from {count.CountedObjects} objects and {count.CountedBytes} bytes",
        };
        return $"bucket {count.Bucket} holds {count.Objects} objects and {count.Bytes} bytes; {counters}";
    }

    private static async Task<string> RemoveObjectAsync(ChangeRun run)
    {
        var request = new RemoveBucketObjectRequest
        {
            Bucket = run.Subject,
            Key = run.Change.Values[1],
            MustExist = true,
        };
        BucketChange change = await run.CallAsync(all => all.Buckets.RemoveObjectAsync(request, run.Caller, default));
        return change.ObjectRemoved ? $"object {request.Key} removed" : $"there is no object {request.Key}";
    }

    private static Task<string> ShareAsync(ChangeRun run)
    {
        var link = new ObjectLink(
            S3Fields.Address(run.Change.Option("endpoint")),
            run.Cluster.S3Region,
            run.Subject,
            run.Change.Values[1],
            Durations.Parse(run.Change.Option("for"), warn: run.Caller.Warn)
        );
        return run.CallAsync(all => all.Buckets.ShareAsync(link, run.Caller, default));
    }

    private static async Task<string> SetQuotaAsync(ChangeRun run)
    {
        var quota = new S3Limits
        {
            MaxBytes = run.Change.FindOption("max-size") is { } size ? Amount.ParseBytes(size, run.Caller.Warn) : null,
            MaxObjects = run.Change.FindOption("max-objects") is { } count ? Amount.ParseCount(count, "objects") : null,
        };
        var request = new SetBucketQuotaRequest { Bucket = run.Change.Option("bucket"), Quota = quota };
        S3QuotaChange change = await run.CallAsync(all => all.Buckets.SetQuotaAsync(request, run.Caller, default));
        return $"bucket {change.Bucket}: {S3Fields.QuotaOf(change.Quota).Describe()}";
    }

    private static async Task<string> CreateUserAsync(ChangeRun run)
    {
        var request = new CreateS3UserRequest { Id = run.Subject, Exclusive = true };
        return TextOf(await run.CallAsync(all => all.S3Users.CreateAsync(request, run.Caller, default)));
    }

    private static async Task<string> ShowUserAsync(ChangeRun run) =>
        TextOf(
            await run.CallAsync(all =>
                all.S3Users.GetAsync(new GetS3UserRequest { User = run.Subject }, run.Caller, default)
            )
        );

    private static async Task<string> SuspendUserAsync(ChangeRun run) =>
        S3UserText.SuspensionOf(
            await run.CallAsync(all => all.S3Users.SuspendAsync(new() { User = run.Subject }, run.Caller, default))
        );

    private static async Task<string> ResumeUserAsync(ChangeRun run) =>
        S3UserText.SuspensionOf(
            await run.CallAsync(all => all.S3Users.ResumeAsync(new() { User = run.Subject }, run.Caller, default))
        );

    private static async Task<string> RemoveUserAsync(ChangeRun run)
    {
        var request = new RemoveS3UserRequest { User = run.Subject, MustExist = true };
        await run.CallAsync(all => all.S3Users.RemoveAsync(request, run.Caller, default));
        return $"user {request.User} removed";
    }

    private static string TextOf(S3UserInfo user) => string.Join('\n', S3UserText.LinesOf(user));
}
