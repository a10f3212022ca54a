using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Contracts;

namespace Storage.Cli.Targets;

/// <summary><c>target</c>: volumes that are exported by iSCSI or NVMe/TCP.</summary>
internal static class TargetCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "target",
            "Volumes that are exported to hosts by NVMe/TCP or iSCSI.",
            TargetAddCommand.Build(),
            List(),
            Show(),
            Remove(),
            Reservations()
        );

    public static Argument<string> Volume() =>
        new("VOLUME") { Description = "The volume, or VOLUME@SNAPSHOT for a snapshot." };

    public static Option<string[]> Hosts(string description) =>
        new("--host", "--initiator") { Description = description, HelpName = "NQN|IQN" };

    private static Verb List()
    {
        var verb = new Verb("ls", "Lists the targets, with their hosts and optimized paths.", "storage target ls");
        var pool = verb.Option<string?>("--pool", "Only this pool's.", "POOL");
        return verb.Does(
            async (run, cancellation) =>
            {
                List<BlockTarget> targets = await run.ListAllAsync(
                    (services, caller, token) =>
                        services.TargetListing.ListAsync(
                            new()
                            {
                                Pool = run.Get(pool) ?? "",
                                PageSize = Services.Pages.Largest,
                                PageToken = token,
                            },
                            caller,
                            cancellation
                        ),
                    page => page.Targets,
                    page => page.NextPageToken,
                    cancellation
                );
                targets = [.. targets.OrderBy(target => target.Volume, StringComparer.Ordinal)];
                run.Print(targets, console => TargetOutput.List(console, targets));
            }
        );
    }

    private static Verb Show()
    {
        var verb = new Verb(
            "info",
            "Shows a target's paths and hosts, and the commands that connect each host.",
            "storage target info vm1",
            "storage target info vm1 --secrets"
        );
        var volume = verb.Takes(Volume());
        var secrets = verb.Option<bool>("--secrets", "Show the hosts' secrets too.");
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new GetTargetRequest { Volume = run.Get(volume) };
                BlockTarget target = await run.CallAsync(
                    (services, caller) =>
                        run.Get(secrets)
                            ? services.Targets.RevealAsync(request, caller, cancellation)
                            : services.Targets.GetAsync(request, caller, cancellation),
                    cancellation
                );
                TargetOutput.Print(run, target);
            }
        );
    }

    private static Verb Remove()
    {
        var verb = new Verb(
            "rm",
            "Removes a target or some of its hosts, and cuts those hosts off. The volume stays.",
            "storage target rm vm1",
            "storage target rm vm1 --initiator iqn.2004-10.com.example:node1"
        );
        var volume = verb.Takes(Volume());
        var hosts = verb.Takes(Hosts("Remove only this host; may be repeated. The target goes with its last host."));
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new RemoveTargetRequest
                {
                    Volume = run.Get(volume),
                    Hosts = { run.Get(hosts) ?? [] },
                    MustExist = true,
                };
                RemoveTargetReply reply = await run.CallAsync(
                    (services, caller) => services.Targets.RemoveAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(reply, Services.TargetText.Tell(reply));
                if (Services.TargetText.WarningOf(reply) is { } warning)
                {
                    ServiceCalls.Warn(warning);
                    return Verb.Failure;
                }

                return 0;
            }
        );
    }

    private static Verb Reservations()
    {
        var verb = new Verb(
            "reservations",
            "Shows the keys that hosts have registered with a volume, and who has reserved it.",
            "storage target reservations vm1",
            "storage target reservations vm1 --clear"
        );
        var volume = verb.Takes(Volume());
        var clear = verb.Option<bool>(
            "--clear",
            "Remove them all. Hosts that a cluster has fenced by them can write again."
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new GetTargetRequest { Volume = run.Get(volume) };
                Reservations found = await run.CallAsync(
                    (services, caller) =>
                        run.Get(clear)
                            ? services.Reservations.ClearAsync(request, caller, cancellation)
                            : services.Reservations.GetAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(found, console => TargetOutput.Reservations(console, found, run.Get(clear)));
            }
        );
    }
}
