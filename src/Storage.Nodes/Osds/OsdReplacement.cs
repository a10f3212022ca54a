using Storage.Coding;
using Storage.Hosting.Folders;
using Storage.Machine.Disks;
using Storage.Nodes.Processes;
using Storage.Rpc.Admin;

namespace Storage.Nodes.Osds;

/// <summary>Gives an OSD an empty store, on another disk or on its own, for a caller that holds the node. Its number
/// and weight stay, so only its own copies are made again.</summary>
/// <param name="node">The node.</param>
/// <param name="confirmed">Also if PGs may need the old store, or the new disk is smaller.</param>
public sealed class OsdReplacement(NodeOsds node, bool confirmed)
{
    /// <summary>Gives an OSD another disk. All OSDs of a split device get it, unless it is their own.</summary>
    /// <returns>The OSDs that were replaced.</returns>
    public async Task<int[]> ReplaceAsync(int id, string path, DiskOptions wishes)
    {
        OsdInfo named = await node.FindOwnAsync(id);
        OsdInfo[] all = await node.ListAsync();
        SurveyedDisk? found = Disk.At(path) is { } disk ? DiskSurvey.Read(disk) : null;
        if (named.SharedDevice is not { Fast: false } split)
        {
            await RefillAsync(named, path, wishes with { Fast = wishes.Fast ?? FastDeviceOf(named) }, null);
            return [id];
        }

        if (wishes.Fast is not null)
        {
            throw new OperatorException($"osd.{id} is one of several on a split device, and takes no --fast.");
        }

        if (found?.Table is { } table && table.Id.ToString() == split.Id)
        {
            Guid[] own = StoresOf(named);
            long had = table
                .Partitions.Where(one => one.Store is { } store && own.Contains(store))
                .Sum(one => one.Bytes);
            await RefillAsync(named, path, wishes, had);
            return [id];
        }

        // The named one comes last. So after an interruption it still names the old device, and the rest follow.
        OsdInfo[] group = [.. all.Where(osd => osd.SharedDevice?.Id == split.Id).OrderBy(osd => osd.Id == id)];
        int shares = group.Length + all.Count(osd => found?.Stores.Contains(Guid.Parse(osd.Uuid)) == true);
        foreach (OsdInfo osd in group)
        {
            await RefillAsync(
                osd,
                path,
                wishes,
                shares > 1 && found is not null ? DiskLayout.ShareOf(found.Disk.Bytes, shares) : null
            );
        }

        return [.. group.Select(osd => osd.Id).Order()];
    }

    /// <summary>Empties an OSD's own data disk, and makes the OSD anew there.</summary>
    /// <param name="osd">The OSD.</param>
    /// <param name="wishes">Whether its fast device may be wiped, and how the OSD is laid out.</param>
    internal Task RefillOwnDiskAsync(OsdInfo osd, DiskOptions wishes)
    {
        DiskSurvey survey = DiskSurvey.Take();
        OsdPart data = StoresOf(osd)
            .Select(store => survey.PartsOf(store).Data)
            .FirstOrDefault(part => part is not null)
            ?? throw new OperatorException(
                $"the data disk of osd.{osd.Id} is not in this machine. Connect it; if it is dead, run 'storage osd "
                    + $"replace {osd.Id} --device /dev/NEW{(wishes.Fast is null ? "" : " --fast " + wishes.Fast)}'."
            );
        return RefillAsync(osd, data.Disk.Path, wishes, null, isOwnDisk: true);
    }

    /// <summary>Whether the map has an OSD's new store, and this node still has its old one.</summary>
    internal bool IsRefillUnderWay(OsdInfo osd) =>
        OsdDisk.IdOf(node.FolderOf(osd.Id)) is { } old && OsdDisk.SuccessorOf(old).ToString() == osd.Uuid;

    /// <summary>An OSD's store, and the one before it if a refill was interrupted.</summary>
    internal Guid[] StoresOf(OsdInfo osd) =>
        IsRefillUnderWay(osd)
            ? [Guid.Parse(osd.Uuid), OsdDisk.IdOf(node.FolderOf(osd.Id))!.Value]
            : [Guid.Parse(osd.Uuid)];

