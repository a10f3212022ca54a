using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Nodes.Osds;
using Storage.Nodes.Results;

namespace Storage.Cli.Nodes;

/// <summary><c>node smart</c>.</summary>
internal static class SmartCommand
{
    public static Verb Create() =>
        new Verb(
            "smart",
            "Reads its OSDs' SMART data and looks for empty disks, as root. With systemd a timer does that.",
            "storage node smart"
        ).Does(
            async (run, cancellation) =>
            {
                if (!Environment.IsPrivilegedProcess)
                {
                    throw new OperatorException("only root may read SMART data: run this with sudo.");
                }

                SmartReading[] disks = await DiskInventory.ReadSmartAsync(
                    NodeOptions.ClusterOf(run).Folder,
                    cancellation
                );
                DiskInventory.SaveEmpty();
                DiskInventory.CheckKeyHeaders(NodeOptions.ClusterOf(run).Folder);
                Table table = Terminal.Table("DEVICE", "MODEL", "SERIAL", "STATE", "DETAIL");
                foreach (SmartReading disk in disks)
                {
                    table.Row(disk.Device, disk.Model, disk.Serial, disk.State, disk.Detail);
                }

                run.Print(disks, console => console.Write(table));
            }
        );
}
