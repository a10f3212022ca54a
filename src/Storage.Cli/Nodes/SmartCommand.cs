using System.Text.Json.Nodes;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Machine.Smart;
using Storage.Messaging;

namespace Storage.Cli.Nodes;

/// <summary><c>node smart</c>.</summary>
internal static class SmartCommand
{
    public static Verb Create() =>
        new Verb(
            "smart",
            "Reads the SMART data of its OSDs' disks for them, as root. With systemd a timer does that.",
            "storage node smart"
        ).Does(
            async (run, cancellation) =>
            {
                if (!Environment.IsPrivilegedProcess)
                {
                    throw new OperatorException("only root may read SMART data: run this with sudo.");
                }

                DiskHealth[] disks = await Task.WhenAll(
                    Directory
                        .GetDirectories(NodeOptions.ClusterOf(run).Folder, "osd.*")
                        .SelectMany(PhysicalDisks.OfOsd)
                        .Distinct(StringComparer.Ordinal)
                        .Order(StringComparer.Ordinal)
                        .Select(name => SmartSource.Installed.AskAsync(name, saves: true, cancellation))
                );
                Table table = Terminal.Table("DEVICE", "MODEL", "SERIAL", "STATE", "DETAIL");
                var json = new JsonArray();
                foreach (DiskHealth disk in disks)
                {
                    string state = disk.Condition.ToString().ToLowerInvariant();
                    table.Row(disk.Device, disk.Model, disk.Serial, state, disk.Detail);
                    json.Add(
                        (JsonNode)
                            new JsonObject
                            {
                                ["device"] = disk.Device,
                                ["model"] = disk.Model,
                                ["serial"] = disk.Serial,
                                ["state"] = state,
                                ["detail"] = disk.Detail,
                            }
                    );
                }

                run.Print(json, table);
            }
        );
}
