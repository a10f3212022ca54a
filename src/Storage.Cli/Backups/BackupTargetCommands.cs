using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Buckets;
using Storage.Cli.Commands;
using Storage.Cli.Volumes;
using Storage.Contracts;
using Storage.S3Client.Credentials;

namespace Storage.Cli.Backups;

/// <summary><c>volume backup target</c>: buckets whose keys the cluster keeps.</summary>
internal static class BackupTargetCommands
{
    private static readonly Option<string?> s_endpoint = new("--endpoint")
    {
        Description = "The S3 store, as every gateway reaches it. Default: $AWS_ENDPOINT_URL, else AWS.",
        HelpName = "URL",
    };

    private static readonly Option<string?> s_keyFile = new("--key-file")
    {
        Description = "File whose content is the backups' passphrase, every byte of it. The cluster keeps a copy.",
        HelpName = "FILE",
    };

    private static readonly Option<string[]> s_allow = new("--allow")
    {
        Description =
            "A POOL or POOL/NAMESPACE whose tenants may use it, or with PLACE:restore only restore from it; may be "
            + "repeated. Operators always may.",
        HelpName = "PLACE",
        DefaultValueFactory = _ => [],
    };

    private static readonly Option<bool> s_readOnly = new("--read-only")
    {
        Description = "Use it only for restores and imports.",
    };

    private static readonly Option<bool> s_createBucket = new("--create-bucket")
    {
        Description = "Create the bucket if it does not exist.",
    };

    private static readonly Option<bool> s_replace = new("--replace")
    {
        Description = "Replace all settings of a target that has this name.",
    };

    public static Command Build() =>
        StorageCommand.Group(
            "target",
            "Buckets whose keys the cluster keeps, so that gateways can make backups.",
            Add(),
            List(),
            Remove()
        );

    private static Argument<string> Name() => new("NAME") { Description = "The target's name." };

    private static Verb Add()
    {
        var verb = new Verb(
            "add",
            "Tries a bucket out, and stores it with its keys.",
            "storage volume backup target add offsite backups --endpoint https://s3.example.org --allow volumes/shop"
        );
        var name = verb.Takes(Name());
        var url = verb.Argument<string>("BUCKET", "The bucket, or a part of it: BUCKET/PREFIX.");
        verb.Add(s_endpoint);
        var credentials = verb.Takes(OtherStore.Credentials());
        var region = verb.Takes(OtherStore.Region());
        verb.Add(OtherStore.CaFile);
        verb.Add(s_keyFile);
        verb.Add(s_allow);
        verb.Add(s_readOnly);
        verb.Add(s_createBucket);
        verb.Add(s_replace);
        return verb.Does(
            async (run, cancellation) =>
            {
                var profile = new AwsProfile(run.Get(credentials));
                StoreKeys keys = await OtherStore.ReadKeysAsync(profile, cancellation);
                var request = new AddBackupTargetRequest
                {
                    Name = run.Get(name),
                    Url = run.Get(url),
                    Endpoint = run.Get(s_endpoint) ?? profile.FindEndpoint() ?? "",
                    Region = OtherStore.ReadRegion(run, region, profile),
                    CaPem = OtherStore.ReadCaFile(run),
                    AccessKey = keys.AccessKey,
                    SecretKey = keys.SecretKey,
                    Allow = { run.Get(s_allow) },
                    ReadOnly = run.Get(s_readOnly),
                    CreateBucket = run.Get(s_createBucket),
                    Replace = run.Get(s_replace),
                };
                if (run.Get(s_keyFile) is { } file)
                {
                    request.Passphrase = PassphraseOptions.ReadOfBackups(file);
                }

                BackupTarget target = await run.CallAsync(
                    (services, caller) => services.BackupTargets.AddAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(target, $"backup target {target.Name} is {target.Url}");
            }
        );
    }

    private static Verb List() =>
        new Verb("ls", "The targets, without their secrets.", "storage volume backup target ls").Does(
            async (run, cancellation) =>
            {
                // One page holds more targets than a cluster may have.
                var request = new ListBackupTargetsRequest { PageSize = 1000 };
                ListBackupTargetsReply reply = await run.CallAsync(
                    (services, caller) => services.BackupTargets.ListAsync(request, caller, cancellation),
                    cancellation
                );
                Table table = Terminal.Table("NAME", "BUCKET", "STORE", "ENCRYPTED", "USE", "OPEN TO");
                foreach (BackupTarget target in reply.Targets)
                {
                    table.Row(
                        target.Name,
                        target.Url,
                        target.Endpoint.Length > 0 ? target.Endpoint : $"AWS {target.Region}",
                        target.Encrypted ? "yes" : "no",
                        target.ReadOnly ? "read" : "read, write",
                        string.Join(", ", target.Allow.DefaultIfEmpty("(operators)"))
                    );
                }

                run.Print(reply.Targets, console => console.Write(table));
            }
        );

    private static Verb Remove()
    {
        var verb = new Verb(
            "rm",
            "Forgets a target, its keys and its passphrase. The backups stay in the bucket.",
            "storage volume backup target rm offsite"
        );
        var name = verb.Takes(Name());
        verb.Add(WaiverOptions.SkipUnreadable);
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new RemoveBackupTargetRequest
                {
                    Name = run.Get(name),
                    SkipUnreadable = run.Get(WaiverOptions.SkipUnreadable),
                };
                RemoveBackupTargetReply reply = await run.CallAsync(
                    (services, caller) => services.BackupTargets.RemoveAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(reply, $"backup target {request.Name} {(reply.Removed ? "is removed" : "does not exist")}");
            }
        );
    }
}
