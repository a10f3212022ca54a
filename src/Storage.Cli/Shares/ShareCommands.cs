using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Cli.Volumes;
using Storage.Contracts;
using Storage.Services;
using VolumeName = Storage.Block.VolumeName;

namespace Storage.Cli.Shares;

/// <summary><c>storage share</c>, with its verbs <c>create</c>, <c>resize</c> and <c>rm</c>.</summary>
internal static class ShareCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "share",
            "Shared folders, which several machines mount by NFS. Snapshots, backups and limits are those of volumes.",
            Create(),
            ShareQueryCommands.List(),
            ShareQueryCommands.Info(),
            ShareAccessCommands.Allow(),
            ShareAccessCommands.Deny(),
            ShareClientCommands.List(),
            ShareClientCommands.Evict(),
            NativeCommand.IsRunning ? null : ShareMountCommands.Mount(),
            NativeCommand.IsRunning ? null : ShareMountCommands.Unmount(),
            NativeCommand.IsRunning ? null : ShareMountCommands.List(),
            Resize(),
            Remove(),
            NativeCommand.IsRunning ? null : ShareRepairCommands.Check(),
            NativeCommand.IsRunning ? null : ShareRepairCommands.Salvage(),
            NativeCommand.IsRunning ? null : ShareRepairCommands.Adopt()
        );

    public static Argument<string> Name() =>
        new("SHARE")
        {
            Description = "NAME, POOL/NAME for another pool than 'volumes', POOL/NAMESPACE/NAME, or id:UUID.",
        };

    private static Verb Create()
    {
        var verb = new Verb(
            "create",
            "Creates an empty share, and prints the line that mounts it.",
            "storage share create team --size 1TiB --allow 10.0.0.0/24",
            "storage share create isos --size 100G --allow 10.0.0.7,10.0.0.8 --no-root-squash"
        );
        var name = verb.Takes(Name());
        var size = verb.Option<string>(
            "--size",
            "Its size, as in 100G; 32MiB to 1PiB. It can grow later, but not shrink.",
            isRequired: true,
            alias: "-s"
        );
        var allow = verb.Option<string[]>(
            "--allow",
            "Networks or addresses that are admitted, separated by commas; may be repeated.",
            "NETWORK"
        );
        ShareRuleOptions.AddTo(verb);
        verb.Add(ShareAccessCommands.Port);
        verb.Add(PassphraseOptions.Encrypt);
        verb.Add(PassphraseOptions.KeyFile);
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new CreateShareRequest
                {
                    Volume = run.Get(name),
                    Size = VolumeSizes.Parse(run.Get(size)!, ServiceCalls.Warn),
                    Rules = { ShareRuleOptions.RulesOf(run, run.Get(allow) ?? []) },
                    Port = run.Get(ShareAccessCommands.Port),
                };
                if (PassphraseOptions.ForNewVolume(run, VolumeName.Parse(request.Volume)) is { } passphrase)
                {
                    request.Passphrase = passphrase;
                }

                Share share = await run.CallAsync(
                    (services, caller) => services.Shares.CreateAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(share, ShareMessages.Tell(share));
            }
        );
    }

    private static Verb Resize()
    {
        var verb = new Verb(
            "resize",
            "Makes a share larger, also while it is mounted.",
            "storage share resize team 2TiB"
        );
        var name = verb.Takes(Name());
        var size = verb.Argument<string>("SIZE", "The new size, as in 2TiB.");
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new ResizeShareRequest
                {
                    Volume = run.Get(name),
                    Size = VolumeSizes.Parse(run.Get(size), ServiceCalls.Warn),
                };
                Share share = await run.CallAsync(
                    (services, caller) => services.Shares.ResizeAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(share, $"share {share.FullName} has {Amount.Bytes(share.Size)}");
            }
        );
    }

    private static Verb Remove()
    {
        var options = new RemovalOptions();
        var verb = new Verb(
            "rm",
            "Removes a share: it goes to the trash, from where 'volume trash restore' brings it back.",
            "storage share rm team",
            "storage share rm team --now"
        );
        var name = verb.Takes(Name());
        verb.Add(options.Now);
        verb.Add(options.WithSnapshots);
        verb.Add(options.Keep);
        var force = verb.Option<bool>("--force", "Also while clients use it; their mounts hang then.");
        return verb.Does(
            async (run, cancellation) =>
            {
                string wanted = VolumeOutput.Shown(run.Get(name));
                var request = new RemoveShareRequest
                {
                    Volume = run.Get(name),
                    Now = run.Get(options.Now),
                    WithSnapshots = run.Get(options.WithSnapshots),
                    Force = run.Get(force),
                    MustExist = true,
                };
                if (options.KeepSecondsOf(run) is { } seconds)
                {
                    request.KeepSeconds = seconds;
                }

                VolumeRemovalResult result = await run.CallAsync(
                    $"removing {wanted}",
                    (services, caller) => services.Shares.RemoveAsync(request, caller, cancellation),
                    cancellation
                );
                VolumeOutput.Say(run, RemovalOptions.Tell("share", wanted, result));
            }
        );
    }
}
