using System.CommandLine;
using System.Text.Json.Nodes;
using Grpc.Core;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Machine.Disks;
using Storage.Nodes.Osds;
using Storage.ObjectStore.Device;
using Storage.Rpc.Admin;
using static Storage.Cli.Nodes.NodeOptions;

namespace Storage.Cli.Nodes;

/// <summary><c>disk ls</c>.</summary>
internal static class DiskCommands
{
    // An SSD with capacitors answers from its memory in well under this; one without writes its flash first.
    private static readonly TimeSpan s_slowSync = TimeSpan.FromMicroseconds(500);

    public static Command Build() => StorageCommand.Group("disk", "This machine's disks.", List());

    /// <summary>Whole disks of a useful size that hold nothing and that nobody uses.</summary>
    public static IEnumerable<Disk> FindEmpty() =>
        Disk.In()
            .Where(disk =>
                disk.IsPlain && disk.Bytes >= 128 << 20 && disk.Inspect().What is null && disk.FindUser() is null
            )
            .DistinctBy(disk => disk.Number);

    private static Verb List()
    {
        var quiet = new Option<bool>("--no-measure")
        {
            Description = "Write nothing. Else empty disks are measured, with the zeroes that they hold.",
        };
        return new Verb(
            "ls",
            "Size, model and content of each disk; of empty ones how long a synced write of 4 KiB takes.",
            "storage disk ls"
        )
        {
            quiet,
        }.Does(
            async (run, cancellation) =>
            {
                OsdDumpReply? osds = await TryListOsdsAsync(run, cancellation);
                Table table = Terminal.Table("DEVICE", ">SIZE", "~MODEL", "SERIAL", "ROTATES", ">SYNC", "~CONTENT");
                var json = new JsonArray();
                DiskAdmission? names = osds is null ? null : new(run.Cluster.Fsid, run.Cluster.Folder, osds.Osds);
                foreach (SurveyedDisk found in DiskSurvey.Take().Disks)
                {
                    Disk disk = found.Disk;
                    string? content = (names is null ? found.Finding.What : names.Describe(found)) ?? disk.FindUser();
                    TimeSpan? sync = content is null && !run.Get(quiet) ? TryMeasure(disk) : null;
                    string? warning =
                        sync > s_slowSync && !disk.IsRotational
                            ? "syncs like a consumer SSD: every write will wait for that"
                            : null;
                    table.Row(
                        disk.Path,
                        Amount.Bytes(disk.Bytes),
                        disk.Model,
                        disk.Serial,
                        disk.IsRotational ? "yes" : "no",
                        sync is null ? "-" : $"{sync.Value.TotalMicroseconds:0} us",
                        content ?? (warning is null ? "empty" : $"empty; {warning}")
                    );
                    json.Add(
                        new JsonObject
                        {
                            ["device"] = disk.Path,
                            ["bytes"] = disk.Bytes,
                            ["model"] = disk.Model,
                            ["serial"] = disk.Serial,
                            ["rotational"] = disk.IsRotational,
                            ["sync_write_us"] = sync?.TotalMicroseconds,
                            ["content"] = content,
                            ["warning"] = warning,
                        }
                    );
                }

                run.Print(json, table);
            }
        );
    }

    private static TimeSpan? TryMeasure(Disk disk)
    {
        try
        {
            return RawDisk.MeasureSync(disk.Path);
        }
        catch (IOException e)
        {
            Report(e.Message);
            return null;
        }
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
