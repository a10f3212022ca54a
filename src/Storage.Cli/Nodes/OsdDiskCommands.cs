using System.CommandLine;
using Storage.Cli.Admin;
using Storage.Cli.Commands;
using Storage.Cli.Daemons;
using Storage.Machine.Disks;
using Storage.Nodes.Administration;
using Storage.Nodes.Osds;
using Storage.Nodes.Results;
using static Storage.Cli.Nodes.NodeOptions;

namespace Storage.Cli.Nodes;

/// <summary>The verbs of <c>osd</c> that deal with a node's disks.</summary>
internal static class OsdDiskCommands
{
    private static readonly Option<bool> s_wipe = new("--wipe") { Description = "What the device holds may be lost." };
    private static readonly Argument<string> s_osd = new("OSD") { Description = "Its number, as in 7 or osd.7." };
    private static readonly Option<string?> s_fast = new("--fast")
    {
        Description = "An SSD on which each OSD gets a share for its journal and database. Its loss takes them all.",
        HelpName = "DEVICE",
    };
    private static readonly Option<string?> s_databaseSize = new("--db-size")
    {
        Description = "Each OSD's database partition; default 4 % of its disk, and at least 4GiB or a quarter of it.",
        HelpName = "SIZE",
    };
    private static readonly Option<bool> s_encrypt = new("--encrypt")
    {
        Description = "Encrypt data, database and journal with LUKS2. The monitors keep the key.",
    };

    public static Verb Add()
    {
        var verb = new Verb(
            "add",
            "Makes OSDs of this node's disks, and starts them.",
            "storage osd add /dev/sdb --class ssd",
            "storage osd add --all-empty",
            "storage osd add /dev/sdb /dev/sdc --fast /dev/nvme0n1",
            "storage osd add /dev/nvme1n1 --split 4"
        );
        var devices = verb.Takes(Devices("Disks, partitions or logical volumes."));
        var all = verb.Option<bool>("--all-empty", "Every whole local disk that is empty and unused.");
        var deviceClass = verb.Option<string?>(
            "--class",
            "For CRUSH rules; default hdd if it rotates, else ssd.",
            alias: "--device-class"
        );
        verb.Add(s_fast);
        var split = verb.Option<int>(
            "--split",
            $"OSDs on each disk, 1 to {DiskLayout.MostSplits}: an OSD is one thread, a fast NVMe feeds several.",
            byDefault: _ => 1
        );
        verb.Add(s_databaseSize);
        verb.Add(s_encrypt);
        verb.Add(s_wipe);
        var mayExist = verb.Option<bool>(
            "--may-exist",
            "Succeed also if all the disks have their OSDs already, as scripts need it."
        );
        return verb.Changes(
            async (run, node) =>
            {
                if (run.Get(all) == run.Get(devices).Length > 0 || (run.Get(all) && run.Get(s_wipe)))
                {
                    throw new OperatorException(
                        "name devices, or give --all-empty without --wipe; 'storage disk ls' lists them."
                    );
                }

                string? fast = run.Get(s_fast) is { } named ? Disk.At(named)?.Number : null;
                string[] paths = run.Get(all)
                    ? [.. DiskInventory.FindEmpty().Where(disk => disk.Number != fast).Select(disk => disk.Path)]
                    : run.Get(devices);
                var added = new List<AddedOsd>();
                await new OsdAddition(node).AddAsync(
                    paths,
                    OptionsOf(run, run.Get(s_fast)) with
                    {
                        MayExist = run.Get(mayExist),
                    },
                    run.Get(split),
                    run.Get(deviceClass),
                    (osd, plan) =>
                    {
                        Report(
                            $"osd.{osd} runs on {plan.Target.Disk.Path}, {Amount.Bytes(plan.ShareBytes)}"
                                + (plan.IsEncrypted ? ", encrypted" : "")
                                + (
                                    plan.Layout is { } layout
                                        ? $"; its database has {Amount.Bytes(layout.DatabaseBytes)}"
                                        : ""
                                )
                                + (plan.Fast is null ? "" : $" on {plan.Fast.Disk.Path}")
                        );
                        added.Add(
                            new AddedOsd
                            {
                                Osd = osd,
                                Device = paths.First(path => Disk.At(path)?.Number == plan.Target.Disk.Number),
                                Bytes = plan.ShareBytes,
                                DatabaseBytes = plan.Layout?.DatabaseBytes,
                                FastDevice = plan.Fast?.Disk.Path,
                            }
                        );
                    }
                );
                run.Print(
                    added,
                    added.Count > 0 ? $"{added.Count} OSD(s) added"
                        : paths.Length > 0 ? "no OSD was missing"
                        : "no disk here is empty; see 'storage disk ls'"
                );
            }
        );
    }

