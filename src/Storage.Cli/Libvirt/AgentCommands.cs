using System.CommandLine;
using System.Net;
using Storage.Cli.Commands;
using Storage.Nodes.Libvirt;

namespace Storage.Cli.Libvirt;

/// <summary>The commands of a hypervisor that freeze and thaw its guests.</summary>
internal static class AgentCommands
{
    private static readonly Option<string> s_connect = new("--connect")
    {
        Description = "The libvirt that runs the guests.",
        HelpName = "URI",
        DefaultValueFactory = _ => Virsh.SystemUri,
    };

    public static Verb Agent()
    {
        var verb = new Verb(
            "agent",
            "Freezes this machine's guests when a snapshot or backup asks for it. It runs in the foreground; "
                + "storage-libvirt.service starts it.",
            "storage libvirt agent"
        );
        var name = verb.Option<string?>(
            "--name",
            "Its name, which no other hypervisor of the cluster has. Default: the host's name.",
            "NAME"
        );
        verb.Add(s_connect);
        verb.IsDaemon = true;
        return verb.Does(
            (run, _) =>
            {
                LibvirtCommands.UseClusterOfSetup(run);
                return AgentProgram.RunAsync(
                    run.Cluster,
                    run.Get(name) ?? Dns.GetHostName(),
                    run.Get(s_connect)!,
                    ServiceCalls.Warn
                );
            }
        );
    }

    public static Verb Hold()
    {
        var verb = new Verb(
            "hold",
            "Freezes one guest, and thaws it when its input ends. The agent starts this by itself.",
            "storage libvirt hold 6f1c0c5e-3c5b-4d0e-9d56-0c2f6f0a7b11"
        );
        var guest = verb.Argument<Guid>("UUID", "The guest.");
        verb.Add(s_connect);
        (verb.IsDaemon, verb.Hidden) = (true, true);
        return verb.Does((run, _) => HoldProgram.RunAsync(run.Get(s_connect)!, run.Get(guest), ServiceCalls.Warn));
    }

    public static Verb Thaw()
    {
        var verb = new Verb(
            "thaw",
            "Thaws the guests that a killed agent has left frozen, and no others. It needs no cluster.",
            "storage libvirt thaw"
        );
        var guest = verb.Argument<Guid?>("UUID", "Only the guest with this UUID.", byDefault: _ => null);
        verb.Add(s_connect);
        return verb.Does((run, _) => HoldProgram.RecoverAsync(run.Get(s_connect)!, run.Get(guest), ServiceCalls.Warn));
    }
}
