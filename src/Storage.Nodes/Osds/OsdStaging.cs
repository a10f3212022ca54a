using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Hosting.Folders;
using Storage.Machine;
using Storage.Machine.Disks;
using Storage.Nodes.Processes;
using Storage.ObjectStore.Disk;
using Storage.Reactor.Files;
using Storage.Rpc.Admin;
using OsdInfo = Storage.Rpc.Admin.OsdInfo;

namespace Storage.Nodes.Osds;

/// <summary>
/// Makes an OSD in the folder <c>osd.new</c>, which is complete once it has its configuration file. What an
/// interruption leaves is either unknown to the map and taken back, or only has to be started, or is a refill that the
/// same command makes again.
/// </summary>
internal sealed class OsdStaging(NodeOsds node)
{
    private const string Name = "osd.new";

    private string Folder => Path.Combine(node.Cluster.Folder, Name);

    /// <summary>Makes an OSD on its disks, and starts it if the map has it by then.</summary>
    /// <param name="plan">Where its parts go.</param>
    /// <param name="store">Its uuid.</param>
    /// <param name="number">Chooses its number, as late as possible.</param>
    /// <param name="register">Tells the monitors, when it is complete.</param>
    public async Task MakeAsync(OsdPlan plan, Guid store, Func<Task<int>> number, Func<Task> register)
    {
        FolderSpace.Require(node.Cluster.Folder);
        try
        {
            OsdDisk.Assign(node.Daemons.MakeFolder(Name), store);
            WholeFile.SyncFolder(node.Cluster.Folder);
            string home = plan.Layout is null ? FormatWholeDisk(plan, store) : FormatPartitions(plan, store);
            DaemonFile file = node.DaemonFileOf(await number());
            await OsdFolder.GiveAsync(home, store, file);
            file.Write(Folder);
            node.Cancellation.ThrowIfCancellationRequested();
            await register();
        }
        finally
        {
            await SettleAsync();
        }
    }

    /// <summary>Ends what was begun: starts the new OSD if the map has it, else empties its disk again.</summary>
    public async Task SettleAsync()
    {
        if (!Directory.Exists(Folder))
        {
            return;
        }

        Guid? store = OsdDisk.IdOf(Folder);
        OsdInfo? added = (await node.ListAsync()).FirstOrDefault(osd => osd.Uuid == store?.ToString());
        if (added is null || !DaemonFile.Exists(Folder))
        {
            // The partitions of an unfinished refill stay: they tell the next attempt which disk is the OSD's.
            if (store is { } begun && added is null)
            {
                OsdDisk.Erase(begun, Folder);
            }

            OsdDisk.Detach(Folder);
            Directory.Delete(Folder, recursive: true);
            return;
        }

        await node.TellSharedDeviceAsync(added, DiskSurvey.Take().PartsOf(store!.Value));
        string name = $"osd.{added.Id}";
        if (await node.Daemons.RetireAsync(name, default) is { } aside && !OsdDisk.IsOnDisk(aside))
        {
            if (OsdDisk.IdOf(aside) is { } old && OsdDisk.SuccessorOf(old) == store)
            {
                Directory.Delete(aside, recursive: true); // its data was written over
            }
            else
            {
                node.Report($"the old disk's metadata is in {aside}; remove that when the cluster is clean");
            }
        }

        DaemonProcess process = node.Daemons.Enter(name, ChooseAddress());
        Directory.Move(Folder, process.Folder);
        WholeFile.SyncFolder(node.Cluster.Folder);
        await process.StartAsync(default);
    }

    // A killed process keeps its sockets for as long as one of its threads waits for a disk that hangs.
    private NodeAddress ChooseAddress()
    {
        DaemonFile file = DaemonFile.Read(Folder, "osd");
        NodeAddress address = AddressRules.Parse(file.Listen);
        if (!NodeNetwork.IsFree(address with { Host = node.Node.Bind }))
        {
            address = node.FreeAddress();
            (file with { Listen = address.ToString() }).Write(Folder);
        }

        return address;
    }

    private string FormatWholeDisk(OsdPlan plan, Guid store)
    {
        OsdDisk.Link(Folder, DiskObjectStore.BlockFileName, plan.Target.Disk.Path);
        PartitionDevices.Wipe(plan.Target.Disk, plan.Target.Found.Table);
        OsdFolder.FormatStore(Folder, plan.Target.Disk.Bytes, store);
        return Folder;
    }

    // The store is made within its file system, which so holds a whole OSD's folder with the OSD's identity.
    private string FormatPartitions(OsdPlan plan, Guid store)
    {
        (PartitionTable? data, PartitionTable? fast) = plan.Tables(node.Cluster.Fsid, store);
        plan.Target.Write(data!);
        plan.Fast?.Write(fast!);
        OsdParts parts = DiskSurvey.Take().PartsOf(store);
        OsdPart database = parts.Database
            ?? throw new OperatorException(
                $"{(plan.Fast ?? plan.Target).Disk.Path} has no file in /dev itself, so the OSD would not find it."
            );
        Func<IReadOnlyList<byte[]>> passphrases = OsdKeys.Of(Folder, store);
        foreach (OsdPart part in plan.IsEncrypted ? parts.All : [])
        {
            CryptDevices.Format(part.Disk, part.Partition!, passphrases()[0]);
        }

        if (plan.IsEncrypted)
        {
            node.Report($"whatever {plan.Target.Disk.Path} held unencrypted before stays readable until it is erased");
        }

        string device = OsdDisk.OpenPart(store, PartRole.Database, database, passphrases);
        DatabaseVolume.Format(device, plan.Layout!.DatabaseBytes);
        OsdDisk.Attach(Folder);
        string home = DatabaseVolume.FolderOf(store);
        OsdDisk.LinkDevices(home, store, hasJournal: plan.Fast is not null);
        long journalBytes = parts.Journal?.Partition!.ContentBytes ?? 0;
        OsdFolder.FormatStore(home, parts.Data!.Partition!.ContentBytes, store, overwrite: true, journalBytes);
        return home;
    }
}