    private static string? FastDeviceOf(OsdInfo osd) =>
        osd.SharedDevice is not { } fast
            ? null
            : DiskSurvey
                .Take()
                .Disks.FirstOrDefault(disk => disk.Table?.Id.ToString() == fast.Id && !disk.Disk.IsHeld)
                ?.Disk.Path
                ?? throw new OperatorException(
                    $"the fast device of osd.{osd.Id} ({fast.Name}) is not in this machine. Connect it, or name "
                        + "another with --fast."
                );

    private async Task RefillAsync(
        OsdInfo osd,
        string path,
        DiskOptions wishes,
        long? shareBytes,
        bool isOwnDisk = false
    )
    {
        Guid[] own = StoresOf(osd);
        DiskAdmission admission = await node.AdmissionAsync();
        TargetDisk target = admission.Admit(
            path,
            shareBytes is null ? DiskUse.Whole : DiskUse.Split,
            wishes.Wipe || isOwnDisk,
            own
        );
        TargetDisk? fast = wishes.Fast is null ? null : admission.Admit(wishes.Fast, DiskUse.Fast, wishes.Wipe, own);
        long? database = wishes.DatabaseBytes
            ?? (fast ?? target)
                .Found.Table?.Partitions.FirstOrDefault(one =>
                    one.Role == PartRole.Database && one.Store is { } store && own.Contains(store)
                )
                ?.Bytes;
        OsdPlan plan = OsdAddition
            .Plan(target, shareBytes, fast, database, await node.MayPartitionAsync())
            .WithEncryption(wishes.Encrypt || osd.Encrypted);
        plan.Tables(node.Cluster.Fsid, Guid.NewGuid());
        bool hasFolder = Directory.Exists(node.FolderOf(osd.Id));
        await CheckAsync(osd, plan, hasFolder);
        if (plan.IsEncrypted)
        {
            await node.RequireDiskKeyAsync();
        }

        // A new disk is made whole before the old store is given up. Where the old store is in the way, the monitors
        // have to agree first, because it cannot be had back.
        bool overwrites = target.Found.Stores.Concat(fast?.Found.Stores ?? []).Intersect(own).Any();
        Guid next =
            IsRefillUnderWay(osd) ? own[0]
            : overwrites ? OsdDisk.SuccessorOf(own[0])
            : Guid.NewGuid();
        if (overwrites)
        {
            await RegisterAsync(osd, next, plan);
            Array.ForEach(own, OsdDisk.Release);
        }

        await new OsdStaging(node).MakeAsync(
            plan,
            next,
            () => Task.FromResult(osd.Id),
            () => RegisterAsync(osd, next, plan)
        );
        if (!hasFolder)
        {
            await node.PlaceHereAsync([osd], confirmed);
        }
    }

    private async Task CheckAsync(OsdInfo osd, OsdPlan plan, bool hasFolder)
    {
        if (!hasFolder)
        {
            await node.PlaceHereAsync([osd], confirmed, checkOnly: true);
        }

        if (confirmed)
        {
            return;
        }

        await node.RequireOkToStopAsync(osd);
        if (
            OsdFolder.WeightOf(plan.ShareBytes) < osd.CrushWeight * 0.9
            && !plan.Target.Found.Stores.Intersect(StoresOf(osd)).Any()
        )
        {
            throw new OperatorException(
                $"{plan.Target.Disk.Path} has {Amount.Bytes(plan.ShareBytes)}, too little for the weight of "
                    + $"osd.{osd.Id}: lower that first (crush reweight), or confirm (--yes-i-really-mean-it)."
            );
        }
    }

    // The monitors answer a second request for the same store without a change.
    private async Task RegisterAsync(OsdInfo osd, Guid store, OsdPlan plan)
    {
        var request = new OsdCreateRequest
        {
            Osd = osd.Id,
            Uuid = store.ToString(),
            Replace = true,
            Encrypted = plan.IsEncrypted,
            Confirmed = confirmed,
        };
        DaemonProcess? process = node.ProcessOf(osd.Id);
        await (process?.StopAsync(node.Cancellation) ?? Task.CompletedTask);
        try
        {
            await node.WhenAllowedAsync(() =>
                node.Admin.OsdCreateAsync(request, cancellationToken: CancellationToken.None)
            );
        }
        catch (OperatorException) when (osd.Up)
        {
            process?.Start();
            throw;
        }
    }
}