    public static Verb Replace()
    {
        var verb = new Verb(
            "replace",
            "Gives an OSD of this node a new disk. Number and weight stay, so no other data moves.",
            "storage osd replace 7 --device /dev/sdc"
        );
        verb.Add(s_osd);
        var device = verb.Takes(Device("The new disk; with --wipe also the OSD's own."));
        verb.Add(s_fast);
        verb.Add(s_databaseSize);
        verb.Add(s_encrypt);
        verb.Add(s_wipe);
        var sure = verb.Takes(Sure("Also if PGs may need the old disk, or the new one is smaller."));
        return verb.Changes(
            async (run, node) =>
            {
                int osd = OsdName.Parse(run.Get(s_osd));
                string path = Path.GetFullPath(run.Get(device)!);
                int[] all = await new OsdReplacement(node, run.Get(sure)).ReplaceAsync(
                    osd,
                    path,
                    OptionsOf(run, run.Get(s_fast))
                );
                run.Print(
                    new ReplacedDisk
                    {
                        Osd = osd,
                        Device = path,
                        Osds = { all },
                    },
                    $"{NamesOf(all)} {(all.Length == 1 ? "runs" : "run")} on {path}; 'storage status' shows progress"
                );
            }
        );
    }

    public static Verb ReplaceFast()
    {
        var verb = new Verb(
            "replace-fast",
            "Gives all OSDs of a fast device a new one. If the old one is lost, they are filled again from the other "
                + "copies. May be interrupted and repeated.",
            "storage osd replace-fast --device /dev/nvme1n1"
        );
        var old = verb.Argument<string>(
            "ID",
            "The old device, as 'storage health --detail' names it; needed if this node has several.",
            byDefault: _ => ""
        );
        var device = verb.Takes(Device("The new fast device."));
        var refill = verb.Option<bool>("--refill", "Read nothing from the old device, though it is there.");
        verb.Add(s_databaseSize);
        verb.Add(s_wipe);
        var sure = verb.Takes(Sure("Also if PGs may need these OSDs."));
        return verb.Changes(
            async (run, node) =>
            {
                List<(int Osd, bool IsRefilled)> done = await new OsdConversion(node, run.Get(sure)).ReplaceFastAsync(
                    run.Get(old),
                    OptionsOf(run, run.Get(device)),
                    run.Get(refill)
                );
                run.Print(
                    done.Select(one => new RelocatedOsd { Osd = one.Osd, Refilled = one.IsRefilled }),
                    done.Count == 0
                        ? $"no OSD is left to move to {run.Get(device)}"
                        : $"{run.Get(device)} is the fast device of {NamesOf(done.Select(one => one.Osd))}"
                );
            }
        );
    }

    public static Verb Remove() =>
        new Verb(
            "rm",
            "Moves an OSD's data to the others, then purges it and frees its disk. May be interrupted and repeated.",
            "storage osd rm 7"
        )
        {
            s_osd,
        }.Changes(
            async (run, node) =>
            {
                int osd = OsdName.Parse(run.Get(s_osd));
                await Admin.MovePreview.ShowAsync(run, $"osd rm {osd}", node.Cancellation);
                await new OsdRemoval(node).RemoveAsync(osd);
                run.Print(new RemovedOsd { Osd = osd }, $"osd.{osd} is removed");
            }
        );

    public static Verb Activate()
    {
        var verb = new Verb(
            "activate",
            "Starts the OSDs of disks with their data, after a new installation or on another node. With only --data "
                + "and an OSD's folder, it prepares that OSD's disks for its daemon, as the unit storage-disk@ does.",
            "storage osd activate --all",
            "storage osd activate /dev/sdb",
            "storage osd activate --data /var/lib/storage/osd.3"
        );
        var devices = verb.Takes(Devices("Disks that hold OSDs of this cluster."));
        var all = verb.Option<bool>("--all", "Every disk here that holds an OSD of this cluster.");
        var sure = verb.Takes(Sure("Also if pools cannot place all their copies once the OSDs are on this host."));
        return verb.Does(
            async (run, cancellation) =>
            {
                bool isNamed = run.Get(devices).Length > 0;
                if (!isNamed && !run.Get(all) && run.Data is not null && NodeFile.TryRead(run.Data) is null)
                {
                    OsdDisk.Grant(DaemonOptions.Folder(run));
                    return;
                }

                if (isNamed == run.Get(all))
                {
                    throw new OperatorException("name devices, or give --all; 'storage disk ls' lists them.");
                }

                await HoldAsync(run, node => ActivateAsync(run, node, run.Get(devices), run.Get(sure)), cancellation);
            }
        );
    }

