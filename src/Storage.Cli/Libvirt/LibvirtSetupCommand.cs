using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Cli.Volumes;
using Storage.Nodes.Libvirt;
using Storage.Nodes.Results;

namespace Storage.Cli.Libvirt;

/// <summary><c>libvirt setup</c>.</summary>
internal static class LibvirtSetupCommand
{
    public static Verb Build()
    {
        var verb = new Verb(
            "setup",
            "Installs libvirt's hook, and lets QEMU reach the gateway. It says what it changes, and may be repeated.",
            "storage libvirt setup",
            "storage libvirt setup --wait 2h",
            "storage libvirt setup --undo"
        );
        var wait = verb.Option<string?>(
            "--wait",
            "How long a guest's start waits for the gateway and the cluster, 10s to 1d; default 30m.",
            "TIME"
        );
        verb.Add(VhostCommands.ApiSocket);
        var gateway = verb.Option<string?>(
            "--gateway",
            "The gateway of NBD disks. Default: that of this machine, or else the first that is up.",
            "HOST[:PORT]"
        );
        var node = verb.Option<string?>(
            "--node",
            "Without a gateway on this machine: how others know it. Default: by its identity.",
            "NAME"
        );
        var undo = verb.Option<bool>("--undo", "Remove all that the setup has added.");
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new SetupRequest
                {
                    ApiSocket = run.Get(VhostCommands.ApiSocket),
                    Gateway = run.Get(gateway),
                    Node = run.Get(node),
                    Wait = run.Get(wait) is { } text
                        ? Durations.Parse(text, TimeSpan.FromSeconds(10), TimeSpan.FromDays(1), ServiceCalls.Warn)
                        : null,
                };
                if (run.Get(undo) && request != new SetupRequest())
                {
                    throw new OperatorException("--undo takes no other options.");
                }

                var installer = new HypervisorInstaller(setup => setup.OpenHook(ServiceCalls.Warn));
                HypervisorSetup result;
                if (run.Get(undo))
                {
                    result = await installer.UndoAsync(cancellation);
                }
                else
                {
                    LibvirtCommands.UseClusterOfSetup(run);
                    result = await installer.InstallAsync(run.Cluster, request, cancellation);
                }

                string nothing = run.Get(undo)
                    ? "this machine was not set up"
                    : $"nothing was changed: this machine is set up as {result.Node}";
                run.Print(result, string.Join('\n', result.Changes.DefaultIfEmpty(nothing)));
                result.Advice.ToList().ForEach(ServiceCalls.Warn);
            }
        );
    }
}
