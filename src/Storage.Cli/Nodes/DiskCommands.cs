using System.CommandLine;
using Grpc.Core;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Nodes.Osds;
using Storage.Nodes.Results;
using Storage.Rpc.Admin;
using static Storage.Cli.Nodes.NodeOptions;

namespace Storage.Cli.Nodes;

/// <summary><c>disk ls</c>.</summary>
internal static class DiskCommands
{
    public static Command Build() => StorageCommand.Group("disk", "This machine's disks.", List());

    private static Verb List()
    {
        var verb = new Verb(
            "ls",
            "Size, model and content of each disk; with --measure, how fast the empty ones sync.",
            "storage disk ls",
            "storage disk ls --measure"
        );
        var measure = verb.Option<bool>(
            "--measure",
            "Time synced writes of 4 KiB on each empty local disk, with the zeroes that it holds."
        );
        var quiet = verb.Option<bool>("--no-measure", "Write nothing, which is the default.");
        return verb.Does(
            async (run, cancellation) =>
            {
                OsdDumpReply? osds = await TryListOsdsAsync(run, cancellation);
                DiskAdmission? names = osds is null ? null : new(run.Cluster.Fsid, run.Cluster.Folder, osds.Osds);
                ListedDisk[] disks = DiskInventory.List(names, measures: run.Get(measure) && !run.Get(quiet), Report);
                Table table = Terminal.Table("DEVICE", ">SIZE", "~MODEL", "SERIAL", "ROTATES", ">SYNC", "~CONTENT");
                foreach (ListedDisk disk in disks)
                {
                    table.Row(
                        disk.Device,
                        Amount.Bytes(disk.Bytes),
                        disk.Model,
                        disk.Serial,
                        disk.Rotational ? "yes" : "no",
                        disk.SyncWriteUs is { } sync ? $"{sync:0} us" : "-",
                        disk.Content ?? (disk.Warning is null ? "empty" : $"empty; {disk.Warning}")
                    );
                }

                run.Print(disks, console => console.Write(table));
            }
        );
    }

    private static async Task<OsdDumpReply?> TryListOsdsAsync(Invocation run, CancellationToken cancellation)
    {
        try
        {
            return await run.Admin.OsdDumpAsync(new OsdDumpRequest(), cancellationToken: cancellation);
        }
        catch (Exception e) when (e is OperatorException or RpcException or IOException)
        {
            return null; // no cluster, or none that answers: stores are listed without their numbers
        }
    }
}
