using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Nodes.Administration;
using Storage.Nodes.Results;

namespace Storage.Cli.Nodes;

/// <summary><c>node ls</c>.</summary>
internal static class NodeListCommand
{
    public static Verb Create() =>
        new Verb(
            "ls",
            "All nodes of the cluster, with their daemons, builds, space and empty disks.",
            "storage node ls"
        ).Does(
            async (run, cancellation) =>
            {
                (ListedNode[] nodes, IReadOnlyList<string> silent) = await NodeSurvey.TakeAsync(
                    run.Cluster,
                    run.Admin,
                    cancellation
                );
                foreach (string monitor in silent)
                {
                    ServiceCalls.Warn($"{monitor}, so some builds may be missing");
                }

                run.Print(nodes, console => console.Write(TableOf(nodes)));
            }
        );

    private static Table TableOf(ListedNode[] nodes)
    {
        Table table = Terminal.Table(
            "NODE",
            "ADDRESS",
            ">DAEMONS",
            "~DOWN",
            ">USED",
            ">SIZE",
            ">DATABASE ROOM",
            "~EMPTY DISKS",
            "~BUILD"
        );
        foreach (ListedNode node in nodes)
        {
            table.Row(
                node.Name,
                node.Address,
                node.Daemons.Count,
                StateOf(node),
                Amount.Bytes(node.UsedBytes),
                Amount.Bytes(node.TotalBytes),
                node.DatabaseRoomBytes is { } room ? Amount.Bytes(room) : "-",
                ListOf(node.EmptyDisks.Select(disk => disk.Device)),
                ListOf(node.Builds)
            );
        }

        return table;
    }

    private static string StateOf(ListedNode node)
    {
        IEnumerable<string> words = node.MaintenanceSinceUnixMs is null ? node.Down : ["in maintenance"];
        return ListOf(
            node.DrainingSinceUnixMs is null ? words
            : node.PgsToDrain == 0 ? words.Prepend("drained for removal")
            : words.Prepend($"draining ({node.PgsToDrain} pgs left)")
        );
    }

    private static string ListOf(IEnumerable<string> words) => string.Join(", ", words.DefaultIfEmpty("-"));
}
