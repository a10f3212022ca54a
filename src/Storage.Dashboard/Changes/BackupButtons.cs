using Storage.Contracts;

namespace Storage.Dashboard;

/// <summary>The buttons for backups. Each calls one method of a service, in the user's name. Gateways make and restore
/// the backups, so that their data does not pass through a monitor.</summary>
internal static class BackupButtons
{
    public const string OverwriteWarning =
        "Writes the backup over the volume. A snapshot keeps what the volume holds now. Stop its guest first.";

    public static IReadOnlyList<Button> All { get; } =
    [
        new(
            "volume backup create",
            Privilege.Volumes,
            "{volume} --target={target} --freeze? --require-freeze? --detach",
            CreateAsync
        ),
        new("volume restore", Privilege.Volumes, "{backup} {+name} --target={target} --detach", RestoreAsync),
        new("volume restore --in-place", Privilege.Volumes, "!{backup} --target={target} --detach", OverwriteAsync)
        {
            Warning = OverwriteWarning,
        },
        new("volume backup rm", Privilege.Volumes, "!{*backup} --target={target}", RemoveAsync),
        new(
            "volume backup target add",
            Privilege.Admin,
            "{name} {bucket} --endpoint={endpoint}? --region={region} --access-key={access} --secret-key={secret} "
                + "--passphrase={=passphrase}? --allow={allow}? --ca-pem={#authority}? --create-bucket? "
                + "--read-only?",
            AddTargetAsync
        )
        {
            Kind = WorkKind.Data,
            HasPrivateArguments = true,
            Secrets =
            [
                ("--access-key", ""),
                ("--secret-key", "--credentials=FILE"),
                ("--passphrase", "--key-file=FILE"),
                ("--ca-pem", "--ca-file=FILE"),
            ],
        },
        new("volume backup target rm", Privilege.Admin, "!{name}", async run =>
        {
            await run.CallAsync(all =>
                all.BackupTargets.RemoveAsync(new() { Name = run.Subject }, run.Caller, default)
            );
            return $"backup target {run.Subject} is forgotten; its backups stay in the bucket";
        }) { Kind = WorkKind.Data },
        new("volume accept-lapse", Privilege.Volumes, "!{volume}", AcceptAsync),
    ];

    private static string Tell(Job job) => $"job {job.Id} ({job.Kind} {job.Description}): {job.State}; see Jobs";

    private static async Task<string> CreateAsync(ChangeRun run)
    {
        var request = new CreateBackupRequest { Target = run.Change.Option("target"), Volumes = { run.Subject } };
        (request.Freeze, request.RequireFreeze) = (run.Change.Has("freeze"), run.Change.Has("require-freeze"));
        return Tell(await run.CallAsync(all => all.Jobs.StartAsync(all.BackupJob, request, run.Caller, default)));
    }

    private static async Task<string> RestoreAsync(ChangeRun run)
    {
        var request = new RestoreBackupRequest
        {
            Target = run.Change.Option("target"),
            Backup = run.Subject,
            Volume = run.Change.Values[1],
            Exclusive = true,
        };
        return Tell(await run.CallAsync(all => all.Jobs.StartAsync(all.RestoreJob, request, run.Caller, default)));
    }

    private static async Task<string> OverwriteAsync(ChangeRun run)
    {
        var request = new RestoreBackupRequest
        {
            Target = run.Change.Option("target"),
            Backup = run.Subject,
            InPlace = true,
        };
        return Tell(
            await run.CallAsync(all => all.Jobs.StartAsync(all.InPlaceRestoreJob, request, run.Caller, default))
        );
    }

    private static async Task<string> AddTargetAsync(ChangeRun run)
    {
        Change form = run.Change;
        if (
            (form.FindOption("passphrase") ?? "")
            != (form.Fields.FirstOrDefault(one => one.Name == "again").Value ?? "")
        )
        {
            throw new Coding.OperatorException("the two passphrases differ.");
        }

        var request = new AddBackupTargetRequest
        {
            Name = run.Subject,
            Url = form.Values[1],
            Endpoint = form.FindOption("endpoint") ?? "",
            Region = form.Option("region"),
            AccessKey = form.Option("access-key"),
            SecretKey = form.Option("secret-key"),
            Passphrase = Google.Protobuf.ByteString.CopyFromUtf8(form.FindOption("passphrase") ?? ""),
            Allow = { form.FindOption("allow")?.Split([',', ' '], StringSplitOptions.RemoveEmptyEntries) ?? [] },
            CaPem = form.FindAuthorities(),
            CreateBucket = form.Has("create-bucket"),
            ReadOnly = form.Has("read-only"),
        };
        BackupTarget target = await run.CallAsync(all => all.BackupTargets.AddAsync(request, run.Caller, default));
        return $"backup target {target.Name} is {target.Url}, {(target.Encrypted ? "" : "not ")}encrypted";
    }

    private static async Task<string> AcceptAsync(ChangeRun run)
    {
        var request = new AcceptLapsesRequest { Volume = run.Subject };
        AcceptedLapses reply = await run.CallAsync(all => all.Protection.AcceptAsync(request, run.Caller, default));
        return $"volume {run.Subject}: {string.Join("; ", reply.Lapses.DefaultIfEmpty("no lapse"))} (accepted)";
    }

    private static async Task<string> RemoveAsync(ChangeRun run)
    {
        var request = new RemoveBackupsRequest
        {
            Target = run.Change.Option("target"),
            Backups = { run.Subject },
            MustExist = true,
        };
        RemoveBackupsReply reply = await run.CallAsync(all => all.Backups.RemoveAsync(request, run.Caller, default));
        return $"backup {string.Join(", ", reply.Removed)} removed";
    }
}