    public static Verb Deactivate()
    {
        var verb = new Verb(
            "deactivate",
            "Stops an OSD and lets its disk go, so that another node can take it in with its data.",
            "storage osd deactivate 7"
        );
        verb.Add(s_osd);
        var sure = verb.Takes(Sure("Also if PGs cannot do without it."));
        return verb.Changes(
            async (run, node) =>
            {
                int osd = OsdName.Parse(run.Get(s_osd));
                string? folder = await new OsdActivation(node).DeactivateAsync(osd, run.Get(sure));
                run.Print(
                    new DeactivatedOsd { Osd = osd, Folder = folder },
                    $"osd.{osd} has stopped; 'storage osd activate --all' starts it on the node that gets its disk"
                        + (
                            folder is null
                                ? ""
                                : $". First copy {folder} there, as {node.FolderOf(osd)}: it holds the database"
                        )
                );
            }
        );
    }

    public static Verb Convert()
    {
        var verb = new Verb(
            "convert",
            "Takes the database of an older OSD off the system disk. With --fast no data is copied; else the "
                + "OSD's disk is emptied and filled again. May be interrupted and repeated.",
            "storage osd convert 7",
            "storage osd convert 7 --fast /dev/nvme0n1"
        );
        verb.Add(s_osd);
        verb.Add(s_fast);
        var drain = verb.Option<bool>(
            "--drain",
            "Move its data to other OSDs first, so that no PG lacks a copy meanwhile."
        );
        verb.Add(s_databaseSize);
        verb.Add(s_wipe);
        var sure = verb.Takes(Sure("Also if PGs may need it meanwhile."));
        return verb.Changes(
            async (run, node) =>
            {
                int osd = OsdName.Parse(run.Get(s_osd));
                bool isChanged = await new OsdConversion(node, run.Get(sure)).ConvertAsync(
                    osd,
                    OptionsOf(run, run.Get(s_fast)),
                    run.Get(drain)
                );
                run.Print(
                    new ConvertedOsd { Osd = osd, Changed = isChanged },
                    $"osd.{osd} needs nothing of the system disk{(isChanged ? " any more" : "")}"
                );
            }
        );
    }

    private static async Task ActivateAsync(Invocation run, NodeOsds node, string[] devices, bool confirmed)
    {
        (List<(int Osd, string Device)> active, List<string> problems) = await new OsdActivation(node).ActivateAsync(
            devices,
            confirmed
        );
        if (active.Count > 0 || problems.Count == 0)
        {
            run.Print(
                active.Select(one => new ActivatedOsd { Osd = one.Osd, Device = one.Device }),
                active.Count == 0
                    ? "no disk here holds an OSD of this cluster; see 'storage disk ls'"
                    : string.Join('\n', active.Select(one => $"osd.{one.Osd} is active on {one.Device}"))
            );
        }

        if (problems.Count > 0)
        {
            throw new OperatorException(string.Join('\n', problems));
        }
    }

    private static Argument<string[]> Devices(string description) =>
        new("DEVICE") { Description = description, DefaultValueFactory = _ => [] };

    private static Option<string> Device(string description) =>
        new("--device") { Description = description, Required = true };

    private static Option<bool> Sure(string description) => new("--yes-i-really-mean-it") { Description = description };

    private static string NamesOf(IEnumerable<int> osds) => string.Join(", ", osds.Select(osd => $"osd.{osd}"));

    private static DiskOptions OptionsOf(Invocation run, string? fast) =>
        new(
            run.Get(s_wipe),
            fast,
            run.Get(s_databaseSize) is { } size ? Amount.ParseBytes(size, ServiceCalls.Warn) : null
        )
        {
            Encrypt = run.Get(s_encrypt),
        };

    private static Verb Changes(this Verb verb, Func<Invocation, NodeOsds, Task> change) =>
        verb.Does((run, cancellation) => HoldAsync(run, node => change(run, node), cancellation));

    private static async Task HoldAsync(Invocation run, Func<NodeOsds, Task> change, CancellationToken cancellation)
    {
        var node = new NodeOsds(ClusterOf(run), run.Admin, Report, cancellation);
        using IDisposable alone = await node.HoldAsync();
        await change(node);
    }
}
