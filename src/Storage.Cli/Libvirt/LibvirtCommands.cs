using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Nodes.Libvirt;

namespace Storage.Cli.Libvirt;

/// <summary><c>libvirt</c>: what runs on a hypervisor.</summary>
internal static class LibvirtCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "libvirt",
            "Gives volumes to the libvirt guests of this machine.",
            LibvirtSetupCommand.Build(),
            LibvirtDiskCommands.Attach(),
            LibvirtDiskCommands.Detach(),
            LibvirtDiskCommands.List(),
            LibvirtHookCommand.Build(),
            AgentCommands.Agent(),
            AgentCommands.Hold(),
            AgentCommands.Thaw()
        );

    /// <summary>Makes a command that names no cluster use that of <c>libvirt setup</c>, if there was one.</summary>
    public static void UseClusterOfSetup(Invocation run)
    {
        if (run.Data is null && LibvirtSetup.TryRead() is { } setup)
        {
            run.Cluster = ClusterFile.Find(setup.Cluster);
        }
    }
}
